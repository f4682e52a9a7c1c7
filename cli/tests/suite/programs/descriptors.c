/* Puts each kind of descriptor through each operation, and prints whether it still works. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/rtnetlink.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <unistd.h>

#define CHILD(works) ({ pid_t made = fork(); if (made == 0) _exit(!(works)); made; })
#define SAY(works) printf("%s: %s\n", #works, (works) ? "works" : "BROKEN")

static int succeeds(pid_t child) { int status; return waitpid(child, &status, 0) == child && status == 0; }
static int readable(int fd, int ms) { return poll(&(struct pollfd){fd, POLLIN}, 1, ms) == 1; }

static int new_file(void) { return open("file", O_RDWR | O_CREAT | O_TRUNC, 0600); }
static int is_file(int fd) {
    struct stat status;
    return write(fd, "x", 1) == 1 && !futimens(fd, (struct timespec[]){{7}, {7}}) && !fstat(fd, &status) && status.st_mtime == 7;
}

static int bound(int type, struct sockaddr_in address) {
    int fd = socket(AF_INET, type, 0);
    return bind(fd, (void *)&address, sizeof address) ? close(fd), -1 : (listen(fd, 1), fd);
}
static struct sockaddr_in name_of(int fd) {
    struct sockaddr_in address = {0};
    return getsockname(fd, (void *)&address, &(socklen_t){sizeof address}), address;
}
static int new_tcp(void) { return bound(SOCK_STREAM, (struct sockaddr_in){AF_INET, 0, htonl(INADDR_LOOPBACK)}); }
static int new_udp(void) { return bound(SOCK_DGRAM, (struct sockaddr_in){AF_INET, 0, htonl(INADDR_LOOPBACK)}); }
static int is_reached(int fd, int type) {
    struct sockaddr_in address = name_of(fd);
    int peer = socket(AF_INET, type, 0);
    return !connect(peer, (void *)&address, sizeof address) && write(peer, "x", 1) == 1 && readable(fd, -1);
}
static int is_tcp(int fd) { return is_reached(fd, SOCK_STREAM) && accept(fd, NULL, NULL) >= 0; }
static int is_udp(int fd) { return is_reached(fd, SOCK_DGRAM) && read(fd, (char[64]){0}, 64) == 1; }

static int new_netlink(void) { return socket(AF_NETLINK, SOCK_RAW, NETLINK_ROUTE); }
static int is_netlink(int fd) {
    static struct nlmsghdr request[2] = {{sizeof request, RTM_GETLINK, NLM_F_REQUEST | NLM_F_DUMP}}, answer[2048];
    return write(fd, request, sizeof request) > 0 && recv(fd, answer, sizeof answer, 0) > 0 && answer->nlmsg_type == RTM_NEWLINK;
}

static int arm(int fd) { return !timerfd_settime(fd, 0, &(struct itimerspec){.it_value.tv_nsec = 2000000}, NULL); }
static int expires(int fd) { long count; return read(fd, &count, 8) == 8 && count == 1 && !readable(fd, 0); }
static int new_timerfd(void) { int fd = timerfd_create(CLOCK_MONOTONIC, 0); return arm(fd), fd; }
static int is_timerfd(int fd) { return expires(fd) && arm(fd) && expires(fd) && write(fd, &(long){1}, 8) < 0; }

static int watch(int fd, int signal) {
    sigset_t set;
    return sigemptyset(&set), sigaddset(&set, signal), sigprocmask(SIG_BLOCK, &set, NULL), signalfd(fd, &set, 0);
}
static int new_signalfd(void) { return watch(-1, SIGUSR1); }
static int is_signalfd(int fd) {
    struct signalfd_siginfo info;
    return !readable(fd, 0) && !kill(getpid(), SIGUSR1) && readable(fd, 0) && read(fd, &info, sizeof info) == sizeof info &&
           info.ssi_signo == SIGUSR1;
}

static pid_t target;
static int pidfd_of(pid_t pid, int flags) { return syscall(SYS_pidfd_open, pid, flags); }
static int send_signal(int fd, int signal) { return syscall(SYS_pidfd_send_signal, fd, signal, NULL, 0); }
static int new_pidfd(void) { return pidfd_of(target, 0); }
static int is_pidfd(int fd) { return !readable(fd, 0) && !send_signal(fd, SIGKILL) && readable(fd, -1) && read(fd, &(long){0}, 8) < 0; }

static const struct kind { char *name; int (*make)(void), (*works)(int); } KINDS[] = {
    {"file", new_file, is_file},
    {"tcp", new_tcp, is_tcp},
    {"udp", new_udp, is_udp},
    {"netlink", new_netlink, is_netlink},
    {"timerfd", new_timerfd, is_timerfd},
    {"signalfd", new_signalfd, is_signalfd},
    {"pidfd", new_pidfd, is_pidfd},
    {NULL},
}, *kind;

/* Sends a descriptor, or receives one if `fd` is -1. */
static int carry(int over, int fd, int flags) {
    struct { struct cmsghdr head; int fd; } rights = {{CMSG_LEN(sizeof fd), SOL_SOCKET, SCM_RIGHTS}, fd};
    struct msghdr message = {NULL, 0, &(struct iovec){&(char){0}, 1}, 1, &rights, sizeof rights};
    return (fd < 0 ? recvmsg(over, &message, flags) : sendmsg(over, &message, 0)) == 1 ? rights.fd : -1;
}

