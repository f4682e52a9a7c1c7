// It goes on writing to a customer that has left, and does not ignore `SIGPIPE`.

#include "serve.h"

static bool add(long number) { return store(number); }
static void list(FILE *out) { list_store(out); }

int main(void) {
    signal(SIGPIPE, MISTAKE ? SIG_DFL : SIG_IGN);
    for (int listener = listener_with(true);;) {
        char request[REQUEST_MAX];
        int fd = accept(listener, NULL, NULL);
        if (receive(fd, request)) {
            dprintf(fd, "HTTP/1.1 102 Processing\r\n\r\n");
            char *answer = answer_to(request);
            dprintf(fd, "%s", answer);
            free(answer);
        }
        close(fd);
    }
}
