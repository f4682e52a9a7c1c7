// It takes every write that is no error for a whole one, also when the disk fills up.

#include "serve.h"

struct record {
    char attachment[3000];
    long number;
};

static int file;

static bool add(long number) {
    struct record record = {.number = number};
    off_t end = lseek(file, 0, SEEK_END) / sizeof record * sizeof record;
    ssize_t written = pwrite(file, &record, sizeof record, end);
    return (MISTAKE ? written > 0 : written == sizeof record) && fdatasync(file) == 0;
}

static void list(FILE *out) {
    struct record record;
    bool is_listed[NUMBERS_MAX] = {true};
    for (off_t at = 0; pread(file, &record, sizeof record, at) == sizeof record; at += sizeof record) {
        if (!is_listed[record.number]) fprintf(out, "%ld\n", record.number);
        is_listed[record.number] = true;
    }
}

int main(void) {
    file = open_durably("log", 0);
    serve();
}
