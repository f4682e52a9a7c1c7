// It takes `EINTR` for a failure. The signal tells that a child has ended, which compacts the store now and then.

#include "serve.h"

#include <sys/wait.h>

static bool add(long number) {
    if (number % 10 == 0 && fork() == 0) {
        close_range(3, ~0U, 0);
        _exit(usleep(50000));
    }
    return store(number);
}

static void list(FILE *out) { list_store(out); }

static void reap(int signal) {
    int error = errno;
    while (signal == SIGCHLD && waitpid(-1, NULL, WNOHANG) > 0) {}
    errno = error;
}

int main(void) {
    sigaction(SIGCHLD, &(struct sigaction){.sa_handler = reap}, NULL);
    for (int listener = listener_with(true);;) {
        int fd = accept(listener, NULL, NULL);
        require(fd >= 0 || (!MISTAKE && errno == EINTR), "accept");
        handle(fd);
    }
}
