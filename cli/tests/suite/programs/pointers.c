/* Passes bad pointers to system calls. Linked dynamically it reaches the exports, and statically the trap. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define TRY(call) ({ long result = (call); printf("%s: %d\n", #call, result < 0 ? errno : 0); })

static sigjmp_buf jump;

static void leap(int signal) { siglongjmp(jump, signal); }

static void *calls(void *bad) {
    int tcp = socket(AF_INET, SOCK_STREAM, 0), random = open("/dev/urandom", O_RDONLY), root = open("/", O_RDONLY);
    sigset_t set;
    TRY(open(bad, O_RDONLY)), TRY(stat("/", bad)), TRY(fstat(root, bad)), TRY(rename(bad, bad));
    TRY(read(random, bad, 8)), TRY(readv(random, bad, 1)), TRY(getentropy(bad, 8)), TRY(nanosleep(bad, NULL));
    TRY(bind(tcp, bad, 16)), TRY(getsockname(tcp, bad, bad)), TRY(sendmsg(tcp, bad, 0)), TRY(poll(bad, 1, 0));
    TRY(syscall(SYS_clock_gettime, CLOCK_MONOTONIC, bad)), TRY(syscall(SYS_getdents64, root, bad, 4096));
    printf("descriptors lost: %d\n", dup(root) - root - 1);
    sigfillset(&set), TRY(syscall(SYS_ppoll, NULL, 0, bad, &set, 8)), sigprocmask(SIG_BLOCK, NULL, &set);
    printf("still blocked: %d\n", sigismember(&set, SIGUSR1));
    return NULL;
}

static int descend(void) {
    struct stat status;
    return stat("/", &status) ? errno : descend() + !status.st_mode;
}

static void *overflow(void *unused) {
    static char stack[1 << 17];
    sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof stack}, NULL);
    if (sigsetjmp(jump, 1)) puts("a full stack is a signal"); else printf("error %d\n", descend());
    if (sigsetjmp(jump, 1)) puts("and so is a fault outside of a call"); else *(volatile int *)8 = 0;
    return NULL;
}

int main(void) {
    pthread_t thread;
    pthread_attr_t small;
    calls((void *)8);
    sigaction(SIGSEGV, &(struct sigaction){.sa_handler = leap, .sa_flags = SA_ONSTACK}, NULL);
    /* A page behind the end of a file gives SIGBUS. */
    void *behind = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, memfd_create("empty", 0), 0);
    pthread_attr_init(&small), pthread_attr_setstacksize(&small, 1 << 18);
    pthread_create(&thread, &small, calls, behind), pthread_join(thread, NULL);
    pthread_create(&thread, &small, overflow, NULL), pthread_join(thread, NULL);
}