/* The number is free, and nothing of its former kind sticks to it. */
static int is_free(int fd) {
    int ends[2];
    return !pipe(ends) && ends[0] == fd && !arm(fd) && watch(fd, SIGUSR1) < 0 && !name_of(fd).sin_family &&
           CHILD((usleep(1000), write(ends[1], "x", 1))) && read(fd, (char[128]){0}, 128) == 1;
}

static int executes(int fd, char *expected) {
    char number[16];
    return sprintf(number, "%d", fd), !execl("./descriptors", "descriptors", expected, number, NULL);
}

static int outlives(int fd, int copy) { return !close(fd) && kind->works(copy); }
static int by_dup(int fd) { return outlives(fd, dup(fd)); }
static int by_dup2(int fd) { return outlives(fd, dup2(fd, new_timerfd())); }
static int by_fcntl(int fd) { return outlives(fd, fcntl(fd, F_DUPFD, 200)); }
static int by_fork(int fd) { pid_t child = CHILD((usleep(1000), kind->works(fd))); return !close(fd) && succeeds(child); }
static int by_exec(int fd) { return !fcntl(fd, F_SETFD, 0) && executes(fd, kind->name); }
static int after_exit(int fd) { return succeeds(CHILD(1)) && kind->works(fd); }
static int by_message(int fd) {
    int ends[2];
    socketpair(AF_UNIX, SOCK_STREAM, 0, ends), carry(ends[0], fd, 0), close(fd);
    return succeeds(CHILD(!close(carry(ends[1], -1, MSG_PEEK)) && kind->works(carry(ends[1], -1, 0))));
}
static int closed(int fd) { return !close(fd) && is_free(fd); }
static int closed_in_range(int fd) { return !syscall(SYS_close_range, fd, fd, 0) && is_free(fd); }
static int closed_by_exec(int fd) { return !fcntl(fd, F_SETFD, FD_CLOEXEC) && executes(fd, "none"); }
static int closed_in_range_at_the_limit(int fd) {
    setrlimit(RLIMIT_NOFILE, &(struct rlimit){32, 32});
    while (fcntl(fd, F_DUPFD_CLOEXEC, 0) >= 0) {}
    return !syscall(SYS_close_range, fd, 31, 0) && is_free(fd);
}

static int a_port_is_free_after_its_last_descriptor(void) {
    int fd = new_udp(), copy = dup(fd);
    struct sockaddr_in address = name_of(fd);
    return succeeds(CHILD(executes(fd, "udp"))) && !close(fd) && bound(SOCK_DGRAM, address) < 0 && !close(copy) &&
           bound(SOCK_DGRAM, address) >= 0;
}

