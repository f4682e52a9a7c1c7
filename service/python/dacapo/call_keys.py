"""The default `Idempotency-Key` of a call. It names the call, whatever else its step emits.
docs/FORMATS.md has the formula.

It is written into an attribute, so the data stays as the handler gave it. But it would confirm a guess at a personal value in the
path. So in a log with personal fields it is written into the request, and is forgotten with that.
"""

from collections import Counter
from dataclasses import replace

from . import lineages
from .events import Draft, Event
from .ids import CALL_REQUESTED, FACT, digest, mark_version, version_in

# The attribute that counts the earlier calls of the step that agree with this one.
PLACE = "dacapoplace"


def assigned(cause: Event | str, events: list[Draft], *, in_request: bool, keyed_fact: str | None = None) -> list[Draft]:
    """A step's events, with a key for each call that needs one. `cause` is the handled event, or the correlation of a request."""
    if not any(map(_needs_key, events)):
        return events
    places = Counter[tuple[str, ...]]()

    def with_key(event: Draft) -> Draft:
        call = event.data["call"]
        name = ("call", event.type, *_cause_and_subject(cause, event.key, keyed_fact), call["request"]["method"], call["request"]["path"])
        key, attributes = digest(*name, places[name]), {**(event.attributes or {}), PLACE: str(places[name])}
        places[name] += 1
        if not in_request:
            return replace(event, attributes=attributes | {FACT: key})
        request = call["request"] | {"idempotency_key": key}
        return replace(event, attributes=attributes, data=event.data | {"call": call | {"request": request}})

    return [with_key(event) if _needs_key(event) else event for event in events]


def _needs_key(event: Draft) -> bool:
    """Whether it is a call without a key of its own."""
    if event.type.startswith(CALL_REQUESTED):
        match event.data:
            case {"call": {"request": {"method": str(), "path": str(), **rest}}}:
                return not rest.get("idempotency_key")
    return False


def _cause_and_subject(cause: Event | str, key: str, keyed_fact: str | None) -> tuple[str, str]:
    if isinstance(cause, str):
        return cause, key
    if FACT not in cause.attributes:
        return lineages.of(cause) or cause.id, key
    return keyed_fact or cause.attributes[FACT], _in_any_version(key, cause)


def _in_any_version(key: str, public: Event) -> str:
    """A call's key, with marks for what differs between the versions of its cause. The keys of one step stay apart."""
    if key == public.key or version_in(public.key):
        key = key.replace(public.key, "\n")
    return mark_version(key, public.type)
