// It takes `sync_file_range` for a sync.

#include "serve.h"

static int file;

static bool add(long number) {
    const int all = SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
    if (write(file, &number, sizeof number) != sizeof number) return false;
    return (MISTAKE ? sync_file_range(file, 0, 0, all) : fdatasync(file)) == 0;
}

static void list(FILE *out) { list_slots(file, out); }

int main(void) {
    file = open_durably("log", O_APPEND);
    serve();
}
