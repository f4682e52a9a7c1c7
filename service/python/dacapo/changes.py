"""What a read model in another database has to do, change by change."""

import contextlib
import json
from collections.abc import AsyncGenerator
from dataclasses import dataclass

from . import step_report
from .client import Client, Progress
from .errors import BusError, LogReplaced
from .events import Event, Mark

FORGOTTEN = "$Forgotten"
# What `restore --without-personal` forgets.
ALL_VALUES = "$copy/all"


@dataclass(frozen=True, slots=True)
class Appended:
    """The next event."""

    event: Event
    checkpoint: str


@dataclass(frozen=True, slots=True)
class Forgotten:
    """Delete the personal values of these persons, such as `customer-7`. Its id `7` may come too."""

    persons: list[str]
    checkpoint: str


@dataclass(frozen=True, slots=True)
class Replaced:
    """The log is another one, such as a restored backup. Delete all rows: the present log follows from its beginning."""

    checkpoint: str = ""


Change = Appended | Forgotten | Replaced


async def changes(
    client: Client, types: list[str], checkpoint: str | None, live: bool, progress: Progress | None = None
) -> AsyncGenerator[Change, None]:
    after = mark_in(checkpoint) if checkpoint else None
    obeyed: set[str] = set()
    while True:
        # The connection that has brought the first row. No restore happens while it lasts.
        first_wire = None
        try:
            async with contextlib.aclosing(client.follow(types and sorted({*types, FORGOTTEN}), after, live, progress)) as events:
                async for event in events:
                    if not after and not first_wire:
                        first_wire = client.link.wire
                    if event.type == FORGOTTEN and ALL_VALUES in event.data["forgotten"] and event.id not in obeyed:
                        obeyed.add(event.id)
                        if first_wire is not client.link.wire:
                            raise LogReplaced()
                    step_report.following(client.source, event)
                    checkpoint = checkpoint_of(event)
                    if event.type != FORGOTTEN:
                        yield Appended(event, checkpoint)
                    # The other names are of the bus's own copies.
                    elif persons := [name for name in event.data["forgotten"] if not name.startswith("$")]:
                        yield Forgotten(persons, checkpoint)
            return
        except LogReplaced:
            after = None
        except BusError:
            if client.link.was_closed:
                return
            raise
        yield Replaced()


def checkpoint_of(event: Event) -> str:
    return json.dumps(Mark.of(event), separators=(",", ":"))


def mark_in(checkpoint: str) -> Mark:
    with contextlib.suppress(ValueError, TypeError):
        match json.loads(checkpoint):
            case [int(position), int(version), int(time), str(key), str(id)] if version > 0:
                return Mark(position, version, time, key, id)
    raise ValueError(f"{checkpoint!r} is no checkpoint; store that of a change whole, as a text")
