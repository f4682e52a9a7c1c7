"""Steps that no event has caused.

The first event of a decision has an id that is made of the decision's. An id enters the log once, so of all copies of a request
one takes effect, and the others find its events. A refusal writes an answer under that id.

A repeat must not run the function, and only the bus knows what other instances have decided. So a caller's id is looked up first.

A result is kept in an answer at the end of the batch. The other events are the same with and without it, so releases that keep
results and releases that do not can serve copies of one decision. A decision without events has its answer under the first id.

An instance that stops refuses new decisions, and finishes the open ones. Without a bus it waits only for those that it has sent.
"""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Generic

from . import call_keys, exact, ids, lineages, repeats
from .client import AwaitedKeys
from .data import plain
from .definition import Decision
from .errors import Declined, Inconsistent, Unanswered, log
from .events import Draft, Event, Frame, Receipt, is_name, new_id
from .guards import Guards
from .instance import Instance
from .invalid_keys import check_written_key
from .kept_responses import NO_RESULT, KeptResponse, check_size
from .reads import Reads
from .recorded import AdapterRequest, PendingRecord, Record
from .step import S, Step
from .turns import Turn

REQUEST_ANSWERED = "RequestAnswered"


@dataclass(frozen=True, slots=True)
class Decided:
    """The outcome of a decision whose result is kept."""

    result: Any
    """What the decision has returned, after a trip through JSON."""
    has_result: bool
    """It is false in a repeat if the result has expired or was forgotten with a person, or if the first call has kept none."""
    receipts: list[Receipt]
    """Those of the events that it has emitted."""
    position: int
    """Where its commit ends. Give it to `ReadModel.reached`."""
    is_repeat: bool


@dataclass(slots=True)
class Terms:
    """What a call of `decide` asks for. One that keeps its result has an id."""

    id: str | None
    keeps_result: bool
    pending_record: PendingRecord | None
    trace: Mapping[str, str]
    is_id_drawn: bool
    """The caller has given no id, so this is no repeat."""

    @property
    def keeps_response(self) -> bool:
        """The decision of an adapter returns a `KeptResponse`, and each repeat gets one."""
        return self.pending_record is not None and isinstance(self.pending_record.request, AdapterRequest)


@dataclass(eq=False, slots=True)
class OpenDecision:
    """A call of `decide` that has not returned."""

    awaited: AwaitedKeys
    record: Record | None = None
    was_sent: bool = False
    in_doubt: list[KeptResponse] = field(default_factory=list)
    """The responses whose receipts may have been lost with a connection."""
    ended: asyncio.Event = field(default_factory=asyncio.Event)

    def own_response_in(self, answer: Event) -> KeptResponse | None:
        """To the bus, a commit that is sent again is a repeat. The time of the request tells it from that of another copy."""
        if not self.record or answer.data["request"].get("time") != self.record.content.fields.get("time"):
            return None
        return next((it for it in self.in_doubt if (it.status, it.body) == (answer.data["status"], answer.data["body"])), None)


class RequestNames:
    """The names of a request without a body or a caller, as an instance in Rust derives them."""

    def __init__(self, service: str, route: str, id: str) -> None:
        self.correlation = f"{service}-{ids.digest('request', service, 1, route, 0, id)}"
        self.key = f"request-{self.correlation}"
        self._route, self._id = route, id

    def answer(self, step: Step[S], response: KeptResponse = NO_RESULT, record: Record | None = None, expires: bool = False) -> Draft:
        """The event that keeps its answer. Only one that `expires` may have a digest of secrets."""
        read = {"read": step._read} if step._read else {}
        request = {"method": "POST", "route": self._route, "key": self._id, **read, "emitted": len(step._events)}
        answer = {"hash": record.content.hash if record else ids.digest("content", 1, self._route, 0, ""), **response.to_frame()}
        if record:
            request |= record.content.fields
            answer |= record.further_hashes(self.key)
            if secret_fields := record.secret_fields(f"{response.body} {response.headers or ''}"):
                request |= {"secret_fields": secret_fields}
            if expires and (record.has_secret or secret_fields):
                answer["secret_hash"] = record.secret_hash(self.key)
        return Draft(REQUEST_ANSWERED, self.key, answer | {"request": request}, expectation=0)


