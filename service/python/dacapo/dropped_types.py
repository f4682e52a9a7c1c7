"""Warns when a service with states no longer takes a type that another of its releases took.

A state is folded only from the types of today's code. So after a type is renamed, its stored events count for nothing.
The bus lists all types that a service has taken whenever one is added or given up. It does not know which of them were folded.
"""

import contextlib
from collections.abc import Collection

from .client import Client
from .errors import Refused, log


async def warn_of_dropped_types(client: Client, known: Collection[str]) -> None:
    """`known` are the types that the service takes, or has retired."""
    what = {"key": f"$service/{client.source}", "after": 0, "types": ["$TypesChanged"]}
    listed: set[str] = set()
    # A token may not allow the read.
    with contextlib.suppress(Refused):
        for change in (await client.link.ask({"kind": "read", "what": {"key": what}})).get("events", ()):
            listed.update(change["data"].get("types", ()), change["data"].get("given_up", ()))
    for type in sorted(listed.difference(known)):
        log.warning(
            "%s does not take %s, which another of its releases took, so no state has those events; "
            "if the type was renamed, fold the old name too, and else name it in `retired`",
            client.source,
            type,
        )
