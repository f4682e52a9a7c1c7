// Cancels a thread in each kind of wait, and asks for the interfaces.

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static const char *WAITS[] = {"read", "sleep", "poll", "pause", "condition", "disabled"};
static int ends[2];

static void clean_up(void *name) { printf("%s is cleaned up\n", (char *) name); }

static void *waits(void *which) {
    pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    char byte;
    pthread_cleanup_push(clean_up, (void *) WAITS[(long) which]);
    switch ((long) which) {
    case 0: read(ends[0], &byte, 1); break;
    case 1: sleep(100); break;
    case 2: poll(NULL, 0, -1); break;
    case 3: pause(); break;
    case 4: pthread_mutex_lock(&lock), pthread_cond_wait(&(pthread_cond_t) PTHREAD_COND_INITIALIZER, &lock); break;
    default: pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, NULL), printf("slept: %d\n", usleep(400000));
    }
    pthread_cleanup_pop(0);
    return NULL;
}

int main(void) {
    pipe(ends);
    for (long which = 0; which < 6; which++) {
        pthread_t thread;
        void *result;
        pthread_create(&thread, NULL, waits, (void *) which);
        usleep(200000);
        pthread_cancel(thread), pthread_join(thread, &result);
        printf("%s is cancelled: %d\n", WAITS[which], result == PTHREAD_CANCELED);
    }
    struct ifaddrs *all = NULL;
    printf("getifaddrs: %d\n", getifaddrs(&all));
    for (; all; all = all->ifa_next) {
        if (strcmp(all->ifa_name, "lo") || !all->ifa_addr || all->ifa_addr->sa_family != AF_INET) continue;
        printf("lo: %s, loopback %d, ", inet_ntoa(((struct sockaddr_in *) all->ifa_addr)->sin_addr), !!(all->ifa_flags & IFF_LOOPBACK));
        printf("mask %s\n", inet_ntoa(((struct sockaddr_in *) all->ifa_netmask)->sin_addr));
    }
}
