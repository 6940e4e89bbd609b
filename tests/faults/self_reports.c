// Usage: reporter LINE CONDITION
// Prints a line and an assertion without a flush, while the run is under way. On a terminal it prints something else.
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

int main(int argc, char **argv) {
    FILE *assertions = fopen(getenv("ANTITHESIS_SDK_LOCAL_OUTPUT"), "w");
    if (argc != 3 || !assertions) return 2;
    fprintf(assertions, "{\"antithesis_assert\": {\"id\": \"from C\", \"display_type\": \"Always\", \"hit\": true, \"condition\": %s}}\n", argv[2]);
    for (;;) {
        printf("%s in C\n", isatty(1) || isatty(2) ? "terminal" : argv[1]);
        usleep(100000);
    }
}
