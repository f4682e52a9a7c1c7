"""The data file and its backup are written back to back and not synced, so a hard crash can ruin both."""

import json
import os
import threading
from pathlib import Path

from serving import FIXED, Request, Response, reply, route, serve

FOLDER = Path(os.environ["DATA"])
MAIN, BACKUP = FOLDER / "characters.json", FOLDER / "characters.json.bak"
lock = threading.Lock()


def sync_folder() -> None:
    folder = os.open(FOLDER, os.O_RDONLY)
    try:
        os.fsync(folder)
    finally:
        os.close(folder)


def replace(path: Path, text: str) -> None:
    draft = Path(f"{path}.tmp")
    with draft.open("w") as file:
        file.write(text)
        if FIXED:
            file.flush()
            os.fsync(file.fileno())
    draft.replace(path)
    if FIXED:
        sync_folder()


def load() -> dict[str, str]:
    try:
        return dict(json.loads(MAIN.read_text()))
    except (FileNotFoundError, ValueError):
        return dict(json.loads(BACKUP.read_text())) if BACKUP.exists() else {}


@route("PUT /characters/*")
def save(request: Request, name: str) -> Response:
    persona = request.json()["persona"]
    with lock:
        characters = load()
        if FIXED:
            replace(BACKUP, json.dumps(characters))
        else:
            BACKUP.write_text(json.dumps(characters))
        replace(MAIN, json.dumps(characters | {name: persona}))
    return reply({"name": name, "persona": persona})


@route("GET /characters")
def index(_: Request) -> Response:
    with lock:
        return reply([{"name": name, "persona": persona} for name, persona in sorted(load().items())])


if FIXED:
    sync_folder()
load()
serve()
