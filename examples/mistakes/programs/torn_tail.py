"""It expects every record of its log to be whole, also the last one after a power cut."""

import os
import zlib

from serve import MISTAKE, serve, sync

RECORD = 2000

log = os.open("log", os.O_RDWR | os.O_CREAT | os.O_APPEND)
sync(".")
numbers: set[int] = set()


def record(number: int) -> bytes:
    text = str(number).encode().ljust(RECORD - 4)
    return text + zlib.crc32(text).to_bytes(4, "big")


def add(number: int) -> None:
    os.write(log, record(number))
    os.fsync(log)
    numbers.add(number)


end = 0
while found := os.pread(log, RECORD, end):
    if found[-4:] != zlib.crc32(found[:-4]).to_bytes(4, "big") or len(found) < RECORD:
        if MISTAKE:
            raise ValueError(f"the log is damaged at byte {end}")
        os.ftruncate(log, end)
        os.fsync(log)
        break
    numbers.add(int(found[:-4]))
    end += RECORD
serve(add, lambda: numbers)
