"""The workers of one server, whose services all have the same instance name, since they import one application or are forked from it.

They number themselves on their machine. So they do not shut each other out, while the bus still notices a second server of that name.
"""

import atexit
import errno
import functools
import hashlib
import os
import socket
import sys

INSTANCE_BYTES_MAX = 64
# A bus takes fewer instances of one service.
WORKERS_MAX = 1024


def server_pid() -> int | None:
    """The process that has started this one as one of its workers. uvicorn, Hypercorn and Granian do so through `multiprocessing`."""
    multiprocessing = sys.modules.get("multiprocessing")
    if multiprocessing and (parent := multiprocessing.parent_process()):
        return int(parent.pid)
    return os.getppid() if "gunicorn.arbiter" in sys.modules or "uwsgi" in sys.modules else None


def claim_name(server: int, service: str, instance: str) -> str | None:
    """The first name that no other worker of the server has: `instance`, then `instance-worker-2`, and so on.

    A worker that replaces a dead one gets its name. The result is `None` where workers cannot agree, as on other systems than Linux.
    """
    number = _claim_number(os.getpid(), server, service, instance) if sys.platform == "linux" else None
    if number is None:
        return None
    suffix = f"-worker-{number}" if number > 1 else ""
    return instance.encode()[: INSTANCE_BYTES_MAX - len(suffix)].decode(errors="ignore") + suffix if suffix else instance


@functools.cache
def _claim_number(_worker: int, server: int, service: str, instance: str) -> int | None:
    """An abstract socket is a lock that needs no file, and that ends with its process. Nothing can connect to one that does not listen."""
    group = hashlib.sha256(ascii([server, service, instance]).encode()).hexdigest()[:32]
    try:
        claim = socket.socket(socket.AF_UNIX)
    except OSError:
        return None
    atexit.register(claim.close)
    for number in range(1, WORKERS_MAX + 1):
        try:
            claim.bind(f"\0dacapo-{group}-{number}")
            return number
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                break
    return None
