// The handler of a signal takes a lock that the thread which it has interrupted may hold.

#include "serve.h"

#include <sys/time.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static sigset_t alarms;
static long added_this_second;

static bool add(long number) {
    if (!MISTAKE) sigprocmask(SIG_BLOCK, &alarms, NULL);
    pthread_mutex_lock(&lock);
    added_this_second++;
    bool is_stored = store(number);
    pthread_mutex_unlock(&lock);
    sigprocmask(SIG_UNBLOCK, &alarms, NULL);
    return is_stored;
}

static void list(FILE *out) { list_store(out); }

static void begin_second(int signal) {
    pthread_mutex_lock(&lock);
    if (signal == SIGALRM) added_this_second = 0;
    pthread_mutex_unlock(&lock);
}

int main(void) {
    sigaddset(&alarms, SIGALRM);
    signal(SIGALRM, begin_second);
    setitimer(ITIMER_REAL, &(struct itimerval){{.tv_sec = 1}, {.tv_sec = 1}}, NULL);
    serve();
}
