// It does not start while its lock file is there, and a kill leaves that behind.

#include "serve.h"

#include <sys/file.h>

static bool add(long number) { return store(number); }
static void list(FILE *out) { list_store(out); }

static void leave(int signal) {
    unlink("lock");
    _exit(signal == SIGTERM ? 0 : 1);
}

int main(void) {
    int fd = open("lock", O_WRONLY | O_CREAT | (MISTAKE ? O_EXCL : 0), 0644);
    require(fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) == 0, "another instance runs");
    signal(SIGTERM, leave);
    serve();
}
