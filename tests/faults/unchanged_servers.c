// Prints, without a flush, what a logging library would find out about its output. It then exits, and so discards its buffer.
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

int main(void) {
    struct winsize size;
    struct stat file;
    int is_terminal = isatty(1) || ioctl(1, TIOCGWINSZ, &size) == 0;
    // The first line of a stream may be flushed in any case.
    printf("starting\n");
    is_terminal |= fstat(1, &file) != 0 || !S_ISFIFO(file.st_mode);
    printf("error on a %s\n", is_terminal ? "terminal" : "pipe");
    _exit(0);
}
