// The store behind the programs that pass numbers on. It has no mistake, and takes its time. It takes numbers over UDP, too.

#include "serve.h"

static bool add(long number) { return usleep(30000) == 0 && store(number); }
static void list(FILE *out) { list_store(out); }

static void *receive_datagrams(void *nothing) {
    int fd = socket(AF_INET, SOCK_DGRAM, 0);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(80)};
    require(bind(fd, (struct sockaddr *) &address, sizeof address) == 0, "port 80");
    for (;;) {
        char text[24] = "";
        socklen_t length = sizeof address;
        ssize_t count = recvfrom(fd, text, sizeof text - 1, 0, (struct sockaddr *) &address, &length);
        if (count > 0 && add(atol(text))) sendto(fd, text, count, 0, (struct sockaddr *) &address, length);
    }
    return nothing;
}

int main(void) {
    pthread_t thread;
    pthread_create(&thread, NULL, receive_datagrams, NULL);
    serve_in_threads();
}
