"""Whether a call has its response already. In a log that was imported, calls have responses and no completions.

A response follows its call on the same key. Where calls wait in line, each reads on from where the one before it has stopped.
"""

from dataclasses import dataclass, field

from .client import Client
from .events import Event

# Keys on which calls wait in line. Beyond so many, a call reads all responses behind it again.
LINES_MAX = 16_384


@dataclass(slots=True)
class _Line:
    """What was read behind the latest call of a key."""

    call_id: str
    call_version: int
    read: int
    causes: set[str | None] = field(default_factory=set)


class Answered:
    """It holds for one connection, since the next may be to another log."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._lines: dict[tuple[str, str], _Line] = {}

    async def has(self, call: Event) -> bool:
        name = call.key, call.data["answer"]
        line = self._lines.pop(name, None)
        if not line or not line.call_version <= call.version <= line.read:
            line = _Line(call.id, call.version, read=call.version)
        has_more = True
        while has_more and call.id not in line.causes:
            has_more = await self._client.repeated(lambda: self._read_on(call, line))
        if line.call_id != call.id:
            line.causes.discard(line.call_id)
        line.call_id, line.call_version = call.id, call.version
        if line.read > call.version:
            self._lines[name] = line
        if len(self._lines) > LINES_MAX:
            del self._lines[next(iter(self._lines))]
        return call.id in line.causes

    async def _read_on(self, call: Event, line: _Line) -> bool:
        page = await self._client.page(call.key, line.read, [call.data["answer"]])
        for response in page.events:
            line.read = response.version
            if response.source == self._client.source:
                line.causes.add(response.causation)
        return page.has_more
