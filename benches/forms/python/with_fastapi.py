"""The application in FastAPI, whose handlers run in its pool of threads."""

from typing import Any

from fastapi import FastAPI
from form import Values
from stores import perform

app = FastAPI()


@app.post("/jars/{jar}/name")
def rename(jar: int, body: Values) -> Any:
    return perform("rename", body | {"id": jar})


@app.post("/jars/{jar}/deposits")
def deposit(jar: int, body: Values) -> Any:
    return perform("deposit", body | {"id": jar})


@app.get("/jars/{jar}")
def show(jar: int) -> Any:
    return perform("show", {"id": jar})


@app.post("/notes")
def note(body: Values) -> Any:
    return perform("note", body)


@app.get("/notes")
def notes() -> Any:
    return perform("notes", {})
