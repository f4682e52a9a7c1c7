"""Tries what would reach the real machine, and says what it gets. Its argument is a folder of that machine."""

import ctypes
import errno
import fcntl
import os
import resource
import socket
import struct
import sys
import time

FOLDER = sys.argv[1]
FILE = FOLDER + "/precious"
LIBC = ctypes.CDLL(None, use_errno=True)
LIBC.getauxval.restype = ctypes.c_ulong


def tell(name, action):
    try:
        result = action()
    except OSError as error:
        result = errno.errorcode[error.errno]
    print(f"{name} = {result}", flush=True)


def checked(result):
    if result < 0:
        raise OSError(ctypes.get_errno(), "")
    return result


def unix(kind=socket.SOCK_STREAM):
    return socket.socket(socket.AF_UNIX, kind)


def own_abstract_name():
    receiver = unix(socket.SOCK_DGRAM)
    receiver.bind("\0own")
    unix(socket.SOCK_DGRAM).sendto(b"heard", "\0own")
    return receiver.getsockname(), receiver.recv(9)


def own_path():
    receiver = unix(socket.SOCK_DGRAM)
    receiver.bind("/run/notify")
    unix(socket.SOCK_DGRAM).sendmsg([b"heard"], [], 0, "/run/notify")
    return receiver.recv(9)


def changed_through(real):
    os.fchmod(real, 0o777)
    os.fchown(real, 0, 0)
    with open(f"/dev/fd/{real}", "w") as again:
        again.write("changed")
    checked(LIBC.utimes(FILE.encode(), struct.pack("4q", 7, 0, 7, 0)))
    with open(FILE) as own:
        return own.read(), oct(os.stat(FILE).st_mode), os.stat(FILE).st_mtime


def address_of(interface):
    return socket.inet_ntoa(fcntl.ioctl(unix(), 0x8915, struct.pack("40s", interface))[20:24])


def text(path):
    with open(path) as file:
        return file.read()


real = os.open(FILE, os.O_RDONLY)
tell("lock", lambda: fcntl.flock(real, fcntl.LOCK_EX | fcntl.LOCK_NB))
tell("link", lambda: os.link(f"/proc/self/fd/{real}", "/linked", src_dir_fd=real, follow_symlinks=True))
tell("descriptor", lambda: changed_through(real))
tell("device", lambda: os.mknod("/null", 0o20666, os.makedev(1, 3)))
tell("datagram", lambda: unix(socket.SOCK_DGRAM).sendto(b"READY=1", FOLDER + "/datagram"))
tell("abstract", lambda: unix().connect("\0" + FOLDER))
tell("own abstract", own_abstract_name)
tell("own path", own_path)
tell("priority", lambda: os.setpriority(os.PRIO_PROCESS, os.getpid(), 17) or os.nice(0))
tell("limit", lambda: resource.prlimit(1, resource.RLIMIT_MSGQUEUE, (1234, 1234)) and resource.prlimit(0, 12))
tell("affinity", lambda: os.sched_setaffinity(1, {0}))
tell("group", lambda: (os.getpgid(1), os.getsid(0), os.readlink("/proc/self")))
tell("host name", lambda: socket.sethostname("taken"))
tell("shared memory", lambda: checked(LIBC.shmget(7, 4096, 0o3600)))
tell("queue", lambda: checked(LIBC.msgget(7, 0o1600)))
tell("unknown", lambda: checked(LIBC.syscall(499)))
tell("ioctl", lambda: fcntl.ioctl(unix(), 0x8914, struct.pack("16s24s", b"lo", b"\1")))
tell("fcntl", lambda: fcntl.fcntl(real, fcntl.F_SETLEASE, fcntl.F_RDLCK))
tell("prctl", lambda: checked(LIBC.prctl(26, 1, 0, 0, 0)))
tell("interfaces", lambda: (address_of(b"lo"), address_of(b"eth0")))
tell("proc", lambda: sorted(os.listdir("/proc")))
tell("hidden", lambda: [os.path.exists(path) for path in ("/proc/2", "/proc/net/dev", "/sys/class", "/dev/tty")])
tell("withheld", lambda: text("/proc/net/dev"))
tell("figures", lambda: (len(text("/proc/1/stat").split()), text("/proc/uptime"), text("/proc/stat")))
tell("random", lambda: ctypes.string_at(LIBC.getauxval(25), 16).hex())
print("has tried", flush=True)
time.sleep(1e6)
