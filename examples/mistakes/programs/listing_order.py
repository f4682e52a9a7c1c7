"""It takes the last name in a directory for the highest."""

import os

from serve import MISTAKE, load, save, serve


def newest() -> str:
    names = [name for name in os.listdir() if name.isdigit()] or ["0000"]
    return names[-1] if MISTAKE else max(names)


serve(lambda number: save(f"{int(newest()) + 1:04}", load(newest()) | {number}), lambda: load(newest()))
