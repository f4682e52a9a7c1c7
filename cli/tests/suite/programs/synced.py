"""Changes files in many ways and waits for a power cut; its next life prints what is left."""

import fcntl
import mmap
import os
import socket
import time

WRITTEN = ["O_DSYNC", "O_SYNC", "RWF_DSYNC", "unsynced", "appended", "msync", "mapped and fsync"]
WRITTEN += ["mapped and renamed", "mapped and sync", "mapped after msync", "mapped and unsynced"]


def mapped(name):
    memory = mmap.mmap(os.open(name, os.O_RDWR), 3)
    memory[:] = b"new"
    return memory


def facts():
    entries = sorted(os.scandir(b"kinds"), key=lambda entry: entry.name)
    statuses = [(entry.name, entry.stat(follow_symlinks=False)) for entry in entries]
    return repr([(name, it.st_mode, it.st_nlink, it.st_ino, it.st_mtime_ns) for name, it in statuses])


def first_life():
    os.mkdir("kinds")
    for name in [*WRITTEN, b"kinds/\xff", b"kinds/\xfe"]:
        with open(name, "w") as file:
            file.write("old")
    os.link(b"kinds/\xff", "kinds/link")
    os.utime("kinds/link", (7, 7))
    os.mkfifo("kinds/pipe")
    os.symlink("pipe", "kinds/symbolic")
    socket.socket(socket.AF_UNIX).bind("kinds/socket")
    with open("facts", "w") as file:
        file.write(facts())
    os.rename("mapped and renamed", "before")
    renamed = mmap.mmap(os.open("before", os.O_RDWR), 3)
    renamed.flush()
    os.rename("before", "mapped and renamed")
    mapped("mapped and sync")
    os.sync()

    os.write(os.open("O_DSYNC", os.O_WRONLY | os.O_DSYNC), b"new")
    os.write(os.dup(os.open("O_SYNC", os.O_WRONLY | os.O_SYNC)), b"new")
    os.pwritev(os.open("RWF_DSYNC", os.O_WRONLY), [b"new"], 0, os.RWF_DSYNC)
    os.write(os.open("unsynced", os.O_WRONLY), b"new")
    appended = os.open("appended", os.O_WRONLY)
    fcntl.fcntl(os.dup(appended), fcntl.F_SETFL, os.O_APPEND)
    os.write(appended, b"new")
    os.fsync(appended)
    mapped("mapped and unsynced")
    mapped("msync").flush()
    mapped("mapped and fsync").close()
    os.fsync(os.open("mapped and fsync", os.O_RDONLY))
    renamed[:] = b"new"
    renamed.flush()
    memory = mapped("mapped after msync")
    memory.flush()
    memory[:] = b"bad"
    time.sleep(1000)


os.makedirs("/data", exist_ok=True)
os.chdir("/data")
if not os.path.exists("facts"):
    first_life()
for name in WRITTEN:
    with open(name, "rb") as file:
        print(name, file.read())
with open("facts") as file:
    print("names, kinds, links and times are the same:", file.read() == facts())
