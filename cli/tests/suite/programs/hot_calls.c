// Makes its calls as Go does, so often that they come without a trap, and looks at what each leaves behind.
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/time.h>
#include <time.h>
#include <ucontext.h>

extern const unsigned char sleep_site[], sleep_behind[];
static volatile int word, is_behind;

// Returns the result of nanosleep, or 1 if a register or the carry flag has changed.
__attribute__((noinline, noclone)) static long nap(long ns, long mark) {
    struct timespec time = {0, ns};
    long result, vector, kept = mark;
    unsigned char carry;
    asm volatile("movq %%rdx, %%xmm7; stc\n"
                 "sleep_site: mov $35, %%eax; syscall\n"
                 "sleep_behind: setc %[carry]; movq %%xmm7, %[vector]"
                 : "=&a"(result), [vector] "=&r"(vector), [carry] "=&q"(carry), "+d"(kept)
                 : "D"(&time), "S"(0L)
                 : "rcx", "r11", "xmm7", "memory");
    return vector == mark && kept == mark && carry ? result : 1;
}

__attribute__((noinline, noclone)) static long await(volatile int *address, long value) {
    long result;
    asm volatile("xor %%r10d, %%r10d; mov $202, %%eax; syscall"
                 : "=a"(result) : "D"(address), "S"(128L), "d"(value) : "rcx", "r10", "r11", "memory");
    return result;
}

static void *naps(void *mark) {
    long wrong = 0;
    for (int n = 0; n < 300; n++) wrong += nap(20000, (long)mark + n) != 0;
    return (void *)wrong;
}

static void on_alarm(int signal, siginfo_t *info, void *context) {
    is_behind = ((ucontext_t *)context)->uc_mcontext.gregs[16] == (long)sleep_behind;
    word++;
}

int main(int count, char **arguments) {
    pthread_t other;
    void *wrong;
    pthread_create(&other, 0, naps, (void *)1000);
    printf("wrong in one thread: %ld\n", (long)naps(0));
    pthread_join(other, &wrong);
    printf("wrong in the other: %ld\n", (long)wrong);

    struct itimerval soon = {.it_value.tv_usec = 200000};
    sigaction(SIGALRM, &(struct sigaction){.sa_sigaction = on_alarm, .sa_flags = SA_SIGINFO | SA_RESTART}, 0);
    setitimer(ITIMER_REAL, &soon, 0);
    printf("an interrupted sleep: %ld\n", nap(999000000, 7));
    printf("its handler is behind the call: %d\n", is_behind);

    for (int n = 0; n < 300; n++) await(&word, -1);
    printf("a wait at a bad address: %ld\n", await((int *)8, 0));
    setitimer(ITIMER_REAL, &soon, 0);
    printf("a wait that is repeated after its handler: %ld\n", await(&word, 1));
    if (count > 1) printf("the call begins with %x\n", sleep_site[0]);
}
