"""Tells how many events a service has passed over because it starts "now". Without that, they would be lost in silence.

Only the session that has registered the service counts them, so a restart says nothing. The log ends with the registration when that
session is welcomed.
"""

import contextlib

from .client import Client
from .errors import Refused, log
from .link import Busy, answer

# Counting reads the events, so it stops at so many.
COUNTED_MAX = 10_000


async def tell_of_passed_over(client: Client, types: list[str], welcomed_at: int) -> None:
    what = {"key": f"$service/{client.source}", "after": 0, "types": ["$ServiceRegistered"]}
    # A token may not allow the reads, and no work waits for a bus that has no room for them.
    with contextlib.suppress(Refused, Busy):
        registrations = (await client.link.ask({"kind": "read", "what": {"key": what}})).get("events")
        # A stream without types would have all events.
        if not types or not registrations or registrations[0]["position"] != welcomed_at:
            return
        count, has_more = await _count(client, types, welcomed_at)
        if count:
            log.warning(
                '%s starts "now", so it has passed over %s%d of the log\'s events; its states have them, its handlers do not. '
                "`dacapo types %s --from-beginning TYPE` runs those, and makes their calls",
                client.source,
                "at least " if has_more else "",
                count,
                client.source,
            )


async def _count(client: Client, types: list[str], before: int) -> tuple[int, bool]:
    """How many events of these types were found, and whether there may be more."""
    number, pages = client.link.request({"kind": "rebuild", "after": 0, "types": types, "follow": False, "credit": 1})
    count = 0
    try:
        while True:
            page = await answer(pages)
            count += sum(event["position"] < before for event in page.get("events", ()))
            has_more = bool(page.get("more")) and page["position"] < before
            goes_on = has_more and count < COUNTED_MAX
            if page.get("more"):
                # A credit of 0 ends the stream.
                client.link.send({"kind": "credit", "request": number, "credit": int(goes_on)})
            if not goes_on:
                return count, has_more
    finally:
        client.link.forget(number)
