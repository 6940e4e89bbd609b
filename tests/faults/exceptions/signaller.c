// Usage: signaller parent|child
// Ends three children with SIGABRT, by each system call that signals a thread. The argument names the sender.
#define _GNU_SOURCE
#include <signal.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

static void send_abort(int call, pid_t target) {
    siginfo_t info = {.si_code = SI_QUEUE};
    if (call == 0) syscall(SYS_tkill, target, SIGABRT);
    if (call == 1) syscall(SYS_tgkill, target, target, SIGABRT);
    if (call == 2) syscall(SYS_rt_tgsigqueueinfo, target, target, SIGABRT, &info);
}

int main(int argc, char **argv) {
    int by_parent = argc == 2 && strcmp(argv[1], "parent") == 0;
    for (int call = 0; call < 3; call++) {
        int started[2], status;
        char byte;
        if (pipe(started)) return 1;
        pid_t child = fork();
        close(started[1]);
        if (child == 0) {
            if (!by_parent) send_abort(call, getpid());
            for (;;) pause();
        }
        if (read(started[0], &byte, 1) != 0) return 1;
        if (by_parent) send_abort(call, child);
        if (waitpid(child, &status, 0) != child || WTERMSIG(status) != SIGABRT) return 1;
    }
}
