// What the programs in C have in common: a small HTTP server, and a store that is right.
//
// `PUT /numbers` adds the number in its body, and `GET /numbers` lists all.

#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define MISTAKE (getenv("MISTAKE") != NULL)

enum { REQUEST_MAX = 65536, NUMBERS_MAX = 4096 };

// Each program defines these. `add` returns whether the number is stored.
static bool add(long number);
static void list(FILE *out);

static inline void require(bool holds, const char *what) {
    if (!holds) {
        fprintf(stderr, "error: %s: %s\n", what, strerror(errno));
        exit(1);
    }
}

static inline bool sync_path(const char *path) {
    int fd = open(path, O_RDONLY);
    bool is_synced = fsync(fd) == 0;
    close(fd);
    return is_synced;
}

// Opens a file whose name is on the disk.
static inline int open_durably(const char *path, int flags) {
    int fd = open(path, O_RDWR | O_CREAT | flags, 0644);
    require(fd >= 0, path);
    while (!sync_path(".")) {}
    return fd;
}

// The store has an empty file for each number.
static inline bool touch(long number) {
    char name[24];
    snprintf(name, sizeof name, "%ld", number);
    return close(open(name, O_WRONLY | O_CREAT, 0644)) == 0 && sync_path(name);
}

static inline bool store(long number) { return touch(number) && sync_path("."); }

static inline void list_store(FILE *out) {
    DIR *folder = opendir(".");
    for (struct dirent *entry; (entry = readdir(folder));) {
        if (strspn(entry->d_name, "0123456789") == strlen(entry->d_name)) fprintf(out, "%s\n", entry->d_name);
    }
    closedir(folder);
}

// Lists a file of `long`s, each once. A zero is a free place.
static inline void list_slots(int fd, FILE *out) {
    long slots[NUMBERS_MAX];
    bool is_listed[NUMBERS_MAX] = {true};
    ssize_t bytes = pread(fd, slots, sizeof slots, 0);
    for (ssize_t n = 0; n < bytes / (ssize_t) sizeof(long); n++) {
        if (slots[n] < 0 || slots[n] >= NUMBERS_MAX) continue;
        if (!is_listed[slots[n]]) fprintf(out, "%ld\n", slots[n]);
        is_listed[slots[n]] = true;
    }
}

static inline int listener_with(int reuses_address) {
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(80)};
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &reuses_address, sizeof reuses_address);
    require(bind(fd, (struct sockaddr *) &address, sizeof address) == 0 && listen(fd, 128) == 0, "port 80");
    return fd;
}

static inline bool is_whole(const char *request, size_t length) {
    const char *end = strstr(request, "\r\n\r\n"), *field = strcasestr(request, "content-length:");
    return end && length >= end + 4 - request + (field ? strtoul(field + 15, NULL, 10) : 0);
}

// Returns whether a whole request has come.
static inline bool receive(int fd, char request[REQUEST_MAX]) {
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){.tv_sec = 1}, sizeof(struct timeval));
    for (size_t length = 0;;) {
        ssize_t count = read(fd, request + length, REQUEST_MAX - 1 - length);
        if (count <= 0) return false;
        request[length += count] = 0;
        if (is_whole(request, length)) return true;
    }
}

// Does what a request asks. The caller frees the answer.
static inline char *answer_to(const char *request) {
    char *body, *answer;
    size_t length;
    FILE *out = open_memstream(&body, &length);
    bool is_done = true;
    if (request[0] == 'G') list(out);
    else is_done = add(atol(strstr(request, "\r\n\r\n")));
    fclose(out);
    require(asprintf(&answer, "HTTP/1.1 %d -\r\ncontent-length: %zu\r\n\r\n%s", is_done ? 200 : 503, length, body) > 0, "memory");
    free(body);
    return answer;
}

static inline void respond(int fd, const char *request) {
    char *answer = answer_to(request);
    send(fd, answer, strlen(answer), MSG_NOSIGNAL);
    free(answer);
}

static inline void handle(int fd) {
    char request[REQUEST_MAX];
    if (fd >= 0 && receive(fd, request)) respond(fd, request);
    close(fd);
}

static inline _Noreturn void serve(void) {
    for (int listener = listener_with(true);;) handle(accept(listener, NULL, NULL));
}

static inline void *handle_in_thread(void *fd) {
    handle((long) fd);
    return NULL;
}

static inline _Noreturn void serve_in_threads(void) {
    for (int listener = listener_with(true);;) {
        pthread_t thread;
        pthread_create(&thread, NULL, handle_in_thread, (void *) (long) accept(listener, NULL, NULL));
        pthread_detach(thread);
    }
}
