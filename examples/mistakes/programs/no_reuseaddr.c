// It listens without `SO_REUSEADDR`, so it cannot start while its former connections are in `TIME_WAIT`.

#include "serve.h"

static bool add(long number) { return store(number); }
static void list(FILE *out) { list_store(out); }

int main(void) {
    for (int listener = listener_with(!MISTAKE);;) handle(accept(listener, NULL, NULL));
}
