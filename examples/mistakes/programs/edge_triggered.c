// It accepts one connection for each event of an edge-triggered `epoll`, though two may have come.

#include "serve.h"

#include <sys/epoll.h>

static bool add(long number) { return store(number); }
static void list(FILE *out) { list_store(out); }

int main(void) {
    int listener = listener_with(true), events = epoll_create1(0);
    struct epoll_event event = {.events = EPOLLIN | EPOLLET};
    fcntl(listener, F_SETFL, O_NONBLOCK);
    epoll_ctl(events, EPOLL_CTL_ADD, listener, &event);
    while (epoll_wait(events, &event, 1, -1) >= 0) {
        for (int fd; (fd = accept(listener, NULL, NULL)) >= 0;) {
            handle(fd);
            if (MISTAKE) break;
        }
    }
}
