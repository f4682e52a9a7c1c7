"""An instance of a service: its handlers get the events of each key in order, and decide on states."""

import asyncio
import contextlib
import hashlib
import inspect
import os
import secrets
import signal
import socket
import ssl
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace
from typing import Any, Generic, Literal

from .bus import Bus, guard_frames
from .errors import BusError, Inconsistent, Refused
from .events import Event, Frame, NewEvent, Receipt, new_id
from .link import Lost, log
from .states import KEYS_MAX, Known, S, States


class Step(Generic[S]):
    """One decision. Its events enter the log together, and only if no key that it has read has changed; else it is made again."""

    def __init__(self, name: str, known: Callable[[str], Awaitable[Known[S]]]) -> None:
        # An id has at most 256 bytes, and those of produced events grow along a chain.
        self._name = name if len(name.encode()) <= 200 else hashlib.sha256(name.encode()).hexdigest()
        self._known = known
        self._read: dict[str, int] = {}
        self._events: list[NewEvent] = []

    async def state(self, key: str) -> S:
        """The state of a key, without what this step emits. Do not change it."""
        known = await self._known(key)
        self._read.setdefault(key, known.version)
        return known.state

    def emit(self, type: str, key: str, data: Any = None) -> None:
        """Adds an event to what this step produces."""
        self._events.append(NewEvent(type, key, data, id=f"{self._name}/{len(self._events)}"))

    def _demands(self) -> tuple[list[NewEvent], dict[str, int]]:
        """Its events with their expectations, and its guards."""
        guards = dict(self._read)
        return [replace(event, expectation=guards.pop(event.key, None)) for event in self._events], guards


Handler = Callable[[Event, Step[S]], Awaitable[None] | None]


@dataclass(eq=False, slots=True)
class _Delivery:
    event: Event
    token: Frame
    previous: int
    answers: asyncio.Queue[Frame] = field(default_factory=asyncio.Queue)

    def frame(self, kind: str) -> Frame:
        return {"kind": kind, "position": self.event.position, "token": self.token}


@dataclass(slots=True)
class _Lane:
    """The open deliveries of a key, in order, and the task that handles the first."""

    deliveries: list[_Delivery]
    task: asyncio.Task[None]


