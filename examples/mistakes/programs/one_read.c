// It takes what one `read` returns for the whole request.

#include "serve.h"

static bool add(long number) { return store(number); }
static void list(FILE *out) { list_store(out); }

int main(void) {
    for (int listener = listener_with(true);;) {
        char request[REQUEST_MAX] = "";
        int fd = accept(listener, NULL, NULL);
        if (MISTAKE ? read(fd, request, sizeof request - 1) > 0 : receive(fd, request)) respond(fd, request);
        close(fd);
    }
}
