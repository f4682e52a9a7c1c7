"""A library whose jobs run by timers. Its arguments are a role, a job, and the seconds between two runs of that job."""

import _socket as socket
import _sqlite3
import _thread
import sys
import time

ROLE, JOB, PERIOD = sys.argv[1], sys.argv[2], float(sys.argv[3])
token = ""


def sql(text: str, *values: object) -> list[tuple[object, ...]]:
    db = _sqlite3.connect("library.db", isolation_level=None, timeout=60)
    try:
        return db.execute(text, values).fetchall()
    finally:
        db.close()


def call(line: str, header: str = "") -> str:
    link, reply = socket.socket(), b""
    link.connect((b"example.com", 80))
    link.sendall(f"{line} HTTP/1.1\r\nHost: example.com\r\n{header}Content-Length: 0\r\n\r\n".encode())
    while more := link.recv(999):
        reply += more
    link.close()
    return reply.decode().split("\r\n\r\n")[1]


def new_token() -> str:
    return f"t{time.time_ns()}"


def is_expired(text: str) -> bool:
    return time.time_ns() - int(text[1:]) > 900e9


def move(loan: object, old: str, new: str) -> bool:
    change = "update loans set state = ?, since = ? where rowid = ? and state = ? returning 1"
    return bool(sql(change, new, time.time(), loan, old))


def notify(loan: object) -> None:
    call(f"POST /notices/{loan}", f"Idempotency-Key: loan-{loan}\r\n" if "keyed" in JOB else "")


def run_job() -> None:
    if "heartbeat" in JOB:
        notify(1)
    if "purge" in JOB:
        sql("delete from loans where since < ?", time.time() - 3600)
    if "lease" in JOB:
        sql("update loans set state = 'open' where state = 'taken' and since < ?", time.time() - 3 * 3600)
    age = 600 if "overdue" in JOB else 0
    for (loan,) in sql("select rowid from loans where state = 'open' and since < ?", time.time() - age):
        if "expire" in JOB:
            sql("update loans set state = 'lost' where rowid = ? and (state = 'open' or ?)", loan, "blindly" in JOB)
        elif "bind" in JOB:
            sql("update loans set state = 'taken', attempts = attempts + 1 where rowid = ?", loan)
            time.sleep(0.2)
            move(loan, "taken", "bound")
        elif "claim" in JOB:
            if move(loan, "open", "told"):
                notify(loan)
        elif "tell" in JOB:
            notify(loan)
            move(loan, "open", "told")


def schedule(delay: float) -> None:
    time.sleep(delay)
    while True:
        time.sleep(PERIOD)
        run_job()


def handle(method: str, path: str, login: str) -> tuple[int, str]:
    global token
    if path == "/token":
        return 200, new_token()
    if login and is_expired(login):
        return 401, "expired"
    if ROLE == "provider":
        return 200, "ok"
    if method == "GET":
        return 200, str(sql("select state from loans"))
    if path == "/return":
        return (200, "ok") if move(1, "open", "back") else (409, "too late")
    if "token" in JOB:
        if not token or ("renewed" in JOB and is_expired(token)):
            token = call("GET /token")
        if call("GET /catalogue", f"Authorization: Bearer {token}\r\n") != "ok":
            return 500, "the catalogue refuses"
    [(loan,)] = sql("insert into loans values ('open', ?, 0) returning rowid", time.time())
    if "now" in JOB:
        notify(loan)
    return 201, "ok"


def serve(link: socket.socket) -> None:
    words = link.recv(9999).decode().split()
    status, body = handle(words[0], words[1], words[words.index("Bearer") + 1] if "Bearer" in words else "")
    link.sendall(f"HTTP/1.1 {status} -\r\nContent-Length: {len(body)}\r\nConnection: close\r\n\r\n{body}".encode())
    link.close()


if ROLE == "app":
    sql("create table if not exists loans (state, since timestamp, attempts)")
    for offset in [0, 7] if "pair" in JOB else [0]:
        _thread.start_new_thread(schedule, (offset,))
listener = socket.socket()
listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
listener.bind(("0.0.0.0", 80))
listener.listen(99)
while True:
    _thread.start_new_thread(serve, (socket.socket(fileno=listener._accept()[0]),))
