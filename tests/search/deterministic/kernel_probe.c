// Prints what a program can learn about the kernel and the processor, then listens.
#define _GNU_SOURCE
#include <fcntl.h>
#include <ifaddrs.h>
#include <linux/rtnetlink.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

__attribute__((noinline)) static unsigned long from_processor(void) {
    unsigned long value;
#ifdef __x86_64__
    __asm__ volatile("rdrand %0" : "=r"(value) : : "cc");
#else
    __asm__ volatile("mrs %0, s3_3_c2_c4_0" : "=r"(value) : : "cc");
#endif
    return value;
}

static void print_file(const char *path) {
    FILE *file = fopen(path, "r");
    printf("%s:\n", path);
    for (int byte; file && (byte = fgetc(file)) != EOF;) putchar(byte);
}

// Reads a dump as iproute2 does: it peeks for the length of each datagram.
static void print_dump(const char *name, int type) {
    struct {
        struct nlmsghdr header;
        struct ifinfomsg body;
    } request = {.header = {.nlmsg_len = sizeof request, .nlmsg_type = type, .nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP}};
    static unsigned reply[8192];
    int routing = socket(AF_NETLINK, SOCK_RAW, NETLINK_ROUTE);
    send(routing, &request, sizeof request, 0);
    printf("%s:", name);
    for (long length; (length = recv(routing, NULL, 0, MSG_PEEK | MSG_TRUNC | MSG_DONTWAIT)) > 0;) {
        printf(" %ld", recv(routing, reply, length, 0));
    }
    printf(" bytes\n");
    close(routing);
}

int main(int count, char **arguments, char **environment) {
    struct utsname names;
    uname(&names);
    printf("%s: release %s, random %lx\n", arguments[count - 1], names.release, from_processor());
    while (*environment++) {}
    int entries = 0;
    for (unsigned long *entry = (unsigned long *)environment; *entry; entry += 2, entries++) printf("%lu=%lx\n", entry[0], entry[1]);
    printf("%d entries\n", entries);

    // Some kernels would align both to a huge page.
    char *first = mmap(NULL, (4 << 20) + 65536, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    char *second = mmap(NULL, 4 << 20, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    printf("adjacent: %d\n", second + (4 << 20) == first);
    printf("stack %p, heap %p, code %p, large %p\n", (void *)&names, malloc(1), (void *)main, (void *)first);
    printf("direct I/O: %d\n", open("direct", O_CREAT | O_EXCL | O_WRONLY | O_DIRECT, 0600) >= 0);
    printf("unlisted: %d %d\n", access("/proc/sys/kernel/tainted", F_OK), access("/sys/module", F_OK));
    printf("newer advice: %d\n", madvise(first, 65536, 102));
    struct rlimit processes;
    getrlimit(RLIMIT_NPROC, &processes);
    printf("processes: %lu\n", processes.rlim_cur);
    print_dump("links", RTM_GETLINK);
    print_dump("addresses", RTM_GETADDR);
    print_dump("routes", RTM_GETROUTE);
    struct ifaddrs *interface = NULL;
    for (getifaddrs(&interface); interface; interface = interface->ifa_next) {
        printf("%s has family %d\n", interface->ifa_name, interface->ifa_addr ? interface->ifa_addr->sa_family : -1);
    }
    const char *paths[] = {"/proc/sys/net/core/somaxconn", "/proc/sys/kernel/hostname", "/proc/version",  "/proc/cpuinfo",
                           "/proc/meminfo",                "/proc/self/maps",           "/proc/self/status", "/proc/self/stat"};
    for (size_t index = 0; index < sizeof paths / sizeof *paths; index++) print_file(paths[index]);
    fflush(stdout);

    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(7001)};
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 64)) return 1;
    for (;;) close(accept(listener, NULL, NULL));
}
