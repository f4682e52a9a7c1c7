"""Where jars are kept. Only the form's own driver is imported, since each simulated start pays for that."""

from typing import Any, Protocol

from form import FORM, Values


class Store(Protocol):
    """Each action takes the values of its request."""

    def rename(self, values: Values) -> None: ...
    def deposit(self, values: Values) -> None: ...
    def show(self, values: Values) -> Values: ...
    def note(self, values: Values) -> None: ...
    def notes(self, values: Values) -> list[str]: ...


def chosen() -> Store:
    if FORM["driver"].startswith("redis"):
        from .in_redis import Hashes, Strings

        return Hashes() if FORM["driver"] == "redis-hash" else Strings()
    if FORM["driver"] == "sqlalchemy":
        from .in_documents import Documents

        return Documents()
    from .in_rows import Rows

    return Rows()


STORE = chosen()


def perform(action: str, values: Values) -> Any:
    result = getattr(STORE, action)(values)
    return {"ok": True} if result is None else result
