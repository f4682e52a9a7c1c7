"""It waits for a child's end before it reads the child's output, which may be more than a pipe holds."""

import os

from serve import MISTAKE, serve, store


def add(number: int) -> None:
    reader, writer = os.pipe()
    if os.fork() == 0:
        os.write(writer, b"checked\n" * 300 * number)
        os._exit(0)
    os.close(writer)
    with open(reader, "rb") as output:
        if not MISTAKE:
            output.read()
        os.wait()
    store(number)


serve(add)
