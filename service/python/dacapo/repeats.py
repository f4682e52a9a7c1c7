"""What a call of `decide` gets if the log already has a decision under its id."""

from collections.abc import Callable
from typing import Any

from .errors import Declined, Refused
from .events import Event
from .kept_responses import Header, HttpRefusal, KeptResponse
from .recorded import Record

# The route of a decision whose request is not on record.
UNRECORDED = "decision"
# The attribute of an answer whose contents have expired.
ABSENCE = "dacapoannex"

_OTHER_REQUEST = "this idempotency key was used with another request; use a new one for each different request"
_CHECK_FIRST = "if the earlier request was yours, it may have taken effect, so check its outcome before you send it again"


class Expired(Declined):
    """The first request under this id has expired. `data` has its `first_status`, and whether it `took_effect`."""

    def __init__(self, first_status: int, took_effect: bool) -> None:
        effect = "took effect" if took_effect else "had no effect"
        message = f"this idempotency key belongs to a request that has expired; that got {first_status} and {effect}, and this one has none"
        super().__init__(f"{message}; use a new key for a new request", {"first_status": first_status, "took_effect": took_effect}, status=409)


def check(id: str, record: Record | None, answer: Event | None, *, took_effect: bool) -> None:
    """Raises unless the call with this record is a repeat of the decision with this answer."""
    route = answer.data.get("request", {}).get("route", UNRECORDED) if answer else UNRECORDED
    if not record:
        if route != UNRECORDED:
            why = f"its id {id!r} collides with the idempotency key of a request to {route}"
            raise Refused("id_collision", f"this decision was not made: {why}; give it an id that clients cannot guess, or name their callers")
        return
    if not answer or route == UNRECORDED:
        raise Declined(f"this idempotency key was used with another request or decision, so this one has no effect; {_CHECK_FIRST}", status=422)
    if is_erased(answer):
        # Without its digests, the first request cannot be told from that of another user, or with another secret.
        if ABSENCE in answer.attributes or "secret_hash" in answer.data or "user_hash" in answer.data:
            raise Expired(int(answer.data["status"]), took_effect)
        if any(answer.data["request"][name] != record.content.fields[name] for name in ("method", "route")):
            raise Declined(_OTHER_REQUEST, status=422)
    elif not record.has_user_of(answer.data, answer.key):
        raise Declined(f"this Idempotency-Key was used with other credentials, so this request has no effect; {_CHECK_FIRST}", status=422)
    elif not record.has_content_of(answer.data, answer.key):
        raise Declined(_OTHER_REQUEST, status=422)


def is_erased(answer: Event) -> bool:
    """Whether its contents have expired, or were forgotten with a person."""
    return "forgotten" in answer.attributes or ABSENCE in answer.attributes


def refusal_in(answer: Event, read: Callable[[str], Any], *, has_events: bool) -> Declined | None:
    """What the first decision has raised. A route may also have returned a status of 400 or more."""
    status, body, was_raised = int(answer.data["status"]), answer.data["body"], "raised" in answer.data
    if status < 400 or has_events or "body_encoding" in answer.data or ("headers" in answer.data and not was_raised):
        return None
    said = {"error": body} if is_erased(answer) else read(body)
    # A bus that cannot erase `headers` gets none, and then only the body shows that it was returned.
    if not isinstance(said, dict) or "error" not in said or not said.keys() <= {"error", "data"}:
        return None
    message, data = said["error"], said.get("data")
    refusal = HttpRefusal(message, data, status=status, headers=_headers_in(answer)) if was_raised else Declined(message, data, status=status)
    refusal.is_repeat = True
    return refusal


def response_in(answer: Event) -> KeptResponse:
    status = int(answer.data["status"])
    if is_erased(answer):
        return KeptResponse.of_value(status, {"forgotten": True})
    return KeptResponse(status, answer.data["body"], answer.data.get("body_encoding"), _headers_in(answer))


def _headers_in(answer: Event) -> tuple[Header, ...]:
    return () if is_erased(answer) else tuple((name, value) for name, value in answer.data.get("headers", ()))