class Service(Bus, Generic[S]):
    """A service with states of type `S`, each of which begins as `initial()`. It can do all that a `Bus` does.

    Call `run`, or use `async with` beside a web framework. `credit` is how many events it handles at once, and a handler that
    takes more than `handling_max` seconds has failed. With `rebuild` it folds the whole log before it takes deliveries;
    otherwise it reads each key when it needs it. `start` says where a service begins that the bus does not know yet.
    """

    def __init__(
        self,
        name: str,
        initial: Callable[[], S],
        address: str | None = None,
        *,
        instance: str | None = None,
        start: Literal["beginning", "now"] = "beginning",
        rebuild: bool = False,
        credit: int = 64,
        handling_max: float = 300,
        token: str | None = None,
        tls: ssl.SSLContext | None = None,
        timeout: float = 30,
    ) -> None:
        super().__init__(address, source=name, token=token, tls=tls, timeout=timeout)
        instance = instance or f"{socket.gethostname()[:48]}-{os.getpid()}"
        self._hello = {"kind": "hello", "service": name, "instance": instance, "incarnation": secrets.randbits(53), "start": start}
        self._rebuilds, self._credit, self._handling_max = rebuild, credit, handling_max
        self._states = States(initial)
        self._handlers: dict[str, Handler[S]] = {}
        self._lanes: dict[str, _Lane] = {}
        self._open: dict[int, _Delivery] = {}
        self._welcomes: asyncio.Queue[Frame] = asyncio.Queue()
        self._extending: asyncio.Task[None] | None = None
        self._takes_deliveries = False

    def fold(self, *types: str) -> Callable[[Callable[[S, Event], S]], Callable[[S, Event], S]]:
        """Decorates a function that returns the state after an event of these types. It must depend on nothing else."""

        def register(fold: Callable[[S, Event], S]) -> Callable[[S, Event], S]:
            self._states.folds |= dict.fromkeys(types, fold)
            return fold

        return register

    def on(self, *types: str) -> Callable[[Handler[S]], Handler[S]]:
        """Decorates the handler of these types. It may run more than once for an event; what it emits takes effect once."""

        def register(handler: Handler[S]) -> Handler[S]:
            self._handlers |= dict.fromkeys(types, handler)
            return handler

        return register

    async def start(self) -> None:
        """Connects, however long that takes, and begins to take deliveries."""
        await super().start()
        try:
            await self._link.usable()
            if self._rebuilds and self._states.folds:
                await self._rebuild()
            await self._link.usable()
        except BaseException:
            await super().stop()
            raise
        self._takes_deliveries = True
        self._link.send({"kind": "ready"})

    async def stop(self) -> None:
        """Takes no more deliveries, finishes those that it has within `timeout`, and hands its keys to other instances."""
        with contextlib.suppress(Lost, BusError, TimeoutError):
            async with asyncio.timeout(self._timeout):
                self._takes_deliveries = False
                self._link.send({"kind": "credit", "credit": 0})
                await self._catch_up()
                while self._lanes:
                    await asyncio.wait([lane.task for lane in self._lanes.values()])
                self._link.send({"kind": "bye"})
                self._link.is_leaving = True
                await self._catch_up()
        await super().stop()

    async def run(self) -> None:
        """Runs until SIGTERM or SIGINT, and then stops. Raises `Refused` if the bus will not have this service."""
        loop, task, signals = asyncio.get_running_loop(), asyncio.create_task(self._serve()), (signal.SIGTERM, signal.SIGINT)
        for number in signals:
            loop.add_signal_handler(number, task.cancel)
        try:
            await asyncio.wait([task])
        finally:
            task.cancel()
            for number in signals:
                loop.remove_signal_handler(number)
            await self.stop()
        if not task.cancelled():
            task.result()

    async def _serve(self) -> None:
        await self.start()
        await asyncio.wait([self._running] if self._running else [])
        await self._link.usable()

    async def state(self, key: str) -> S:
        """The state of a key as it is now. Do not change it."""
        return (await self._current(key)).state

    async def decide(self, decision: Callable[[Step[S]], Awaitable[None]], *, id: str | None = None) -> list[Receipt]:
        """Makes a step that no event has caused, such as one for a request. What `decision` raises is passed on.

        With the same `id`, such as an idempotency key, it emits once; a repetition gets the receipts of the first time.
        """
        async with self._in_time():
            while True:
                step = Step(f"{self._source}/{id or new_id()}", self._current)
                if id and (earlier := await self._earlier(step._name)):
                    return earlier
                await decision(step)
                events, guards = step._demands()
                try:
                    return await self.publish(*events, guards=guards) if events else []
                except Inconsistent:
                    pass
                except Refused as refused:
                    # Another instance was quicker with the same id.
                    if not id or refused.reason not in ("id_has_other_content", "batch_partly_known"):
                        raise

    async def _earlier(self, name: str) -> list[Receipt]:
        receipts: list[Receipt] = []
        while found := [event async for event in self.query(id=f"{name}/{len(receipts)}")]:
            receipts.append(Receipt(found[0].position, found[0].version, is_duplicate=True))
        return receipts

    async def _current(self, key: str) -> Known[S]:
        if not self._states.folds:
            raise BusError("this service has no states; give it a `fold`")
        async with self._in_time():
            while True:
                await self._link.usable()
                with contextlib.suppress(Lost):
                    known = self._states.get(key)
                    history = await self._read(key, known.version, list(self._states.folds))
                    return self._states.advance(key, known, history.events, history.version)

    async def _cached(self, key: str) -> Known[S]:
        """It may be stale; the bus then answers the completion with a conflict."""
        return self._states.known.get(key) or await self._current(key)

    async def _rebuild(self) -> None:
        rebuilt = States(self._states.initial)
        rebuilt.folds = self._states.folds
        async for event in self.follow(types=rebuilt.folds, live=False):
            if event.key in rebuilt.known or len(rebuilt.known) < KEYS_MAX:
                rebuilt.advance(event.key, rebuilt.get(event.key), [event], event.version)
        self._states = rebuilt

    async def _catch_up(self) -> None:
        """Waits until all has arrived that the bus sent before it read the last frame. A ping could overtake that."""
        await self._link.ask({"kind": "read", "what": {"key": {"key": self._source, "after": 1 << 62}}})

    async def _greet(self) -> None:
        self._welcomes = asyncio.Queue()
        self._link.send(self._hello | {"types": sorted({*self._handlers, *self._states.folds}), "credit": self._credit, "early": True})
        welcome = await self._welcomes.get()
        self._link.silence_max = welcome["heartbeat_deadline_ms"] / 1000
        await super()._greet()
        self._extending = asyncio.create_task(self._extend(welcome["delivery_deadline_ms"] / 3000))
        if self._takes_deliveries:
            self._link.send({"kind": "ready"})

    async def _extend(self, every: float) -> None:
        while True:
            await asyncio.sleep(every)
            for delivery in self._open.values():
                self._link.send(delivery.frame("extend"))

    def _lose(self) -> None:
        super()._lose()
        # The log may come back shorter, and a version alone does not show that.
        self._states.known.clear()
        for lane in list(self._lanes.values()):
            self._drop(lane.deliveries[0])
        if self._extending:
            self._extending.cancel()

    def _hear(self, frame: Frame) -> None:
        if frame["kind"] == "welcome":
            self._welcomes.put_nowait(frame)
        elif frame["kind"] == "deliver":
            self._take(_Delivery(self._seen({"events": [frame["event"]]})[0], frame["token"], frame["previous"]))
        elif (delivery := self._open.get(frame.get("position", 0))) and frame.get("token", delivery.token) == delivery.token:
            if frame["kind"] == "fenced":
                self._drop(delivery)
            else:
                delivery.answers.put_nowait(frame)
        else:
            super()._hear(frame)

    def _take(self, delivery: _Delivery) -> None:
        key, position = delivery.event.key, delivery.event.position
        # An event that comes again voids the deliveries that came after it before.
        queued = self._lanes[key].deliveries if key in self._lanes else []
        if void := next((other for other in queued if other.event.position >= position), None):
            self._drop(void)
        self._open[position] = delivery
        if lane := self._lanes.get(key):
            lane.deliveries.append(delivery)
        else:
            self._lanes[key] = _Lane([delivery], asyncio.create_task(self._work(key)))

    def _drop(self, delivery: _Delivery) -> None:
        """Forgets a delivery and those behind it, and cancels its handler."""
        lane = self._lanes[delivery.event.key]
        place = lane.deliveries.index(delivery)
        for void in lane.deliveries[place:]:
            del self._open[void.event.position]
        del lane.deliveries[place:]
        if place == 0:
            del self._lanes[delivery.event.key]
            lane.task.cancel()

    async def _work(self, key: str) -> None:
        lane = self._lanes[key]
        while lane.deliveries:
            delivery = lane.deliveries[0]
            try:
                await self._handle(delivery)
            except Exception as error:
                log.exception("%s cannot handle %s of %s", self._source, delivery.event.type, key)
                self._states.known.pop(key, None)
                self._link.send(delivery.frame("nack") | {"reason": ascii(error)[:500]})
                # Later deliveries of this key that are on their way are void too.
                with contextlib.suppress(Lost, BusError):
                    await self._catch_up()
                if lane.deliveries:
                    self._drop(delivery)
            # A handler may have ignored that it was cancelled.
            if lane.deliveries:
                del self._open[lane.deliveries.pop(0).event.position]
                if not lane.deliveries:
                    del self._lanes[key]

    async def _handle(self, delivery: _Delivery) -> None:
        event, states = delivery.event, self._states
        if states.folds:
            known = states.get(event.key)
            if known.version >= delivery.previous:
                states.advance(event.key, known, [event], event.version)
            else:
                states.known.pop(event.key, None)
        while True:
            step = Step(f"{self._source}/{event.id}", self._cached)
            try:
                async with asyncio.timeout(self._handling_max):
                    if event.type in self._handlers and inspect.isawaitable(handling := self._handlers[event.type](event, step)):
                        await handling
            except Exception:
                # It may have failed on a stale state, and no conflict would correct that.
                for key in step._read:
                    states.known.pop(key, None)
                raise
            events, guards = step._demands()
            self._link.send(delivery.frame("complete") | {"events": [it.to_frame(None) for it in events], "guards": guard_frames(guards)})
            match answer := await delivery.answers.get():
                case {"kind": "completed"}:
                    return
                case {"kind": "conflict", "heads": heads}:
                    for head in heads:
                        await self._current(head["key"])
                case _:
                    raise Refused(answer.get("reason") or answer["code"], answer["message"])
