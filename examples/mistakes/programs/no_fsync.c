// It confirms what it has written and not synced.

#include "serve.h"

static int file;

static bool add(long number) {
    return write(file, &number, sizeof number) == sizeof number && (MISTAKE || fdatasync(file) == 0);
}

static void list(FILE *out) { list_slots(file, out); }

int main(void) {
    file = open_durably("log", O_APPEND);
    serve();
}
