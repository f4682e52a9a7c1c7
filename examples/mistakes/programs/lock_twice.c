// It finds a free place under a lock, and takes it under the lock again. No system call lies between the two.

#include "serve.h"

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int file;
static off_t end;

static bool add(long number) {
    pthread_mutex_lock(&lock);
    off_t place = end;
    if (MISTAKE) {
        pthread_mutex_unlock(&lock);
        pthread_mutex_lock(&lock);
    }
    end = place + sizeof number;
    pthread_mutex_unlock(&lock);
    return pwrite(file, &number, sizeof number, place) == sizeof number && fdatasync(file) == 0;
}

static void list(FILE *out) { list_slots(file, out); }

int main(void) {
    file = open_durably("log", 0);
    end = lseek(file, 0, SEEK_END);
    serve_in_threads();
}
