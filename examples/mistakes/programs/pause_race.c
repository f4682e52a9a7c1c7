// It looks at a flag and then calls `pause`. The signal that sets the flag may come in between.

#include "serve.h"

#include <sys/wait.h>

static volatile sig_atomic_t has_ended;

static bool add(long number) {
    sigset_t children, usual;
    int status;
    sigemptyset(&children);
    if (!MISTAKE) sigaddset(&children, SIGCHLD);
    sigprocmask(SIG_BLOCK, &children, &usual);
    has_ended = false;
    if (fork() == 0) _exit(usleep(500) != 0 || number <= 0);
    while (!has_ended) {
        dprintf(2, "waiting for the check\n");
        MISTAKE ? pause() : sigsuspend(&usual);
    }
    sigprocmask(SIG_SETMASK, &usual, NULL);
    return wait(&status) > 0 && status == 0 && store(number);
}

static void list(FILE *out) { list_store(out); }

static void note(int signal) { has_ended = signal == SIGCHLD; }

int main(void) {
    signal(SIGCHLD, note);
    serve();
}