class Decisions(Generic[S]):
    def __init__(self, instance: Instance[S]) -> None:
        self.instance = instance
        self.open: list[OpenDecision] = []
        self._has_warned_of_bus = False

    async def decide(self, decision: Decision[S], terms: Terms, awaited: AwaitedKeys) -> Decided:
        if self.instance.refuses_decisions:
            raise Unanswered(f"{self.instance.source} is stopping, so it has not made this decision; repeat the request")
        self.open.append(call := OpenDecision(awaited))
        try:
            if terms.pending_record:
                call.record = await terms.pending_record.computed()
            return await self._decide(decision, terms, call)
        finally:
            self.open.remove(call)
            call.ended.set()

    async def _decide(self, decision: Decision[S], terms: Terms, call: OpenDecision) -> Decided:
        own_id, may_be_made = terms.id or new_id(), bool(terms.id)
        name = ids.step_name(self.instance.source, own_id)
        looks_first = may_be_made and not terms.is_id_drawn
        if terms.is_id_drawn:
            # How a record is written depends on what the bus says at the start of a connection.
            await self.instance.link.usable()
        while True:
            if looks_first:
                name, first = await self._look_up(own_id)
                if first:
                    return await self._outcome(name, first, terms, call)
            looks_first = True
            try:
                made = await self._make(decision, name, terms, call)
            except Anew:
                may_be_made = True
                continue
            except Exception:
                # Another copy may have been quicker, and this one has failed at its ids or at what it did.
                if not may_be_made or await self._look_up(own_id) == (name, None):
                    raise
                continue
            if isinstance(made, Declined):
                raise made
            return made

    def turn(self) -> Turn[S]:
        return Turn(self.instance.turns_of_decisions, self.instance.states, self.instance, self.instance.turns)

    def step(self, reads: Reads[S]) -> Step[S]:
        definition = self.instance.definition
        return Step(definition.name, reads.current, reads.together, definition.outsides, folded=self.instance.states.counted_types(), reads=reads)

    async def commit(self, events: list[Draft], guards: Guards) -> list[Receipt]:
        era = self.instance.era

        def check() -> None:
            if era != self.instance.era:
                raise Anew()

        # All else in the events of a step is derived, or was checked.
        has_valid_names = all(is_name(name) for event in events for name in (event.id, event.type, event.key))
        receipts = await self.instance.publish(events, guards, check, is_well_formed=has_valid_names)
        for event, receipt in zip(events, receipts):
            self.instance.states.moved(event.key, receipt.version, event.type)
        return receipts

    async def _make(self, decision: Decision[S], name: str, terms: Terms, call: OpenDecision) -> Decided | Declined:
        declined: Declined | None = None

        async def run(reads: Reads[S]) -> Step[S]:
            nonlocal declined
            step, declined = self.step(reads), None
            try:
                await step._take(decision)
            except Declined as error:
                declined, step._events = error, []
            if terms.keeps_result:
                # The result may hold values that were read without a guard, so a forgetting makes the step run again.
                step._has_seen_states = True
                if not terms.keeps_response:
                    step._result = plain(step._result)
            elif not step._events and not (terms.id and declined):
                # Nothing is committed, so nothing is guarded.
                step._read.clear()
            return step

        with self.turn() as turn:
            while True:
                step = await turn.step(run, call.awaited)
                try:
                    if step._events or terms.keeps_result or terms.id and declined:
                        call.was_sent = True
                        return await self._write(step, declined, name, terms, call)
                except Inconsistent:
                    continue
                # It may have found nothing to do because another copy has done it.
                if terms.id and (await self._look_up(terms.id))[1]:
                    raise Anew()
                return declined or Decided(None, False, [], 0, False)

    async def _write(self, step: Step[S], declined: Declined | None, name: str, terms: Terms, call: OpenDecision) -> Decided | Declined:
        service, is_personal = self.instance.source, self.instance.has_personal_fields
        names = RequestNames(service, repeats.UNRECORDED, terms.id or name)
        events, guards = step._demands(name)
        for event in events:
            check_written_key(event.key)
        events = call_keys.assigned(names.correlation, events, in_request=is_personal)
        events = lineages.assigned(service, names.correlation, events, is_personal=is_personal)
        answer = self._answer(names, step, declined, call.record) if declined or terms.keeps_result else None
        batch = [*events, replace(answer, id=f"{name}/{'answer' if events else 0}", expectation=None)] if answer else events
        if terms.trace:
            batch = [replace(event, attributes={**(event.attributes or {}), **terms.trace}) for event in batch]
        wire = self.instance.link.wire
        try:
            receipts = await self.commit(batch, guards)
        finally:
            if wire is not self.instance.link.wire and terms.keeps_response and not declined:
                call.in_doubt.append(step._result)
        # The first copy may have had more events, or values that are forgotten by now.
        if terms.id and receipts[0].is_duplicate:
            raise Anew()
        if declined:
            return declined
        result = step._result if terms.keeps_response else self._read(answer.data["body"]) if answer else None
        return Decided(result, terms.keeps_result, receipts[: len(events)], receipts[-1].position, False)

    async def _look_up(self, id: str) -> tuple[str, Event | None]:
        """How the ids of a decision begin, and its first event if it was made."""
        service = self.instance.source
        first = await self.instance.event(f"{(name := ids.step_name(service, id))}/0")
        if first and (first.causation or first.source != service):
            first = await self.instance.event(f"{(name := ids.spare_name(service, 'decided', id))}/0")
        return name, first

    async def _outcome(self, name: str, first: Event, terms: Terms, call: OpenDecision) -> Decided:
        """What a repeat gets."""
        events: list[Event] = []
        answer: Event | None = first
        if first.type != REQUEST_ANSWERED:
            events.append(first)
            while event := await self.instance.event(f"{name}/{len(events)}"):
                events.append(event)
            answer = await self.instance.event(f"{name}/answer")
        receipts = [Receipt(event.position, event.version, is_duplicate=True) for event in events]
        repeats.check(str(terms.id), call.record, answer, took_effect=bool(events))
        if answer and (refusal := repeats.refusal_in(answer, self._read, has_events=bool(events))):
            raise refusal
        if not answer or (events and not terms.keeps_result):
            return Decided(None, False, receipts, events[-1].position, True)
        has_result = not repeats.is_erased(answer)
        if not terms.keeps_response:
            return Decided(self._read(answer.data["body"]) if has_result else None, has_result, receipts, answer.position, True)
        if own := call.own_response_in(answer):
            return Decided(own, True, receipts, answer.position, False)
        return Decided(repeats.response_in(answer), has_result, receipts, answer.position, True)

    def _answer(self, names: RequestNames, step: Step[S], declined: Declined | None, record: Record | None) -> Draft:
        if declined:
            response = KeptResponse.of_refusal(declined)
        elif isinstance(step._result, KeptResponse):
            response = step._result
        else:
            response = KeptResponse.of_value(record.status if record else 200, step._result)
        answer = names.answer(step, response, record, self.instance.has_annexes)
        if self.instance.annex_version < 2:
            self._leave_out_what_would_not_expire(answer.data)
        check_size(answer.data)
        return answer

    def _leave_out_what_would_not_expire(self, answer: Frame) -> None:
        left_out = [answer.pop(name) for name in ("user_hash", "sent_hash", "headers") if name in answer]
        if left_out and not self._has_warned_of_bus:
            self._has_warned_of_bus = True
            log.warning(
                "repeats of requests lack their headers, and are compared neither by user nor by what was sent, "
                "since this bus would keep those for ever; upgrade the bus"
            )

    def _read(self, body: str) -> Any:
        numbers = self.instance.settings.numbers
        return exact.as_data(exact.loads(body, numbers), numbers)


class Anew(Exception):
    """Ask the log whether the decision was made, and else make it anew."""
