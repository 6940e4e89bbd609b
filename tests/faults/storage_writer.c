// Usage: writer MODE FILE
// Opens FILE for reading and writing, and changes it ten times a second.
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

int main(int argc, char **argv) {
    if (argc != 3) return 2;
    const char *mode = argv[1];
    int fd = open(argv[2], O_RDWR | (strstr(mode, "truncate") ? O_TRUNC : 0));
    char byte = 0, *mapped = NULL;
    if (strstr(mode, "map")) {
        if (ftruncate(fd, 2)) return 1;
        mapped = mmap(NULL, 2, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    }
    if (!strcmp(mode, "pread") && pread(fd, &byte, 1, 0) != 1) return 1;
    for (;;) {
        usleep(100000);
        if (mapped) ++*mapped;
        else if (write(fd, &byte, 1) != 1) return 1;
    }
}
