"""Open deliveries: those of a key are handled in order, and each is answered, or dropped because it is void."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

from . import step_report
from .client import Client
from .errors import BusError, Lost, described, log
from .events import Event, Frame
from .ids import CALL_REQUESTED
from .inbox import Inbox
from .link import refusal


@dataclass(eq=False, slots=True)
class Delivery:
    event: Event
    token: Frame
    previous: int
    generation: int
    """That of the states when it came."""
    answers: Inbox[Frame] = field(default_factory=Inbox)
    is_completed: bool = False

    def frame(self, kind: str) -> Frame:
        return {"kind": kind, "position": self.event.position, "token": self.token}


class Pause(Exception):
    """Gives a delivery back to the bus for a time. That is no failure, and its place is free meanwhile."""

    def __init__(self, milliseconds: int, reason: str, *, is_untried: bool) -> None:
        self.milliseconds, self.reason, self.is_untried = milliseconds, reason, is_untried

    def to_frame(self) -> Frame:
        return {"reason": self.reason, "pause_ms": self.milliseconds, **({"untried": True} if self.is_untried else {})}


@dataclass(slots=True)
class _Lane:
    """The open deliveries of a key, in order, and the task that handles the first."""

    deliveries: list[Delivery]
    task: asyncio.Task[None]


class Lanes:
    """`handle` returns when a delivery is completed. It is cancelled when the delivery is dropped."""

    def __init__(self, client: Client, handle: Callable[[Delivery], Awaitable[None]]) -> None:
        self._client, self._handle = client, handle
        self._lanes: dict[str, _Lane] = {}
        self._open: dict[int, Delivery] = {}

    def take(self, delivery: Delivery) -> None:
        key, position = delivery.event.key, delivery.event.position
        # An event that comes again voids the deliveries that came after it before.
        queued = self._lanes[key].deliveries if key in self._lanes else None
        if queued and queued[-1].event.position >= position:
            self._drop(next(other for other in queued if other.event.position >= position))
        self._open[position] = delivery
        if lane := self._lanes.get(key):
            lane.deliveries.append(delivery)
        else:
            self._lanes[key] = _Lane([delivery], asyncio.create_task(self._work(key)))

    def hear(self, frame: Frame) -> None:
        """Takes what the bus says of a delivery, which may have been dropped."""
        delivery = self._open.get(frame["position"])
        if not delivery or frame.get("token", delivery.token) != delivery.token:
            if frame["kind"] == "error":
                log.warning("the bus refuses an answer to the delivery at %s: %s", frame["position"], refusal(frame))
        elif frame["kind"] != "fenced":
            delivery.is_completed |= frame["kind"] == "completed"
            delivery.answers.put(frame)
        # An `extend` that has crossed the completion is fenced, too. That says nothing of the deliveries behind it.
        elif not delivery.is_completed:
            self._drop(delivery)

    def attempt(self, event: Event) -> int:
        """How often the bus has delivered an event that is open."""
        return int(self._open[event.position].token["attempt"])

    def delivery_of(self, event: Event) -> Delivery | None:
        return self._open.get(event.position)

    def drop_all(self) -> None:
        for lane in list(self._lanes.values()):
            self._drop(lane.deliveries[0])

    async def drained(self) -> None:
        while self._lanes:
            await asyncio.wait([lane.task for lane in self._lanes.values()])

    def _drop(self, delivery: Delivery) -> None:
        """Forgets a delivery and those behind it."""
        lane = self._lanes[delivery.event.key]
        place = lane.deliveries.index(delivery)
        for void in lane.deliveries[place:]:
            del self._open[void.event.position]
            if wire := self._client.link.wire:
                wire.release(void.event.position, void.token)
        del lane.deliveries[place:]
        if place == 0:
            del self._lanes[delivery.event.key]
            lane.task.cancel()

    async def _work(self, key: str) -> None:
        lane = self._lanes[key]
        try:
            while lane.deliveries and await self._is_completed(lane.deliveries[0], lane.task):
                del self._open[lane.deliveries.pop(0).event.position]
        finally:
            if lane.deliveries:
                self._drop(lane.deliveries[0])
            elif self._lanes.get(key) is lane:
                del self._lanes[key]

    async def _is_completed(self, delivery: Delivery, task: asyncio.Task[None]) -> bool:
        try:
            await self._handle(delivery)
            return True
        except Pause as pause:
            self._client.link.send(delivery.frame("nack") | pause.to_frame())
            # A courier gets no delivery behind this one.
            if delivery.event.type.startswith(CALL_REQUESTED):
                return False
        except BaseException as error:
            if task.cancelling() or task.get_loop().is_closed():
                raise
            step_report.failed(self._client.source, "delivery", delivery.event, error)
            self._client.link.send(delivery.frame("nack") | {"reason": described(error)})
            if isinstance(error, SystemExit | KeyboardInterrupt):
                raise
            log.exception("%s cannot handle %s of %s", self._client.source, delivery.event.type, delivery.event.key)
        # Later deliveries of this key that are on their way are void too.
        with contextlib.suppress(Lost, BusError):
            await self._client.catch_up()
        return False
