// Hands out ids over the `lines` protocol. Unless FIXED is defined, it releases its lock between reading and storing the last id.
#include <netinet/in.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static volatile long last_id, last_used;

static void touch(void) { last_used = time(NULL); }

__attribute__((noinline)) long successor(long id) {
    touch();
    return id + 1;
}

__attribute__((noinline)) long allocate(void) {
    pthread_mutex_lock(&lock);
    long id = last_id;
#ifndef FIXED
    pthread_mutex_unlock(&lock);
#endif
    id = successor(id);
#ifndef FIXED
    pthread_mutex_lock(&lock);
#endif
    last_id = id;
    pthread_mutex_unlock(&lock);
    return id;
}

__attribute__((noinline)) void restore(const char *id) { last_id = atol(id); }

static void *serve(void *argument) {
    int connection = (long)argument;
    FILE *input = fdopen(connection, "r");
    char line[256], *request;
    while (fgets(line, sizeof line, input) && (request = strstr(line, "\"id\":")))
        dprintf(connection, "{\"id\":%ld,\"type\":\"ok\",\"value\":%ld}\n", atol(request + 5), allocate());
    fclose(input);
    return NULL;
}

int main(int count, char **arguments) {
    signal(SIGPIPE, SIG_IGN);
    if (count > 1) restore(arguments[1]);
    if (fork() > 0) return pause();
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(7000)};
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 64)) return 1;
    for (pthread_t thread;; pthread_detach(thread))
        pthread_create(&thread, NULL, serve, (void *)(long)accept(listener, NULL, NULL));
}
