/* Uses what processes have in common, and prints only what is the same on every Linux. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <setjmp.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/sem.h>
#include <sys/shm.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define SAY(...) (printf(__VA_ARGS__), putchar('\n'), fflush(stdout))
#define CHILD(work) ({ pid_t made = fork(); if (made == 0) { work; _exit(0); } made; })

static volatile int heard, sender;
static sigjmp_buf jump;

static void hear(int signal, siginfo_t *info, void *context) { (void)context, heard = signal, sender = info->si_pid; }
static void leap(int signal) { siglongjmp(jump, signal); }

static void on(int signal, int flags) {
    sigaction(signal, &(struct sigaction){.sa_sigaction = hear, .sa_flags = SA_SIGINFO | flags}, NULL);
}

static sigset_t block(int how, int signal) {
    sigset_t set;
    sigemptyset(&set), sigaddset(&set, signal), sigprocmask(how, &set, NULL);
    return set;
}

static int end_of(pid_t child) {
    int status = -1;
    while (waitpid(child, &status, WUNTRACED) < 0 && errno == EINTR) {}
    return status;
}

static void children(void) {
    pid_t parent = getpid();
    SAY("exit %x", end_of(CHILD(_exit(getppid() == parent ? 7 : 1))));
    pid_t child = CHILD(for (;;) pause());
    setpgid(child, child), kill(child, SIGSTOP);
    SAY("stopped %x in its group %d", end_of(child), getpgid(child) == child);
    kill(-child, SIGTERM), kill(child, SIGCONT);
    SAY("ended %x", end_of(child));
    int result = wait(NULL);
    SAY("no child %d %d", result, errno == ECHILD);
    int ends[2];
    char told = '-';
    pipe(ends);
    end_of(CHILD(CHILD((on(SIGUSR1, 0), prctl(PR_SET_PDEATHSIG, SIGUSR1), pause(), write(ends[1], "o", 1))); usleep(100000)));
    close(ends[1]), read(ends[0], &told, 1), close(ends[0]);
    SAY("orphan %c", told);
}

static void programs(char *self) {
    pid_t child;
    SAY("spawn of nothing %d", posix_spawn(&child, "/nowhere", NULL, NULL, (char *[]){"x", NULL}, NULL) == ENOENT);
    SAY("system %x", system("exit 3"));
    volatile int failed = 0;
    if ((child = vfork()) == 0) execl("/etc/passwd", "x", NULL), failed = errno, _exit(1);
    SAY("vfork %x %d", end_of(child), failed == EACCES);
    end_of(CHILD((signal(SIGUSR1, SIG_IGN), on(SIGTERM, 0), block(SIG_BLOCK, SIGUSR2), raise(SIGUSR2), alarm(100),
                  dup2(socket(AF_INET, SOCK_STREAM, 0), 20), dup3(1, 21, O_CLOEXEC), execl(self, self, "again", NULL))));
}

static int again(void) {
    sigset_t pending;
    int domain = 0;
    sigpending(&pending), getsockopt(20, SOL_SOCKET, SO_DOMAIN, &domain, &(socklen_t){4});
    SAY("after exec: ignored %d, default %d, pending %d, alarm %d, socket %d, closed %d", signal(SIGUSR1, SIG_DFL) == SIG_IGN,
        signal(SIGTERM, SIG_DFL) == SIG_DFL, sigismember(&pending, SIGUSR2), alarm(0) > 90, domain, fcntl(21, F_GETFD));
    return 0;
}

static void *take_signal(void *argument) {
    sigset_t none;
    sigemptyset(&none), sigsuspend(&none);
    return argument;
}

static void signals(void) {
    int ends[2], count = 0;
    char byte;
    for (int flags = 0; flags <= SA_RESTART; flags += SA_RESTART) {
        pipe(ends), on(SIGUSR1, flags);
        pid_t child = CHILD((usleep(100000), kill(getppid(), SIGUSR1), usleep(100000), write(ends[1], "x", 1)));
        int result = read(ends[0], &byte, 1);
        SAY("read %d after signal %d from the child %d", result, heard, sender == child);
        end_of(child), close(ends[0]);
    }
    SAY("nobody reads %x", end_of(CHILD(write(ends[1], "x", 1))));
    signal(SIGUSR2, leap), signal(SIGSEGV, leap);
    for (volatile int n = 0; n < 2000; n++)
        if (sigsetjmp(jump, 1)) count++; else if (n % 2) raise(SIGUSR2); else *(volatile int *)8 = 1;
    signal(SIGSEGV, SIG_DFL);
    SAY("jumps %d", count);
    long result = syscall(SYS_write, ends[1], "x", (signal(SIGPIPE, SIG_IGN), 1));
    SAY("ignored %ld %d", result, errno == EPIPE);
    sigset_t set = block(SIG_BLOCK, SIGUSR1), none;
    struct signalfd_siginfo told;
    struct pollfd file = {signalfd(-1, &set, 0), POLLIN, 0};
    pid_t child = CHILD(kill(getppid(), SIGUSR1));
    poll(&file, 1, -1), read(dup(file.fd), &told, sizeof told), end_of(child);
    SAY("signalfd %d %d %d", told.ssi_signo, (int)told.ssi_pid == child, poll(&file, 1, 0));
    heard = 0, sigemptyset(&none), raise(SIGUSR1);
    result = ppoll(NULL, 0, NULL, &none), sigprocmask(SIG_BLOCK, NULL, &set);
    SAY("ppoll %ld %d, blocked again %d", result, heard, sigismember(&set, SIGUSR1));
    pthread_t thread;
    heard = 0, pthread_create(&thread, NULL, take_signal, NULL), kill(getpid(), SIGUSR1), pthread_join(thread, NULL);
    SAY("the other thread %d", heard);
    timer_t timer;
    siginfo_t info;
    set = block(SIG_BLOCK, SIGUSR2);
    timer_create(CLOCK_MONOTONIC, &(struct sigevent){.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGUSR2, .sigev_value.sival_int = 77}, &timer);
    timer_settime(timer, 0, &(struct itimerspec){.it_value.tv_nsec = 20000000}, NULL), sigwaitinfo(&set, &info);
    SAY("timer %d %d %d", info.si_code == SI_TIMER, info.si_value.sival_int, timer_delete(timer));
}

static void pipes(void) {
    static char bytes[300000];
    int ends[2];
    long sum = 0, count;
    pipe(ends);
    pid_t child = CHILD(_exit(write(ends[1], bytes, sizeof bytes) == sizeof bytes));
    close(ends[1]);
    while ((count = read(ends[0], bytes, 5000)) > 0) sum += count;
    SAY("pipe %ld %x", sum, end_of(child));
    pipe(ends);
    SAY("wrong end %d", write(ends[0], "x", 1) < 0 && errno == EBADF);
}

static int carry(int pair, int fd) {
    char room[CMSG_SPACE(4)] = {0};
    struct msghdr message = {.msg_iov = &(struct iovec){&(char){0}, 1}, .msg_iovlen = 1, .msg_control = room, .msg_controllen = sizeof room};
    struct cmsghdr *head = CMSG_FIRSTHDR(&message);
    head->cmsg_len = CMSG_LEN(4), head->cmsg_level = SOL_SOCKET, head->cmsg_type = SCM_RIGHTS, memcpy(CMSG_DATA(head), &fd, 4);
    fd < 0 ? recvmsg(pair, &message, 0) : sendmsg(pair, &message, 0);
    return *(int *)CMSG_DATA(head);
}

static void sockets(void) {
    int pair[2];
    char told[3] = "";
    socketpair(AF_UNIX, SOCK_STREAM, 0, pair);
    pid_t child = CHILD((usleep(50000), write(accept(carry(pair[1], -1), NULL, NULL), "hi", 2), read(pair[1], told, 1)));
    struct sockaddr_in place = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int listener = socket(AF_INET, SOCK_STREAM, 0), caller = socket(AF_INET, SOCK_STREAM, 0);
    bind(listener, (void *)&place, sizeof place), listen(listener, 1), getsockname(listener, (void *)&place, &(socklen_t){sizeof place});
    carry(pair[0], listener), close(listener);
    connect(caller, (void *)&place, sizeof place), read(caller, told, 2);
    int result = bind(socket(AF_INET, SOCK_STREAM, 0), (void *)&place, sizeof place);
    SAY("a listener that was sent says %s, and has its port %d %d", told, result, errno == EADDRINUSE);
    write(pair[0], "x", 1), end_of(child);
    result = connect(socket(AF_INET, SOCK_STREAM, 0), (void *)&place, sizeof place);
    SAY("it ends with its holder %d %d", result, errno == ECONNREFUSED);
    struct ucred peer;
    getsockopt(pair[0], SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof peer});
    SAY("peer %d %d", peer.pid == getpid(), peer.uid == geteuid());
}

static void memory(void) {
    sem_t *turn = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    int segment = shmget(IPC_PRIVATE, 100000, 0600), set = semget(IPC_PRIVATE, 2, 0600);
    char *text = shmat(segment, NULL, 0);
    struct shmid_ds status;
    sem_init(turn, 1, 0), shmctl(segment, IPC_RMID, NULL), semctl(set, 1, SETVAL, 1);
    pid_t child = CHILD((usleep(50000), semop(set, &(struct sembuf){1, -1, SEM_UNDO}, 1), strcpy(text + 90000, "shared"), sem_post(turn), pause()));
    sem_wait(turn), shmctl(segment, IPC_STAT, &status);
    SAY("memory %s by %d, semaphore %d", text + 90000, (int)status.shm_nattch, semctl(set, 1, GETVAL));
    kill(child, SIGKILL);
    SAY("undone %d", semop(set, &(struct sembuf){1, -1, 0}, 1));
    end_of(child), semctl(set, 0, IPC_RMID), shmdt(text);
    SAY("gone %d", shmctl(segment, IPC_STAT, &status));
}

int main(int count, char **arguments) {
    if (count > 1) return again();
    children(), programs(arguments[0]), signals(), pipes(), sockets(), memory();
    return 0;
}
