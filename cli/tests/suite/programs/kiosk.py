"""A kiosk whose routes mislead a careless replay. Only its likes and its uploads lose updates."""

import contextlib
import os
import socket
import threading
import time

counts: dict[str, int] = {"likes": 0}
cache: dict[str, int] = {}
visits: list[float] = []


def count(name: str) -> None:
    seen = counts[name]
    time.sleep(0.05)
    counts[name] = seen + 1


def write(path: str, text: str) -> None:
    with open(path, "w") as file:
        file.write(text)


def is_held() -> bool:
    with open("/hold") as file:
        return file.read() == "held"


def handle(path: list[str]) -> tuple[int, object]:
    match path:
        case ["like"]:
            count("likes")
        case ["likes"]:
            return 200, {"likes": cache.setdefault("likes", counts["likes"])}
        case ["uploads"]:
            counts[name := os.urandom(8).hex()] = 0
            return 201, {"id": name}
        case ["uploads", name, signature]:
            if signature != name.upper():
                return 403, {}
            count(name)
        case ["parts"]:
            return 200, {"parts": sum(counts.values()) - counts["likes"]}
        case ["visit"]:
            visits.append(time.time())
            return 201, {"id": len(visits)}
        case ["rooms", "1"]:
            return 200, {"visits": len(visits), "span": visits and round(visits[-1] - visits[0])}
        case ["export"]:
            threading.Timer(5.7, write, ["/export", "done"]).start()
        case ["hold"]:
            write("/hold", "held")
            threading.Timer(30, write, ["/hold", "free"]).start()
        case ["buy"] if not is_held():
            return 410, {}
    return 200, {}


def serve(link: socket.socket) -> None:
    with link:
        status, body = handle(link.recv(9999).decode().split()[1].split("/")[1:])
        text = str(body).replace("'", '"')
        link.sendall(f"HTTP/1.0 {status} -\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode())


with contextlib.suppress(OSError):
    write("/var/lib/kiosk/optional", "")
listener = socket.create_server(("", 80))
while True:
    threading.Thread(target=serve, args=[listener.accept()[0]]).start()
