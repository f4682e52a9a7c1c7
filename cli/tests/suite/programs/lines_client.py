"""Adds to the set of lines_store.py, and reads it in the end. It never flushes what it prints."""

import json
import os
import socket
import time

number, operations, seconds = (int(os.environ[f"DACAPO_{name}"]) for name in ["CLIENT", "OPERATIONS", "SECONDS"])


def do(f, value=None):
    print(json.dumps({"process": 0, "type": "invoke", "f": f, "value": value}))
    try:
        with socket.create_connection(("store", 7), timeout=1) as store:
            store.sendall(value.encode() if value else b"?")
            answer = store.makefile().read()
        kind = "ok" if answer.endswith(".") else "info"
    except OSError:
        kind, answer = "info", ""
    words = [word[:-1] for word in answer.split() if word.startswith("<") and word.endswith(">!")]
    print(json.dumps({"process": 0, "type": kind, "f": f, "value": value or words}))
    return kind == "ok"


for n in range(operations):
    do("add", f"<{number}.{n}>")
    time.sleep(seconds / operations)
while not os.environ.get("HASTY") and not do("read"):
    time.sleep(1)
