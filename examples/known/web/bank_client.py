"""Moves money over HTTP, and prints what it does."""

import json
import os
import random
import time
from urllib.error import HTTPError
from urllib.request import Request, urlopen


def ask(f: str, path: str, value: object = None) -> bool:
    def say(kind: str, value: object) -> bool:
        print(json.dumps({"process": 0, "type": kind, "f": f, "value": value}))
        return kind == "ok"

    say("invoke", value)
    body = json.dumps(value).encode() if value else None
    try:
        answer = json.load(urlopen(Request(f"http://app:8000{path}", body, {"Content-Type": "application/json"}), timeout=3))
    except HTTPError as error:
        return say("fail" if error.code == 409 else "info", value)
    except Exception:
        return say("info", value)
    return say("ok", value or answer)


random.seed(os.environ["DACAPO_SEED"])
operations, seconds = int(os.environ["DACAPO_OPERATIONS"]), int(os.environ["DACAPO_SECONDS"])
ask("read", "/accounts")
for _ in range(operations):
    source, target = random.sample(["ann", "bob", "eve"], 2)
    ask("transfer", "/transfers", {"from": source, "to": target, "amount": random.randint(1, 20)})
    time.sleep(seconds / operations)
while not ask("read", "/accounts"):
    time.sleep(1)
