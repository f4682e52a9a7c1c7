"""Warns when a service with calls is given an event from before it first registered.

To the bus, a renamed service is a new one, so it would make all calls of its former name again.
"""

from .client import Client
from .errors import log
from .events import Event, Frame


class OldEvents:
    """Warns once in the life of an instance."""

    def __init__(self, client: Client) -> None:
        self._client, self._has_warned = client, False
        self._registration: Frame | None = None

    async def read_registration(self) -> None:
        """For each session, since the log may be another one."""
        what = {"key": f"$service/{self._client.source}", "after": 0, "types": ["$ServiceRegistered"]}
        page = await self._client.link.ask({"kind": "read", "what": {"key": what}})
        self._registration = next(iter(page.get("events", ())), None)

    def warn_if_old(self, event: Event) -> None:
        if self._has_warned or not self._registration or event.position >= self._registration["position"]:
            return
        self._has_warned = True
        seconds = max(0, self._registration["time"] - event.time) // 1_000_000
        age = f"{seconds} s" if seconds < 7200 else f"{seconds // 3600} h"
        log.warning(
            "%s may make calls for old events: it gets %s at position %d, from %s before it first registered; if it was renamed, "
            'they may take effect twice, so stop it, and see `dacapo why`; a new service passes old events over if its start is "now"',
            self._client.source,
            event.type,
            event.position,
            age,
        )
