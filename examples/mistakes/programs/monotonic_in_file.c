// It keeps a time of the monotonic clock in a file, and waits for that at its next start. A reboot begins the clock anew.

#include "serve.h"

struct lease {
    char boot[36];
    struct timespec end;
};

static struct lease own;
static int file;

static bool add(long number) {
    clock_gettime(CLOCK_MONOTONIC, &own.end);
    own.end.tv_sec++;
    return pwrite(file, &own, sizeof own, 0) == sizeof own && fsync(file) == 0 && store(number);
}

static void list(FILE *out) { list_store(out); }

int main(void) {
    struct lease former;
    require(read(open("/proc/sys/kernel/random/boot_id", O_RDONLY), own.boot, sizeof own.boot) > 0, "boot_id");
    file = open_durably("lease", 0);
    if (read(file, &former, sizeof former) == sizeof former && (MISTAKE || !memcmp(former.boot, own.boot, sizeof own.boot))) {
        clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &former.end, NULL);
    }
    serve();
}
