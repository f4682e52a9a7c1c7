"""A service: its handlers get the events of each key in order, and decide on states."""

import asyncio
import inspect
import signal
import ssl
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import replace
from datetime import timedelta
from typing import Generic, Literal, TypeVar, overload

from .bus import Bus
from .calls import trace_of
from .changes import Change
from .client import AwaitedKeys
from .decisions import Decided, Terms
from .definition import Decision, Definition, Fold, Form, ReadModelSpec, TickHandler, Timer
from .definition import Handler as Handler
from .errors import BusError, log
from .events import NAME_RULE, Receipt, is_name, listed, new_id
from .exact import Numbers
from .guards import note_read_of_state, reads_of_running_step
from .header_names import HeaderNames
from .health import Health
from .instance import Options
from .outside import Headers, HeadersOfCall, Outside
from .read_models import ReadModel
from .reads import Reads
from .recorded import Request, record_of
from .runner import Runner
from .step import S
from .step import Step as Step
from .wire import Settings

F = TypeVar("F")

NAME_BYTES_MAX = 64
# A shorter interval is over before its commit is durable.
EVERY_MIN = timedelta(milliseconds=10)


class Service(Bus, Generic[S]):
    """A service with states of type `S`, each of which begins as `initial()`. It can do all that a `Bus` does.

    Call `run`, or use `async with` beside a web framework. `credit` is how many events it handles at once, and a handler that
    takes more than `handling_max` seconds has failed. With `rebuild` it folds the whole log before it takes deliveries;
    otherwise it reads each key when it needs it. `start` says where a service begins that the bus does not know yet. Without it,
    that is the beginning, and its calls for old events are held until an operator decides. With
    `health_at="0.0.0.0:8080"` it answers `/readyz` there. `secrets` names further fields to leave out of recorded requests.

    Unless `retry_parked` is false, the bus retries the keys that failures of handlers have parked, so an outage ends by itself.
    `retired` names the types that an earlier release folded, and that no state needs any more. A key with any other such type is refused.
    """

    _bus_client: Runner[S]

    def __init__(
        self,
        name: str,
        initial: Callable[[], S],
        address: str | None = None,
        *,
        instance: str | None = None,
        start: Literal["beginning", "now"] | None = None,
        rebuild: bool = False,
        credit: int = 64,
        handling_max: float = 300,
        token: str | None = None,
        tls: ssl.SSLContext | None = None,
        timeout: float = 30,
        numbers: Numbers = "native",
        health_at: str | None = None,
        secrets: Iterable[str] = (),
        retry_parked: bool = True,
        retired: Iterable[str] = (),
    ) -> None:
        self.__definition, self.__secrets = Definition(name, initial, retired=listed(retired)), listed(secrets)
        self.__options, self.__health_at = Options(instance, start, rebuild, credit, handling_max, timeout, retry_parked), health_at
        super().__init__(address, source=name, token=token, tls=tls, timeout=timeout, numbers=numbers)

    def fold(self, *types: str) -> Callable[[Fold[S]], Fold[S]]:
        """Decorates a function that returns the state after an event of these types. It must depend on nothing else."""
        return self.__registrar("fold", self.__definition.folds, types)

    def on(self, *types: str) -> Callable[[Handler[S]], Handler[S]]:
        """Decorates the handler of these types. It may run more than once for an event; what it emits takes effect once."""
        return self.__registrar("handler", self.__definition.handlers, types)

    def form(self, *types: str) -> Callable[[Form], Form]:
        """Decorates a function that returns today's data for a stored event of these types. Folds, handlers and read models see its result.

        It must depend on the event alone. If it raises, the event is `Unreadable`.
        """
        return self.__registrar("form", self.__definition.forms, types)

    def every(self, interval: float | timedelta, name: str) -> Callable[[TickHandler[S]], TickHandler[S]]:
        """Decorates a function whose step takes effect once in each interval of so many seconds, however many instances run.

        The log remembers intervals by the timer's name. One in which no instance ran is left out.
        """
        length = interval if isinstance(interval, timedelta) else timedelta(seconds=interval)
        if length < EVERY_MIN:
            raise ValueError(f"the timer {name} has an interval of {length.total_seconds()} s; give it 0.01 s or more")

        def register(handler: TickHandler[S]) -> TickHandler[S]:
            self.__demand_stopped("a timer")
            if name in self.__definition.timers:
                raise ValueError(f"two timers have the name {name}; rename one of them")
            self.__definition.timers[name] = Timer(length // timedelta(microseconds=1), handler)
            return handler

        return register

    def outside(
        self,
        name: str,
        address: str,
        *,
        headers: Headers | None = None,
        headers_for: HeadersOfCall | None = None,
        hold_unauthorized: bool | None = None,
        key_lifetime: float | None = None,
        key_header: str | None = None,
        response_headers: Iterable[str] = (),
        tls: ssl.SSLContext | None = None,
        rate: float | None = None,
        at_once: int | None = None,
        keep_connections: bool = False,
    ) -> None:
        """Names another system that steps may `call`. Its address and these headers enter no log.

        `headers` may be a function, plain or async. It runs before each attempt, so let it cache what is costly.
        `headers_for` is such a function that gets the event of the call, and so its key, as for the token of one customer.

        A call that gets 401 is retried until the credentials work, whatever its deadline. With `hold_unauthorized=True`, so is one that
        gets 403. With `False`, both statuses are final.

        `key_lifetime` has the seconds for which it remembers an idempotency key. After that, a call that may have taken effect is not
        sent again under its key, and ends as unknown. With 0, a call takes effect at most once. 1e10 means for ever.
        Without it, such a call is held.

        `key_header` carries the key instead of `Idempotency-Key`. An `Outcome` keeps the `response_headers`, up to eight, and no others.

        This instance begins at most `rate` attempts a second, and has at most `at_once` under way; by default as many as its credit.

        With `keep_connections`, calls that follow each other closely share a connection. That is faster, but if the other side closes
        one without saying so, the call on it is in doubt.
        """
        self.__demand_stopped("an outside")
        if not name or len(f"{self.__definition.name}.{name}".encode()) > NAME_BYTES_MAX:
            raise ValueError(f"{name!r} cannot name an outside; with the service's name and a dot, use up to {NAME_BYTES_MAX} bytes")
        header_names = HeaderNames(key_header, response_headers)
        self.__definition.outsides[name] = Outside(
            name, address, headers or {}, tls, rate, at_once, hold_unauthorized, key_lifetime, keep_connections, header_names, headers_for
        )

    def personal(self, type: str, fields: Iterable[str], *, about: str | None = None) -> None:
        """Declares fields of a type as personal, so that they can be forgotten. The service does no work before the bus knows.

        They are of the person whom the field `about` names, or else of the event's key.
        """
        self.__demand_stopped("a declaration")
        self.__definition.personal.append({"type": type, "fields": listed(fields), **({"about": about} if about else {})})

    def read_model(
        self,
        name: str,
        *,
        types: Iterable[str] = (),
        checkpoint: Callable[[], Awaitable[str | None] | str | None],
        take: Callable[[Change], object],
        behind_max: float = 10,
    ) -> ReadModel:
        """Has each instance give `take` the changes of the log in order, with events of these types in today's form.

        `take` commits a change's checkpoint together with its rows, and `checkpoint` returns the stored one. Both may be async. If one
        raises, the service tries again from the checkpoint. It is not healthy meanwhile, nor while it lags by more than `behind_max` seconds.
        """
        self.__demand_stopped("a read model")
        if not is_name(name) or name in self.__definition.read_models:
            raise ValueError(f"{name!r} cannot name a read model, or names another; {NAME_RULE}")
        if not behind_max > 0:
            raise ValueError(f"the read model {name} may lag by {behind_max} s; give it more than 0")
        spec = self.__definition.read_models[name] = ReadModelSpec(name, listed(types), checkpoint, take, behind_max)
        return ReadModel(spec, lambda: self._bus_client.followers.get(name))

    def health(self) -> Health:
        """Whether it is connected, has declared its personal fields, takes deliveries and calls, and has current read models."""
        return self._bus_client.health()

    async def start(self) -> None:
        """Connects, however long that takes, and begins to take deliveries. It can be called again after `stop`."""
        await super().start()

    async def stop(self) -> None:
        """Takes no more deliveries and decisions, finishes the open ones within `timeout`, and hands its keys to other instances."""
        await super().stop()

    async def run(self) -> None:
        """Runs until SIGTERM or SIGINT, and then stops. Raises `Refused` if the bus will not have this service."""
        loop, task, signals = asyncio.get_running_loop(), asyncio.create_task(self._run_until_failure()), (signal.SIGTERM, signal.SIGINT)
        # A signal has one handler, which ends all services that run.
        _running.add(task)
        try:
            for number in signals:
                loop.add_signal_handler(number, lambda: [it.cancel() for it in _running])
            await asyncio.wait([task])
        finally:
            task.cancel()
            _running.remove(task)
            for number in () if _running else signals:
                loop.remove_signal_handler(number)
            await self.stop()
        if not task.cancelled():
            task.result()

    async def state(self, key: str) -> S:
        """The state of a key as it is now, as a copy. Within a step, it is guarded as that of `Step.state` is."""
        reads = self.__reads()
        async with self._bus_client.in_time(reads.awaited):
            known = await reads.current(key)
            note_read_of_state(self.__definition.name, key, known.version)
            return await reads.states.private_state(key, known)

    async def states(self, keys: Iterable[str]) -> list[S]:
        """The states of keys in their order, at one position of the log that is no older than the call. They are copies.

        Within a step, they are guarded as those of `Step.states` are.
        """
        names, reads = listed(keys), self.__reads()
        async with self._bus_client.in_time(reads.awaited):
            found = await reads.together(names)
            for key, known in zip(names, found):
                note_read_of_state(self.__definition.name, key, known.version)
            return [await reads.states.private_state(key, known) for key, known in zip(names, found)]

    async def state_unguarded(self, key: str) -> S:
        """The state of a key without a guard: a step commits although the key has later events. All that it reads still holds at one position."""
        reads = self.__reads()
        async with self._bus_client.in_time(reads.awaited):
            return await reads.states.private_state(key, await reads.unguarded(key))

    @overload
    async def decide(
        self, decision: Decision[S], *, id: str | None = None, traceparent: str | None = None, tracestate: str | None = None
    ) -> list[Receipt]: ...

    @overload
    async def decide(
        self, decision: Decision[S], *, id: str | None = None, keep: Literal[True], traceparent: str | None = None, tracestate: str | None = None
    ) -> Decided: ...

    @overload
    async def decide(
        self, decision: Decision[S], *, id: str | None = None, request: Request, traceparent: str | None = None, tracestate: str | None = None
    ) -> Decided: ...

    async def decide(
        self,
        decision: Decision[S],
        *,
        id: str | None = None,
        keep: bool = False,
        request: Request | None = None,
        traceparent: str | None = None,
        tracestate: str | None = None,
    ) -> list[Receipt] | Decided:
        """Makes a step that no event has caused, such as one for a request. What `decision` raises is passed on.

        All calls with the same `id`, such as an idempotency key, have the outcome of the first: its receipts, or its `Declined`.
        Other exceptions are not remembered. A repeat does not run `decision`; a conflict does, and so may copies that overlap.

        With `keep`, the log keeps what `decision` returns, and each call gets it in a `Decided`. A `request` does that too, and is
        recorded; another request under its `id` is declined with 422. The events continue the trace of a valid `traceparent`.
        """
        if id == "":
            log.warning("a decision with an empty id takes effect each time; give it an id, or None")
        keep, record = keep or request is not None, record_of(request, self.__secrets) if request else None
        is_id_drawn = keep and not id
        if is_id_drawn:
            id = new_id()
        terms = Terms(str(id) if id else None, keep, record, trace_of(traceparent, tracestate), is_id_drawn)
        awaited: AwaitedKeys = {}
        async with self._bus_client.in_time(awaited):
            decided = await self._bus_client.decisions.decide(decision, terms, awaited)
        return decided if keep else decided.receipts

    async def _run_until_failure(self) -> None:
        await self.start()
        await self._bus_client.failure()

    def _new_bus_client(self, source: str, settings: Settings) -> Runner[S]:
        settings = replace(settings, blocked_max=self.__options.handling_max or settings.blocked_max)
        return Runner(self.__definition, self.__options, settings, self.__health_at)

    def __reads(self) -> Reads[S]:
        self.__definition.demand_states()
        reads, states = reads_of_running_step(), self._bus_client.states
        if reads and reads.states is states:
            return reads
        if reads and reads.recorded:
            # The step is one of another service.
            reads.recorded.is_complete = False
        return Reads(states, {})

    def __is_running(self) -> bool:
        return bool(self._bus_client.running) and not self._bus_client.is_spent

    def __demand_stopped(self, what: str) -> None:
        if self.__is_running():
            raise BusError(f"{what} cannot be added to a service that runs; add it before `start`")

    def __registrar(self, what: str, functions: dict[str, F], types: tuple[str, ...]) -> Callable[[F], F]:
        service = self.__definition.name
        if not types or not all(isinstance(type, str) for type in types):
            raise ValueError(f"a {what} of {service} would never be called; name each of its types as a text")

        def register(function: F) -> F:
            if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
                raise TypeError(f"the {what} of {service} for {types[0]} is a generator, so its body would not run; take `yield` out")
            if what != "handler" and inspect.iscoroutinefunction(function):
                raise TypeError(f"the {what} of {service} for {types[0]} would not be awaited; take `async` out")
            for type in types:
                if functions.get(type, function) != function:
                    raise ValueError(f"{service} has a {what} for {type} already; let one function do both")
                if type not in functions:
                    self.__demand_stopped(f"a {what} for {type}")
            functions.update(dict.fromkeys(types, function))
            return function

        return register


_running: set[asyncio.Task[None]] = set()
