"""Names that are derived, so that every instance finds the same, in whichever language it is written."""

import functools
import hashlib
import re
import struct
from collections import Counter
from dataclasses import replace

from .events import Draft

CALL_REQUESTED = "CallRequested."
# The attribute that all versions of a public event share. On a call it is the default idempotency key.
FACT = "dacapofact"
# Why the bus refuses a batch of which an id is in the log.
TAKEN = ("id_has_other_content", "batch_partly_known")

_MASK = (1 << 64) - 1
_MULTIPLIER = 0x9E37_79B9_7F4A_7C15


def digest(*parts: str | int, seeds: tuple[int, int] = (0x0DAC_A901, 0x0DAC_A902)) -> str:
    """32 hexadecimal digits: `digest_of` of `dacapo-core` with two seeds."""
    words: list[int] = []
    for part in parts:
        words += _words(part)
    return f"{_mixed(seeds[0], words):016x}{_mixed(seeds[1], words):016x}"


def step_name(service: str, cause: str) -> str:
    """How the ids of a step's events begin. An id has at most 256 bytes, and those of produced events grow along a chain."""
    name = f"{service}/{cause}"
    return name if len(name.encode()) <= 200 else hashlib.sha256(name.encode()).hexdigest()


def spare_name(service: str, kind: str, cause: str) -> str:
    """For the later of a decision and a handled event that have the same id. No `step_name` is like it."""
    return f"{service}-{digest(kind, service, cause)}"


def of_tick(service: str, correlation: str, events: list[Draft]) -> list[Draft]:
    """Names the events of a tick. After a restore each has its former id, even if other keys are due then."""
    places, named = Counter[tuple[str, str]](), []
    for event in events:
        id = f"{service}-{digest('tick', correlation, event.type, event.key, places[event.type, event.key])}"
        places[event.type, event.key] += 1
        named.append(replace(event, id=id, correlation=correlation))
    return named


def with_facts(service: str, parent: str, events: list[Draft]) -> list[Draft]:
    """Names the public events among what a handler has emitted. `parent` stands for the handled event."""
    places: dict[str, int] = {}
    for event in events:
        if len(stream := without_version(event.type)) < len(event.type) and not event.type.startswith(CALL_REQUESTED):
            place = places[event.type] = places.get(event.type, -1) + 1
            event.attributes = {FACT: digest("fact", 2, without_version(service), stream, parent, place)}
    return events


@functools.lru_cache(maxsize=1024)
def without_version(name: str) -> str:
    return ".".join(part for part in re.split("[-._/]", name) if not re.fullmatch("v[0-9]+", part))


def version_in(name: str) -> str | None:
    return next((part for part in re.split("[-._/]", name) if re.fullmatch("v[0-9]+", part)), None)


def mark_version(key: str, type: str) -> str:
    """A key with a tab in the place of the type's version."""
    version = version_in(type)
    return "".join("\t" if part == version else part for part in re.split("([-._/])", key))


def _words(part: str | int) -> list[int]:
    if isinstance(part, int):
        return [part]
    text = part.encode()
    *whole, rest = struct.unpack_from(f"<{len(text) // 8 + 1}Q", text + bytes(8))
    return [*whole, (rest ^ len(text) << 56) & _MASK, 0xFF]


def _mixed(seed: int, words: list[int]) -> int:
    state = seed ^ 0x243F_6A88_85A3_08D3
    for word in words:
        product = (state ^ word) * _MULTIPLIER
        high = product >> 64
        state = (product ^ (high << 23 | high >> 41) ^ word * _MULTIPLIER) & _MASK
    state = (state ^ state >> 32) * 0xD6E8_FEB8_6659_FD93 & _MASK
    return state ^ state >> 32
