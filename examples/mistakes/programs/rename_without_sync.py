"""It renames a new file over the old one before the new one is on the disk."""

import os

from serve import MISTAKE, load, serve, sync


def add(number: int) -> None:
    with open("new", "w") as file:
        file.write(" ".join(map(str, load("numbers") | {number})))
    if not MISTAKE:
        sync("new")
    os.rename("new", "numbers")
    sync(".")


serve(add, lambda: load("numbers"))
