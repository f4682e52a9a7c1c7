"""Tests of a service without a bus."""

import hashlib
from collections import Counter
from collections.abc import Callable, Iterable
from datetime import timedelta
from typing import Any, Generic, NamedTuple

from . import call_keys, calls, exact, ids, limits, schedule
from .calls import Outcome
from .changes import Appended, checkpoint_of, mark_in
from .copies import copied_if_possible
from .data import plain
from .definition import Decision, Tick
from .errors import Inconsistent, Refused
from .events import Draft, Event, NewEvent, listed
from .read_models import ReadModel, awaited
from .service import Service
from .step import Known, S, Step

# A timer that fires so often at one time is scheduled in a circle.
FIRINGS_AT_ONE_TIME_MAX = 100


class _Waiting(NamedTuple):
    """A timer of a key. They sort in the order in which they fire."""

    due: int
    position: int
    request: Event


class Fixture(Generic[S]):
    """A log in memory, on which a service's forms, folds, handlers and timers run one step at a time.

    Each step returns the events that it has emitted. They are in the log then, and are handled only if you pass them to `handle`.
    Data goes through JSON, as on a bus. A step that a bus would refuse raises, and leaves nothing in the log. No call is made.
    """

    def __init__(self, service: Service[S]) -> None:
        self.events: list[Event] = []
        self.time = 0
        """The time of new events and of ticks, in microseconds since 1970."""
        self._definition, self._numbers = service._bus_client.definition, service._bus_client.settings.numbers
        self._waiting: dict[tuple[str, str, str], _Waiting] = {}

    def given(self, *events: NewEvent) -> list[Event]:
        """Adds events to the log, without handling them."""
        return [self._publish(event) for event in events]

    def state(self, key: str) -> S:
        """The state of a key."""
        return copied_if_possible(self._folded(key, len(self.events)).state)

    def states(self, keys: Iterable[str]) -> list[S]:
        """The states of keys, in their order."""
        return [self.state(key) for key in listed(keys)]

    async def handle(self, event: NewEvent | Event) -> list[Event]:
        """Runs the handler of an event. A new one is added to the log first."""
        if not (handler := self._definition.handlers.get(event.type)):
            raise ValueError(f"{self._definition.name} has no handler for {event.type}; add such an event by `given`")
        handled = self.given(event)[0] if isinstance(event, NewEvent) else event
        return await self._step(lambda step: handler(self._definition.formed(handled), step), handled)

    async def decide(self, decision: Decision[S]) -> list[Event]:
        """Makes a decision. What it raises is passed on."""
        return await self._step(decision, None)

    async def result_of(self, decision: Decision[S]) -> Any:
        """Makes a decision, and returns the result that `Service.decide` would keep."""
        body = ""

        def keep(result: object) -> None:
            nonlocal body
            body = exact.dumps(plain(result), ensure_ascii=False)
            limits.check_data("the kept result", body)

        await self._step(decision, None, keep)
        return exact.as_data(exact.loads(body, self._numbers), self._numbers)

    async def feed(self, read_model: ReadModel) -> None:
        """Gives a read model the events after its checkpoint. What it raises is passed on."""
        spec = read_model._spec
        checkpoint = await awaited(spec.checkpoint())
        for event in self.events[mark_in(checkpoint).position if checkpoint else 0 :]:
            if not spec.types or event.type in spec.types:
                await awaited(spec.take(Appended(self._definition.formed(event), checkpoint_of(event))))

    async def tick(self, name: str) -> list[Event]:
        """Runs a timer for the interval that `time` is in."""
        if not (timer := self._definition.timers.get(name)):
            raise ValueError(f"{self._definition.name} has no timer {name}; name one of {list(self._definition.timers)}")
        return await self._step(lambda step: timer.handler(Tick(name, self.time - self.time % timer.every_us), step), None)

    async def advance(self, by: float | timedelta) -> list[Event]:
        """Lets so many seconds pass. Each scheduled event that falls due is appended at its time, and handled if it has a handler.

        Returns these events and what their handlers have emitted. Timers at intervals run only by `tick`.
        """
        end, first, firings = self.time + schedule.microseconds(by), len(self.events), Counter[object]()
        while self._waiting and (timer := min(self._waiting.values())).due <= end:
            self.time = max(self.time, timer.due)
            fired = self._fire(timer.request)
            firings[firing := (self.time, _timer_of(timer.request))] += 1
            if firings[firing] > FIRINGS_AT_ONE_TIME_MAX:
                raise ValueError(f"{fired.type} of {fired.key} is due again and again, so no time passes; schedule it for a later time")
            if fired.type in self._definition.handlers:
                await self.handle(fired)
        self.time = end
        return self.events[first:]

    async def answer(self, call: Event, status: int | None, json: Any = None, *, in_doubt: bool = False) -> list[Event]:
        """Answers the event that asks for a call, and handles the answer. Without a status, the call's deadline has passed."""
        if not call.type.startswith(ids.CALL_REQUESTED):
            raise ValueError(f"{call.type} asks for no call; pass the event that `step.call` has emitted")
        error = None if status else "no final answer before the deadline"
        outcome = Outcome(status, calls.content(json, None, None)[1] or "", error=error, in_doubt=in_doubt)
        answer = NewEvent(call.data["answer"], call.key, calls.answered(call.data, outcome))
        answered = self._append(answer, call.type.removeprefix(ids.CALL_REQUESTED), call)
        return await self.handle(answered) if answered.type in self._definition.handlers else []

    async def _step(self, decision: Callable[[Step[S]], object], cause: Event | None, keep: Callable[[object], None] = lambda _: None) -> list[Event]:
        async def known(key: str, until: int | None = None) -> Known[S]:
            return self._folded(key, until or len(self.events))

        async def together(keys: list[str]) -> list[Known[S]]:
            return [await known(key) for key in keys]

        service = self._definition.name
        step = Step(service, known, together, self._definition.outsides, (lambda: known(cause.key, cause.position)) if cause else None)
        await step._take(decision)
        keep(step._result)
        events, guards = step._demands(ids.step_name(service, cause.id if cause else f"decision-{len(self.events)}"))
        frames = [event.to_frame(service) for event in events]
        limits.check_batch(frames, len(guards.versions) if events or cause else 0)
        limits.check_events(frames, self.events, self._definition.personal)
        # Tests compare whole events, so only the keys that the versions of a public event share are shown.
        if cause and ids.FACT in cause.attributes:
            events = call_keys.assigned(cause, events, in_request=False)
        return [self._append(event, service, cause, events[0].id) for event in (ids.with_facts(service, cause.id, events) if cause else events)]

    def _folded(self, key: str, until: int) -> Known[S]:
        self._definition.demand_states()
        limits.check_name(key)
        known = Known(self._definition.new_state())
        for event in (it for it in self.events[:until] if it.key == key):
            fold = self._definition.folds.get(event.type)
            known = Known(fold(known.state, self._definition.formed(event)) if fold else known.state, event.version)
        return known

    def _publish(self, event: NewEvent) -> Event:
        frame = event.to_frame("test")
        # A test may stand in for the bus, if the service takes one of the bus's own types.
        if not (str(event.type).startswith("$") and event.type in {*self._definition.handlers, *self._definition.folds}):
            limits.check_events([frame], self.events, self._definition.personal)
        if known := next((it for it in self.events if it.id == event.id), None):
            if (known.type, known.key, known.data) != (event.type, event.key, exact.loads(exact.dumps(frame.get("data")), self._numbers)):
                raise Refused("id_has_other_content", f"the id {event.id} is in the log with another content; give each event its own")
        elif event.expectation not in (None, head := sum(it.key == event.key for it in self.events)):
            raise Inconsistent(event.key, head)
        return known or self._append(event, "test", None)

    def _append(self, event: NewEvent | Draft, source: str, cause: Event | None, correlation: str | None = None) -> Event:
        frame = {"correlation": correlation or event.id} | exact.loads(exact.dumps(event.to_frame(source)), self._numbers)
        frame |= {"correlation": cause.correlation, "causation": cause.id} if cause else {}
        place = {"position": len(self.events) + 1, "version": sum(it.key == event.key for it in self.events) + 1, "time": self.time}
        self.events.append(Event.of_frame(frame | place | {"data": exact.as_data(frame.get("data"), self._numbers)}))
        self._note_timer(self.events[-1])
        return self.events[-1]

    def _note_timer(self, event: Event) -> None:
        if event.type == schedule.SET:
            due = event.data["at"] if "at" in event.data else event.time + event.data["after_ms"] * 1000
            self._waiting[_timer_of(event)] = _Waiting(int(due), event.position, event)
        elif event.type == schedule.CANCELLED:
            self._waiting.pop(_timer_of(event), None)

    def _fire(self, request: Event) -> Event:
        del self._waiting[_timer_of(request)]
        id, timer = f"$timer/{hashlib.sha256(request.id.encode()).hexdigest()[:32]}", request.data
        event = NewEvent(timer["type"], request.key, timer.get("data"), id, attributes={"timer": timer["name"]})
        return self._append(event, request.source, request)


def _timer_of(request: Event) -> tuple[str, str, str]:
    return request.key, request.source, request.data["name"]
