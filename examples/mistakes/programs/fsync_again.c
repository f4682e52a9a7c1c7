// It repeats a sync that has failed. The second one succeeds, although the pages of the first are lost.

#include "serve.h"

enum { PAGE = 4096 };

static int file;

static bool add(long number) {
    if (pwrite(file, &number, sizeof number, number * PAGE) != sizeof number) return false;
    while (fdatasync(file) != 0) {
        if (!MISTAKE) return false;
    }
    return true;
}

static void list(FILE *out) {
    for (long page = 0, number; pread(file, &number, sizeof number, page * PAGE) > 0; page++) {
        if (number != 0) fprintf(out, "%ld\n", number);
    }
}

int main(void) {
    file = open_durably("pages", 0);
    serve();
}