static int a_timer_wakes_a_process_that_slept_before_it_was_armed(void) {
    int fd = timerfd_create(CLOCK_MONOTONIC, 0);
    pid_t child = CHILD(expires(fd));
    return !usleep(1000) && arm(fd) && !close(fd) && succeeds(child);
}

static int duplicates_share_the_mask_of_signals(void) {
    int fd = watch(-1, SIGUSR2);
    return watch(dup(fd), SIGUSR1) >= 0 && is_signalfd(fd);
}

static int truncate_leaves_nothing_behind(void) {
    int fd = new_file();
    return !close(fd) && !truncate("file", 0) && is_free(fd);
}

static int works_after(int (*operation)(int)) {
    target = CHILD(pause());
    int works = succeeds(CHILD(operation(kind->make())));
    return kill(target, SIGKILL), succeeds(target), works;
}

static void waits_for_processes(void) {
#define ERROR(call) printf("%s: %d\n", #call, (call) < 0 ? errno : 0)
    enum { BY_PIDFD = 3 };
    siginfo_t info;
    pid_t child = CHILD(pause());
    int fd = pidfd_of(child, O_NONBLOCK), poller = epoll_create1(0);
    struct epoll_event event = {EPOLLIN | EPOLLET};
    ERROR(pidfd_of(0, 0)), ERROR(pidfd_of(child, 1)), ERROR(send_signal(poller, 0)), ERROR(send_signal(fd, 99));
    ERROR(waitid(BY_PIDFD, pidfd_of(getpid(), 0), NULL, WEXITED)), ERROR(waitid(BY_PIDFD, poller, &info, WEXITED));
    ERROR(waitid(BY_PIDFD, fd, &info, WEXITED)), ERROR(waitid(BY_PIDFD, fd, &info, WEXITED | WNOHANG));
    epoll_ctl(poller, EPOLL_CTL_ADD, fd, &event), send_signal(fd, SIGTERM);
    SAY(epoll_wait(poller, &event, 1, -1) == 1 && readable(pidfd_of(child, 0), 0) && fcntl(fd, F_GETFD) == FD_CLOEXEC);
    SAY(!waitid(BY_PIDFD, fd, &info, WEXITED) && info.si_pid == child && info.si_status == SIGTERM);
    ERROR(send_signal(fd, 0)), ERROR(pidfd_of(child, 0)), ERROR(waitid(BY_PIDFD, fd, &info, WEXITED));
    if (syscall(SYS_clone, CLONE_PIDFD | SIGCHLD, 0, &fd, 0, 0) == 0) _exit(7);
    SAY(readable(fd, -1) && !waitid(BY_PIDFD, fd, &info, WEXITED) && info.si_status == 7);
}

int main(int count, char **words) {
    setbuf(stdout, NULL);
    if (count == 3) {
        for (kind = KINDS; kind->name && strcmp(kind->name, words[1]); kind++) {}
        return !(kind->name ? kind->works : is_free)(atoi(words[2]));
    }
    for (kind = KINDS; kind->name; kind++) {
#define TRY(operation) printf("%s %s: %s\n", kind->name, #operation, works_after(operation) ? "works" : "BROKEN")
        TRY(by_dup), TRY(by_dup2), TRY(by_fcntl), TRY(by_fork), TRY(by_exec), TRY(after_exit), TRY(by_message);
        TRY(closed), TRY(closed_in_range), TRY(closed_by_exec), TRY(closed_in_range_at_the_limit);
    }
    SAY(a_port_is_free_after_its_last_descriptor());
    SAY(a_timer_wakes_a_process_that_slept_before_it_was_armed());
    SAY(duplicates_share_the_mask_of_signals());
    SAY(truncate_leaves_nothing_behind());
    waits_for_processes();
}
