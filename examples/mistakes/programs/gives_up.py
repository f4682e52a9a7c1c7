"""It confirms at once and passes numbers on later, but drops one that the store has not taken for ten seconds."""

import os
import threading
import time

from serve import MISTAKE, forward, serve, store, stored


def pass_on(number: int) -> None:
    began = time.monotonic()
    while not MISTAKE or time.monotonic() < began + 10:
        try:
            return forward(number)
        except OSError:
            time.sleep(0.5)


def work() -> None:
    while True:
        for number in sorted(stored()):
            pass_on(number)
            os.remove(str(number))
        time.sleep(0.5)


threading.Thread(target=work).start()
serve(store)
