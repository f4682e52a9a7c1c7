"""Kills a restore of a backup until it leaves the mark of an unfinished restore, with its former store's name. `make` runs it."""

import shutil
import subprocess
import sys
from pathlib import Path

backup, folder = sys.argv[1], Path(sys.argv[2])
mark = folder / "bus.db.unfinished-restore"


def is_marked() -> bool:
    try:
        return "before-restore" in mark.read_text()
    except FileNotFoundError:
        return False


while not is_marked():
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    shutil.copy(backup, folder / "bus.db")
    with subprocess.Popen(["dacapo", "restore", backup, "--db", folder / "bus.db"], stdout=subprocess.DEVNULL) as restore:
        while restore.poll() is None and not is_marked():
            pass
        restore.kill()
