// Its threads take two locks, in an order that depends on the request.

#include "serve.h"

static pthread_mutex_t locks[2] = {PTHREAD_MUTEX_INITIALIZER, PTHREAD_MUTEX_INITIALIZER};
static long balances[2];

static bool add(long number) {
    int from = number % 2, first = MISTAKE ? from : 0;
    pthread_mutex_lock(&locks[first]);
    pthread_mutex_lock(&locks[!first]);
    balances[from] -= number;
    balances[!from] += number;
    pthread_mutex_unlock(&locks[!first]);
    pthread_mutex_unlock(&locks[first]);
    return store(number);
}

static void list(FILE *out) { list_store(out); }

int main(void) { serve_in_threads(); }
