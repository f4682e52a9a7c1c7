"""A club's web application. Each route but the first few has one mistake, which CAREFUL=1 corrects."""

import contextlib
import gzip
import json
import os
import socket
import threading
import time

CAREFUL = bool(os.environ.get("CAREFUL"))
lock = threading.Lock() if CAREFUL else contextlib.nullcontext()
online, holds = [], []
FORGETFUL = bool(os.environ.get("FORGETFUL"))
life = os.urandom(4).hex() if FORGETFUL else ""


def load():
    with open("/club") as file:
        return json.load(file)


def save(**changes):
    state, name = load() | changes, f"/club.{os.urandom(4).hex()}"
    with open(name, "w") as file:
        json.dump(state, file)
    os.rename(name, "/club")


def handle(route, head, body):
    state = load()
    if route == "GET /login":
        return 200, f'<form><input type="hidden" name="csrf" value="{state["csrf"]}"></form>', ""
    if route == "POST /login" and state["csrf"].encode().replace(b"+", b"%2B") in body:
        print("logs in with", body.split(b"=")[-1].decode(), flush=True)
        return 303, "", f"Set-Cookie: sid={state['sid']}{life}\r\nLocation: /club\r\n"
    if state["sid"] + life not in head:
        return 403, {"error": "log in first"}, ""
    if route in ("GET /club", "POST /report"):
        held = sum(at > time.time() - 60 for at in holds)
        return 200, state["shown"] | {"now": time.time(), "online": len(online), "held": held}, ""
    shown = state["shown"]
    if route == "POST /votes":
        shown["votes"] += 1
    elif route == "POST /seats":
        shown["free"] -= 1
        if not CAREFUL:
            save(shown=shown)
        shown["seats"].append({"id": os.urandom(8).hex()})
    elif route == "PUT /logo" and body.count(b"\xff\x00") == 3:
        shown["logo"] = len(body)
        if not CAREFUL:
            threading.Timer(3 if FORGETFUL else 0.2, save, kwargs={"shown": shown}).start()
            return 201, {}, ""
    elif route == "POST /chair":
        if shown["chair"]:
            return 409, {}, ""
        shown["chair"] = "ann"
    elif route == "POST /reports":
        if state["busy"]:
            return 423, {}, ""
        save(busy=not CAREFUL)
        shown["reported"] = True
    elif route == "POST /holds":
        if holds:
            return 409, {}, ""
        time.sleep(0.01)
        holds.append(time.time())
    elif route == "POST /online":
        online.append(1)
    elif route != "POST /pings" and not any(route == f"POST /seats/{seat['id']}" for seat in shown["seats"]):
        return 404, {}, ""
    save(shown=shown, busy=False)
    return 201, (shown["seats"] or [{}])[-1], ""


def serve(link):
    with link, link.makefile("rb") as stream:
        while stream.peek(1)[:1].isalpha():
            head = b"".join(iter(stream.readline, b"\r\n")).decode()
            length = head.lower().partition("content-length:")[2].split()[:1] or [0]
            body = stream.read(int(length[0]))
            with lock:
                status, answer, more = handle(head.split(" HTTP")[0], head, body)
            data = (answer if isinstance(answer, str) else json.dumps(answer)).encode()
            if "gzip" in head:
                data, more = gzip.compress(data), more + "Content-Encoding: gzip\r\n"
            chunks = b"".join(b"%x\r\n%s\r\n" % (len(part), part) for part in (data[:9], data[9:]) if part)
            link.sendall(f"HTTP/1.1 {status} -\r\n{more}Transfer-Encoding: chunked\r\n\r\n".encode() + chunks + b"0\r\n\r\n")


if not os.path.exists("/club"):
    with open("/club", "w") as first:
        secrets = {"csrf": "+" + os.urandom(8).hex(), "sid": os.urandom(8).hex()}
        json.dump(secrets | {"busy": False, "shown": {"votes": 0, "free": 9, "seats": [], "chair": None}}, first)
    os.sync()
listener = socket.create_server(("", 80))
while True:
    threading.Thread(target=serve, args=[listener.accept()[0]]).start()
