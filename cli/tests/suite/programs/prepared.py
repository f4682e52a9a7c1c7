"""A server of its own files, and steps that prepare them, as the first argument says."""

import os
import signal
import socket
import sys
import time


def append(path, text):
    with open(path, "a") as file:
        file.write(text)


def serve():
    """Answers with the file that the path names. A PUT first adds the name of the file to it."""
    signal.signal(signal.SIGINT, lambda *_: (append("/stopped", "INT"), os._exit(0)))
    signal.signal(signal.SIGTERM, lambda *_: (append("/stopped", "TERM"), os._exit(0)))
    listener = socket.create_server(("0.0.0.0", 8080))
    while True:
        with listener.accept()[0] as connection, connection.makefile("rb") as stream:
            method, path, _ = stream.readline().decode().split()
            while stream.readline().strip():
                pass
            if method == "PUT":
                append(path, path)
            if path == "/age":
                text = str(round((time.time() - float(open("/when").read())) / 3600))
            else:
                text = open(path).read() if os.path.exists(path) else "none"
            connection.sendall(f"HTTP/1.1 200 OK\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode())


def seed(source):
    append("/seeded", f"{open(source).read()} {os.environ['WORD']} {socket.gethostname()} {os.getcwd()};")
    append("/when", str(time.time()))
    append("/dev/shm/left", "in memory")
    os.remove("/given")
    os.remove(source)


def migrate():
    with socket.create_connection(("db", 8080)) as connection:
        connection.sendall(b"PUT /migrated HTTP/1.1\r\n\r\n")
        append("/heard", connection.makefile().read().split()[-1])


def fail():
    sys.exit("the schema is too new")


def abort():
    os.abort()


def wait():
    print("waiting for the lock", flush=True)
    time.sleep(1000)


globals()[sys.argv[1]](*sys.argv[2:])
