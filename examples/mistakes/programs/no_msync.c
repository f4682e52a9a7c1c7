// It writes through memory, and does not wait for the disk.

#include "serve.h"

#include <sys/mman.h>

static const size_t BYTES = NUMBERS_MAX * sizeof(long);
static int file;
static long *slots;

static bool add(long number) {
    slots[number] = number;
    return msync(slots, BYTES, MISTAKE ? MS_ASYNC : MS_SYNC) == 0;
}

static void list(FILE *out) { list_slots(file, out); }

int main(void) {
    file = open_durably("slots", 0);
    require(ftruncate(file, BYTES) == 0 && fsync(file) == 0, "slots");
    slots = mmap(NULL, BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    serve();
}
