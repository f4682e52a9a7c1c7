// It syncs a new file, and not the directory that has its name.

#include "serve.h"

static bool add(long number) { return touch(number) && (MISTAKE || sync_path(".")); }
static void list(FILE *out) { list_store(out); }

int main(void) { serve(); }
