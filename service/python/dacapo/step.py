"""What a decision reads and produces."""

import contextlib
import functools
import inspect
import sys
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any, Generic, Self, TypeVar

from . import calls, schedule, step_report
from .copies import ImmutableParts, copied, copied_if_possible
from .data import plain
from .errors import BusError, log
from .events import Draft, Event, is_name, listed
from .guards import Guards, Reach, running
from .ids import CALL_REQUESTED
from .second_runs import SecondRuns, is_chosen
from .side_tasks import SideTasks

if TYPE_CHECKING:
    from .reads import Reads

S = TypeVar("S")


@dataclass(slots=True)
class Known(Generic[S]):
    """A state that has all events of its key up to a version."""

    state: S
    version: int = 0
    since: int = 0
    """The position of the last event that was folded into it."""
    through: int = 0
    """An end of the log up to which it lacks no event. It holds at all positions from `since` to this."""
    immutable_parts: ImmutableParts = field(default_factory=dict)
    is_private: bool = False
    """The state is a copy that was made for one read, so its first reader needs no other."""

    def private_state(self) -> S:
        """A state that only the caller has. Raises `Uncopyable`."""
        if self.is_private:
            self.is_private = False
            return self.state
        return copied(self.state, self.immutable_parts)


class Step(Generic[S]):
    """One decision. Its events enter the log together, and only if no state that it has read has changed; else it is made again."""

    def __init__(
        self,
        name: str,
        known: Callable[[str], Awaitable[Known[S]]],
        together: Callable[[list[str]], Awaitable[list[Known[S]]]],
        outsides: Collection[str] = (),
        at_event: Callable[[], Awaitable[Known[S]]] | None = None,
        folded: Collection[str] = (),
        reads: "Reads[S] | None" = None,
    ) -> None:
        self._service, self._known, self._outsides, self._at_event = name, known, outsides, at_event
        self._together, self._folded, self._reach = together, folded, Reach(name, reads)
        self._read: dict[str, int] = {}
        self._events: list[Draft] = []
        self._timers: dict[tuple[str, str], object] = {}
        self._result: Any = None
        self._handled_key = ""
        self._has_seen_states = self._has_ended = self._has_succeeded = False
        self._side_tasks = SideTasks()
        self._report: step_report.StepReport | None = None
        self._second_runs: SecondRuns | None = None

    async def state(self, key: str) -> S:
        """The state of a key, without what this step emits. It is a copy: later events do not change it, and a change to it has no effect."""
        with self._side_tasks.reading:
            known = await self._known(key)
            self._guard(key, known.version)
            return await self._private_state(key, known)

    async def state_without_copy(self, key: str) -> S:
        """Like `state`, but it returns the instance's own object, which saves time for a large mutable state.

        Do not change it, since all later steps would see that. A fold that works in place may change it whenever the step awaits something.
        """
        with self._side_tasks.reading:
            known = await self._known(key)
            self._guard(key, known.version)
            return known.state

    async def states(self, keys: Iterable[str]) -> list[S]:
        """The states of keys in their order, fetched together at one position of the log. Each is guarded as that of `state` is."""
        names = listed(keys)
        with self._side_tasks.reading:
            found = await self._together(names)
            for key, known in zip(names, found):
                self._guard(key, known.version)
            return [await self._private_state(key, known) for key, known in zip(names, found)]

    async def state_at_event(self) -> S:
        """The state of the handled event's key up to and with that event, however late it is handled. It is a copy.

        It is not guarded: later events of the key do not make the handler run again.
        """
        if not self._at_event:
            raise BusError("this step handles no event; use `state`")
        self._has_seen_states = True
        with self._side_tasks.reading:
            return await self._private_state(self._handled_key, await self._at_event())

    def emit(self, type: str, key: str, data: Any = None) -> None:
        """Adds an event to what this step produces, with a copy of the data."""
        self._add(Draft(type, key, plain(data)))

    def schedule(
        self,
        type: str,
        key: str,
        data: Any = None,
        *,
        name: str | None = None,
        after: float | timedelta | None = None,
        at: datetime | int | None = None,
    ) -> None:
        """Has the bus append an event once, `after` so many seconds from the commit, or `at` a time.

        `at` has a time zone, or is in microseconds since 1970 like `Event.time`. The timer replaces the one that this service has
        under the same key and `name`, which is the type by default. If this very step has set that one, it is an error.
        """
        name = type if name is None else name
        timer = plain(schedule.setting(type, key, data, name, after, at))
        if self._timers.setdefault((key, name), timer) != timer:
            raise ValueError(f"this step has set the timer {name} of {key} already; give each a `name`, or cancel the first")
        self.emit(schedule.SET, key, timer)

    def cancel(self, key: str, name: str) -> None:
        """Cancels a timer of this service, if it still waits. An event that it has already appended is handled all the same."""
        self.emit(schedule.CANCELLED, key, schedule.cancelling(key, name))
        self._timers.pop((key, name), None)

    def call(
        self,
        outside: str,
        key: str,
        path: str,
        *,
        answer: str,
        method: str = "POST",
        segments: Iterable[str] = (),
        query: Mapping[str, object] | None = None,
        json: Any = None,
        form: Mapping[str, object] | None = None,
        body: str | None = None,
        headers: Mapping[str, str] | None = None,
        idempotency_key: str | None = None,
        deadline: float | None = None,
        expiry: float | None = None,
        timeout: float = 10,
        retry_on: Iterable[int] = (),
        about: Any = None,
    ) -> None:
        """Asks for an HTTP call, which is made after the commit, and repeated under one idempotency key for `deadline` seconds.

        Its `Outcome` comes once, as an event of the type `answer` on `key`, and brings `about` back. `segments` and `query` are
        encoded and added to the path. All of it is in the log, so give secrets to `Service.outside`. Nested fields of `form` and
        `query` get brackets, as `metadata[order]`.

        The default deadline is ten minutes, and begins anew after an attempt that cannot have taken effect. A stated one does not.
        A call gets one attempt however late that is, unless it has an `expiry`: none begins later than so many seconds after the commit.
        """
        if outside not in self._outsides:
            raise ValueError(f"{self._service} calls {outside!r}, which is none of its outsides; name it by `Service.outside`")
        content_type, content = calls.content(json, form, body)
        request = {
            "method": method.upper(),
            "path": calls.target(path, segments, query),
            "headers": content_type | {name.lower(): value for name, value in (headers or {}).items()},
            "idempotency_key": idempotency_key,
            "body": content,
        }
        call = {
            "to": outside,
            "request": {name: value for name, value in request.items() if value},
            **calls.deadline_fields(deadline),
            "timeout_ms": round(timeout * 1000),
            **({} if expiry is None else {"expiry_ms": round(expiry * 1000)}),
            **({"retry_on": statuses} if (statuses := list(retry_on)) else {}),
            "about": about,
        }
        # A courier does not check this, so that calls which are in the log are still sent.
        if "authorization" in call["request"].get("headers", {}):
            raise ValueError(f"the call to {outside} has the header Authorization, which would enter the log; give `outside` `headers_for`")
        calls.check(requested := plain({"call": call, "answer": answer}))
        attributes = self._outsides[outside].attributes() if isinstance(self._outsides, Mapping) else None
        self._add(Draft(f"{CALL_REQUESTED}{self._service}.{outside}", key, requested, attributes=attributes))

    def _add(self, event: Draft) -> None:
        if self._has_ended:
            self._refuse_late(event.type, event.key)
        else:
            self._events.append(event)
            self._side_tasks.note_use()
            if self._report:
                self._report.emitted(event.type, event.key)
            if self._second_runs:
                self._second_runs.emitted(event)

    async def _private_state(self, key: str, known: Known[S]) -> S:
        if reads := self._reach.reads:
            state: S = await reads.states.private_state(key, known)
            return state
        # A fixture folds a state anew for each read.
        return copied_if_possible(known.state)

    def _guard(self, key: str, version: int) -> None:
        if self._has_ended:
            return
        self._read.setdefault(key, version)
        if self._report:
            self._report.read(key, version)
        self._has_seen_states = True

    def _refuse_late(self, type: str, key: str) -> None:
        """Of a step that has failed, nothing is committed, so nothing is lost."""
        if not self._has_succeeded:
            return
        if self._report:
            self._report.emitted_late(type, key)
        # A task that nobody awaits may keep its exception to itself.
        log.error(why := f"{type} of {key} is not published, since its step has ended; await all that emits")
        raise BusError(why)

    async def _take(self, decision: Callable[[Self], object], handler: object = None, event: Event | None = None) -> Self:
        """Runs the user's function on this step, and waits for the work that it has begun."""
        self._handled_key = event.key if event else ""
        if step_report.PATH:
            self._report = step_report.StepReport(self._service, handler or decision, event)
        token = running.set(self._reach)
        try:
            if self._report and self._reach.reads and is_chosen(event):
                result = await self._run_repeatedly(decision, self._reach.reads, handler, event)
            else:
                result = await self._run(decision)
            # A step that emits nothing needs no guards for these: it is enough that they hold at one position.
            for key, version in self._reach.states.items() if self._events else ():
                self._guard(key, min(version, self._read.pop(key, version)))
            self._result, self._has_succeeded = result, True
        finally:
            self._has_ended = True
            if self._reach.reads:
                self._reach.reads.end()
            if self._report:
                self._report.end()
            # A coroutine that a closed loop has left behind ends in another context.
            with contextlib.suppress(ValueError):
                running.reset(token)
        return self

    async def _run(self, decision: Callable[[Self], object]) -> object:
        references = sys.getrefcount(self)
        with self._side_tasks:
            if inspect.isawaitable(result := decision(self)):
                result = await self._side_tasks.watch(result)
        # Usually nothing that the function has left behind refers to this step, so nothing can emit any more.
        if sys.getrefcount(self) > references:
            await self._side_tasks.settled(self)
        return result

    async def _run_repeatedly(self, decision: Callable[[Self], object], reads: "Reads[S]", handler: Any, event: Event | None) -> object:
        """As after a conflict, only the last run counts."""
        runs = self._second_runs = SecondRuns(self._service, handler or decision, reads, compares_results=handler is None)

        async def run(number: int) -> object:
            self._events, self._timers, self._side_tasks = [], {}, SideTasks()
            if self._report:
                self._report.begin_again()
            # The run before may have changed its event.
            function = functools.partial(handler, reads.states.definition.formed(event)) if event and number > 1 else decision
            return await self._run(lambda step: runs.observe(function, step))

        return await runs.compare(run)

    def _has_valid_names(self) -> bool:
        """The keys that it has read need no check, since the bus has taken them before."""
        return all(is_name(event.type) and is_name(event.key) for event in self._events)

    def _demands(self, name: str) -> tuple[list[Draft], Guards]:
        """Its events with their ids and expectations, and its guards."""
        guards = dict(self._read)
        events = [Draft(it.type, it.key, it.data, f"{name}/{n}", guards.pop(it.key, None), attributes=it.attributes) for n, it in enumerate(self._events)]
        return events, Guards(guards, () if self._reach.is_whole else list(self._read), list(self._folded))
