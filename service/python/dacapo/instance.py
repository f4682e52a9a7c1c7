"""An instance as the bus sees it: its session, and the way from a delivery to its completion."""

import asyncio
import contextlib
import itertools
import os
import secrets
import socket
from collections.abc import Awaitable
from dataclasses import dataclass, field
from typing import Generic, TypeVar

from . import call_keys, fold_report, ids, keyed_facts, lineages, own_events
from .client import Client
from .definition import Definition
from .dropped_types import DroppedTypes, KeyRefused
from .errors import BusError, Lost, Refused, Unreadable
from .events import Event, Frame
from .handlers import Handlers
from .lanes import Delivery, Lanes
from .passed_over import tell_of_passed_over
from .personal import Personal
from .reads import Reads
from .states import Skips, States
from .step import Known, S, Step
from .turns import DECISIONS_YIELD_AT, HANDLERS_YIELD_AT, Turn, Turns
from .wire import Settings

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Options:
    instance: str | None
    start: str | None
    rebuild: bool
    credit: int
    handling_max: float | None
    drain_max: float
    retry_parked: bool
    pid: int = field(default_factory=os.getpid)
    """Of the process that chose them."""


class Instance(Client, Generic[S]):
    def __init__(self, definition: Definition[S], options: Options, settings: Settings) -> None:
        super().__init__(definition.name, settings)
        self.definition, self.options = definition, options
        self._skips, self._personal = Skips(self), Personal(self, definition.personal)
        self._dropped = DroppedTypes(definition.name)
        self.states, self._states_at_events = (States(definition, self, self._skips, self._dropped) for _ in range(2))
        self._lanes, self._handlers = Lanes(self, self._handle), Handlers(options.handling_max)
        # Decisions have queues of their own: no request waits behind a backlog, and a handler may decide.
        self.turns, self.turns_of_decisions = Turns(HANDLERS_YIELD_AT), Turns(DECISIONS_YIELD_AT)
        self._welcomed, self._welcomed_at = asyncio.Event(), 0
        # Whether the bus lets the contents of recorded requests expire.
        self.has_annexes = False
        # From 2 on, it does so for their headers, `user_hash` and `sent_hash` too.
        self.annex_version = 0
        self._name, self._incarnation = "", 0
        # The log, the folds, the forms and the dropped types that the states are made of.
        self._origin_of_states: object = None
        self._takes_deliveries = self._reads_at_events = False

    @property
    def era(self) -> object:
        """It changes when the log is replaced, a person is forgotten, or another release folds further types."""
        return self.replacements, self._personal.forgetting, self._dropped.types

    @property
    def has_personal_fields(self) -> bool:
        """Whether the log declares any."""
        return bool(self._personal.declared)

    @property
    def refuses_decisions(self) -> bool:
        """An instance that stops takes them only while a handler runs, since that may decide."""
        return self._is_stopping and self._handlers.are_idle and not self.link.failure

    @property
    def identity(self) -> Frame:
        return {"instance": self._name, "incarnation": self._incarnation}

    def trouble(self) -> str | None:
        """Why it does no work."""
        if not self.running or self.link.failure:
            return f"{self.source} is not running: {self.link.failure or 'it was not started'}"
        if not self.link.is_usable:
            return f"{self.source} has no connection to the bus: {self.link.trouble}"
        return None if self._takes_deliveries else f"{self.source} is {'stopping' if self._is_stopping else 'starting'}"

    async def start(self) -> None:
        await super().start()
        if self.options.rebuild:
            await self.states.rebuild()
        await self.link.usable()
        if not self._is_stopping:
            self._takes_deliveries = True
            self.link.send({"kind": "ready"})

    async def stop(self) -> None:
        if not self.running or self._has_ended:
            return
        self._takes_deliveries, self._is_stopping = False, True
        try:
            with contextlib.suppress(Lost, BusError, TimeoutError):
                async with asyncio.timeout(self.options.drain_max):
                    self.link.send({"kind": "credit", "credit": 0})
                    await self.catch_up()
                    await self._drained()
            await self._commits_answered()
            self.link.send({"kind": "bye"})
            self.link.is_leaving = True
            if self.link.wire:
                # The bus answers by closing. A socket that is closed before that may lose the `bye`.
                await asyncio.wait([self.running], timeout=min(self.settings.timeout, 5))
        finally:
            await super().stop()

    def connect(self) -> None:
        # Its identity is drawn only now, so that each forked worker has its own.
        self._name = self.options.instance or f"{socket.gethostname()[:48]}-{os.getpid()}"
        self._incarnation = secrets.randbits(53)
        if os.environ.get(fold_report.VARIABLE) and self.definition.folds:
            for states in (self.states, self._states_at_events):
                states.report = fold_report.FoldReport(self.source, self._name, self.definition.folds)
        super().connect()

    def seen(self, frame: Frame) -> Event:
        event = super().seen(frame)
        if self._personal.declared:
            self._personal.note(event)
        return event

    async def _drained(self) -> None:
        await self._lanes.drained()

    async def _commits_answered(self) -> None:
        """Waits for the work that may have taken effect, also without a connection."""

    def _hello(self) -> Frame:
        hello = {"kind": "hello", "service": self.source, **self.identity, "early": True}
        types = sorted({*self.definition.handlers, *self.definition.folds})
        if self.options.retry_parked:
            hello["retry_parked"] = True
        if self.options.start:
            hello["start"] = self.options.start
        if self.definition.folds:
            hello["folds"] = {"": sorted(self.definition.folds)}
        return hello | {"types": types, "credit": self.options.credit}

    async def _greet(self) -> None:
        await self._welcomed.wait()
        await super()._greet()
        origin = self.replacements, dict(self.definition.folds), dict(self.definition.forms), self._dropped.types
        if self._origin_of_states not in (None, origin) or self._personal.is_forgetting_in_doubt or await self._personal.are_values_gone():
            self._drop_states()
        self._origin_of_states = origin
        await self._personal.declare()
        if self.options.start == "now":
            await tell_of_passed_over(self, sorted({*self.definition.handlers, *self.definition.folds}), self._welcomed_at)
        if self._takes_deliveries:
            self.link.send({"kind": "ready"})

    def _hear(self, frame: Frame) -> None:
        match frame:
            case {"kind": "deliver"}:
                event = self.seen(frame["event"])
                # The bus names the last event of the service's types, which a dropped one may not be.
                previous = event.version - 1 if self._dropped.types else frame["previous"]
                self._lanes.take(Delivery(event, frame["token"], previous, self.states.generation))
            case {"kind": "completed" | "conflict" | "fenced" | "rejected" | "error", "position": _}:
                for head in frame.get("produced") or frame.get("heads", ()):
                    self.states.moved(head["key"], head["version"])
                self._lanes.hear(frame)
            case {"kind": "welcome"}:
                self._welcomed_at, self.has_annexes = frame["position"], frame.get("annexes", False)
                self.annex_version = frame.get("annex_version", 0)
                self._dropped.learn(frame, self.definition.folds, self.definition.retired)
                self._welcomed.set()
            case {"kind": "events"}:
                if self._personal.is_new_forgetting(frame):
                    # The first notice of a connection may stand for several forgettings.
                    self._drop_states(self._personal.keys if self.link.is_usable else None)
            case {"kind": "error", "code": "instance_alive"} if not self.options.instance or self.options.pid != os.getpid():
                # Nobody chose the name for this very process.
                taken, self._name = self._name, f"{self._name.encode()[:55].decode(errors='ignore')}-{secrets.token_hex(4)}"
                raise Lost(f"another instance is called {taken}, so this one goes on as {self._name}")
            case _:
                super()._hear(frame)

    def _lose(self) -> None:
        super()._lose()
        if self._welcomed.is_set():
            # A doubted state is not used before a read, and that waits until `_greet` knows which log this is.
            self.states.doubt_all()
            self._states_at_events.doubt_all()
        self._welcomed.clear()
        # The log may come back shorter, and a version alone does not show that.
        self._skips.positions.clear()
        self._personal.lose()
        self._lanes.drop_all()

    def _drop_states(self, keys: list[str] | None = None) -> None:
        if keys is None:
            self._personal.drop_samples()
        for states in (self.states, self._states_at_events):
            states.clear(self._personal.forgetting, keys)

    async def _handle(self, delivery: Delivery) -> None:
        try:
            await self._fold_and_handle(delivery)
        except KeyRefused as refused:
            raise refused.pause(int(delivery.token["attempt"])) from None

    async def _fold_and_handle(self, delivery: Delivery) -> None:
        event = delivery.event
        await self._fold(delivery)
        if event.type not in self.definition.handlers:
            return await self._acknowledge(delivery)
        name = ids.step_name(self.source, event.id)
        with Turn(self.turns, self.states, self, self.turns_of_decisions) as turn:
            while True:
                step = await self._step_for(event, turn)
                sent = self._complete(delivery, step, name)
                answer = await delivery.answers.get()
                if answer.get("reason") in ids.TAKEN and await self._is_of_another(name, event):
                    name = ids.spare_name(self.source, "produced", event.id)
                    continue
                if answer["kind"] == "completed":
                    for own, produced in zip(sent, () if answer["already"] else answer.get("produced", ())):
                        self._fold_own(delivery, own, produced)
                    return
                if answer["kind"] != "conflict":
                    raise Refused(answer.get("reason") or answer["code"], answer["message"])

    def _step_for(self, event: Event, turn: Turn[S]) -> Awaitable[Step[S]]:
        return turn.step(lambda reads: self._run(event, reads))

    def _fold_own(self, delivery: Delivery, sent: Frame, produced: Frame) -> None:
        """Takes an event of a completion into its key's state, if that is at hand and lacks nothing before it."""
        type, key, version = sent["type"], sent["key"], produced["version"]
        # An expectation that has held shows that no folded type is in between.
        previous = sent.get("expectation", version - 1)
        if delivery.generation == self.states.generation and not self._dropped.types and self.states.is_between(key, previous, version):
            if type not in self.definition.folds:
                self.states.pass_over(key, version)
            elif own_events.is_predictable(type, delivery, {declared for declared, _, _ in self._personal.declared}):
                # If the fold fails, it does so again at the event's delivery, which tells of it.
                with contextlib.suppress(Exception):
                    self.states.offer(self.seen(own_events.as_stored(sent, produced, delivery, self.source, self.settings.numbers)), previous)
        self.states.moved(key, version, type)

    async def _acknowledge(self, delivery: Delivery) -> None:
        """Completes an event that is only folded. It needs no step and no turn."""
        self.link.send(delivery.frame("complete"), is_well_formed=True)
        if (answer := await delivery.answers.get())["kind"] != "completed":
            raise Refused(answer.get("reason") or answer["code"], answer["message"])

    async def _is_of_another(self, name: str, handled: Event) -> bool:
        """Whether a decision has these ids. They may instead be of this very handling, in a log that was imported."""
        first = await self.event(f"{name}/0") if name == ids.step_name(self.source, handled.id) else None
        return first is not None and first.causation != handled.id

    async def _fold(self, delivery: Delivery) -> None:
        # After a forgetting it may still show values, and its `fenced` is on the way.
        while delivery.generation == self.states.generation:
            try:
                self.states.offer(delivery.event, delivery.previous)
                if self._reads_at_events:
                    self._states_at_events.offer(delivery.event, delivery.previous)
                return
            except Exception:
                if not await self._skips.refresh():
                    raise

    async def _run(self, event: Event, reads: Reads[S]) -> Step[S]:
        step = Step(
            self.source,
            lambda key: self._paced(reads.cached(key)),
            lambda keys: self._paced(reads.together(keys)),
            self.definition.outsides,
            lambda: self._at(event),
            self.states.counted_types(),
            reads,
        )
        if (handler := self.definition.handlers.get(event.type)) and (formed := await self.unless_skipped(event)):
            try:
                await self._handlers.run(event.key, lambda: step._take(lambda _: handler(formed, step), handler, event))
            except Exception:
                # It may have failed on a stale state, and no conflict would correct that.
                for key in step._read:
                    self.states.doubt(key)
                raise
        return step

    async def unless_skipped(self, event: Event) -> Event | None:
        """An event in today's form; none if it is unreadable, and an administrator has skipped it."""
        try:
            return self.definition.formed(event)
        except Unreadable:
            await self._skips.refresh()
            if event.position not in self._skips.positions:
                raise
            return None

    async def _paced(self, reading: Awaitable[T]) -> T:
        found = await reading
        await self._handlers.pace()
        return found

    async def _at(self, event: Event) -> Known[S]:
        self._reads_at_events = True
        return await self._paced(self._states_at_events.at(event.key, event.version))

    def _complete(self, delivery: Delivery, step: Step[S], name: str) -> list[Frame]:
        """Returns the events as they were sent."""
        events, guards = step._demands(name)
        keyed_fact = keyed_facts.of(delivery.event, itertools.chain(self.definition.handlers, self.definition.folds))
        events = call_keys.assigned(delivery.event, events, in_request=self.has_personal_fields, keyed_fact=keyed_fact)
        events = ids.with_facts(self.source, lineages.parent_of(delivery.event), events)
        events = keyed_facts.assigned(self.source, delivery.event, events)
        events = lineages.assigned(self.source, delivery.event, events, is_personal=self.has_personal_fields)
        frames = [event.to_frame(None) for event in events]
        self.link.send(delivery.frame("complete") | {"events": frames, **guards.to_frame()}, is_well_formed=step._has_valid_names())
        return frames
