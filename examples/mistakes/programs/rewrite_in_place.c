// It empties its file and writes it again. A kill in between takes everything.

#include "serve.h"

static long slots[256];

static bool add(long number) {
    slots[number] = number;
    int fd = open(MISTAKE ? "slots" : "new", O_WRONLY | O_CREAT | O_TRUNC, 0644);
    bool is_written = write(fd, slots, sizeof slots) == sizeof slots && fsync(fd) == 0;
    close(fd);
    return is_written && (MISTAKE || rename("new", "slots") == 0) && sync_path(".");
}

static void list(FILE *out) {
    int fd = open("slots", O_RDONLY);
    list_slots(fd, out);
    close(fd);
}

int main(void) {
    int fd = open_durably("slots", 0);
    require(read(fd, slots, sizeof slots) >= 0, "slots");
    close(fd);
    serve();
}
