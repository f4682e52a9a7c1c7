"""Default idempotency keys through chains of handlers."""

from typing import Any

from .harness import event, rule, same, told
from .harness.derived import short_sha, wide
from .harness.web import Server, reply
from .harness.world import World
from .timers import LONG

Event = dict[str, Any]
REQUESTED, LINEAGE = "CallRequested.accounts.mail", "dacapolineage"


def begin(world: World, **settings: object) -> Server:
    world.serve()
    outside: Server = world.server(lambda _: reply(200))
    world.service(outside=outside.address, **settings)
    return outside


def lineages(events: list[Event]) -> list[str]:
    found = [it["attributes"][LINEAGE].split("@", 1) for it in events]
    same([end for _, end in found], [it["id"][-8:] for it in events])
    return [lineage for lineage, _ in found]


def sent_keys(outside: Server, count: int) -> list[str]:
    return [it.headers["idempotency-key"] for it in outside.until(count)]


@rule()
def an_event_more_or_fewer_in_a_chain_changes_no_other_key(world: World) -> None:
    """Give each emitted event its [lineage](#calls), and derive the keys of its calls from that. Another event more or fewer, in any
    step before a call, does not change the call's key. That holds across a timer too."""
    outside = begin(world)

    def month(*members: str) -> Event:
        invoices = []
        for member in members:
            timer = {"type": "Told", "name": "due", "after": 0.001, "data": {"emit": [], "calls": [{"path": "/"}]}}
            invoices.append(event("Told", member, {"emit": [event("Made", it) for it in members], "calls": [], "timers": [timer]}))
        return {**told("club", invoices), "id": "may"}

    def key(member: str) -> str:
        invoice = short_sha("may", "accounts", "Told", member, 0)
        fired = short_sha(short_sha(invoice, "accounts", "$TimerSet", member, "due", 0))
        return str(wide("call", REQUESTED, fired, member, "POST", "/", 0))

    world.publish(month("ann", "bob"))
    world.events(2, type="Heard")
    same(set(sent_keys(outside, 2)), {key("ann"), key("bob")})
    world.replace_log(month("bob"))
    same(sent_keys(outside, 3)[2], key("bob"))


@rule()
def a_response_continues_the_lineage_of_its_call(world: World) -> None:
    """Count only events that agree in type and key, and calls that also ask for the same. Continue a call's lineage in its response."""
    begin(world)
    calls = [{"path": "/a"}, {"path": "/b"}, {"path": "/b", "idempotency_key": "mine"}, {"path": "/b"}]
    world.publish(told("k", [event("Made", it) for it in "xéx"], calls, id="é😀@"))
    made = [short_sha("é😀@", "accounts", "Made", *it) for it in [("x", 0), ("é", 0), ("x", 1)]]
    same(lineages(world.events(3, type="Made")), made)
    details = [("/a", "", 0), ("/b", "", 0), ("/b", "mine", 0), ("/b", "", 1)]
    asked = [short_sha("é😀@", "accounts", REQUESTED, "k", "Answered", "POST", *it) for it in details]
    same(lineages(world.events(4, type="Heard")), [short_sha(short_sha(it), "accounts", "Heard", "k", 0) for it in asked])


@rule()
def versions_share_their_calls_whatever_their_keys_are(world: World) -> None:
    """Derive the fact of a public event from the lineage of its cause. Without a keyed fact, derive its calls' keys from that fact.
    Derive the lineages of the events that it causes from its own."""
    outside = begin(world)
    world.publish(told("start", [told("order-7", [event("v1.Placed", "v1/7"), event("v2.Placed", "v2/user-3")])], id="start"))
    fact = wide("fact", 2, "accounts", "Placed", short_sha("start", "accounts", "Told", "order-7", 0), 0)
    same([it["attributes"]["dacapofact"] for it in world.events(2, type="v1.Placed,v2.Placed")], [fact] * 2)
    for it in ("v1/7", "v2/user-3"):
        world.publish(told(it, [event("Made", "m")], [{"path": "/"}], id=it, attributes={"dacapofact": fact, LINEAGE: f"of {it}@{it}"}))
    same(sent_keys(outside, 2), [wide("call", REQUESTED, fact, "\n", "POST", "/", 0)] * 2)
    assert short_sha("of v1/7", "accounts", "Made", "m", 0) in lineages(world.events(2, type="Made"))


def keys_for(world: World, outside: Server, *emitted: tuple[str, str]) -> list[str]:
    """Has one step emit events of these types and keys in a new log, and returns the sorted keys of their calls."""
    before = len(outside.requests)
    world.replace_log({**told("club", [event(*it) for it in emitted]), "id": "may"})
    world.events(len(emitted), type="Heard")
    return sorted(sent_keys(outside, before + len(emitted))[before:])


def key_of(*cause: str | int) -> str:
    return str(wide("call", REQUESTED, wide(*cause), "\n", "POST", "/placed", 0))


@rule()
def a_versioned_event_for_each_customer_counts_by_its_key(world: World) -> None:
    """Give public events their [keyed facts](#calls), so that one customer fewer changes no other call's key. The versions of one
    step share that of the earliest."""
    outside = begin(world, versions=["v9.Due", "v10.Due", "v1.Owed"])
    ann, bob = (key_of("keyed", "accounts", "Due", "may", f"\t/{it}", 0) for it in ("ann", "bob"))
    both = [("v10.Due", "card-1"), ("v10.Due", "card-2"), ("v9.Due", "v9/ann"), ("v9.Due", "v9/bob")]
    same(keys_for(world, outside, *both), sorted([ann, bob] * 2))
    owed = [key_of("keyed", "accounts", "Owed", "may", "bob", place) for place in range(2)]
    same(keys_for(world, outside, *both[1::2], *[("v1.Owed", "bob")] * 2), sorted([bob, bob, *owed]))


@rule()
def a_version_that_another_service_may_pair_counts_by_its_fact(world: World) -> None:
    """Give no keyed facts until an event is not on the handled event's key. Ignore that of a lone version if you take another too."""
    outside = begin(world, versions=["v1.Due", "v2.Due", "v1.Placed"])
    facts = [("Due", 0), ("Placed", 0), ("Placed", 1)]
    keys = [key_of("fact", 2, "accounts", stream, "may", place) for stream, place in facts]
    placed = [("v1.Placed", key) for key in ("orders.v1/club", "club", "bob")]
    same(keys_for(world, outside, ("v2.Due", "ann"), *placed), sorted([*keys, key_of("keyed", "accounts", "Placed", "may", "bob", 0)]))


@rule()
def an_event_without_a_lineage_of_its_own_is_known_by_its_id(world: World) -> None:
    """Ignore a lineage that was copied from another event. If a call has none, give none to its response."""
    outside = begin(world)
    world.publish(told("k", calls=[{"path": "/"}], id="copy", attributes={LINEAGE: f"{short_sha('any')}@original"}))
    same(sent_keys(outside, 1), [wide("call", REQUESTED, "copy", "k", "POST", "/", 0)])
    call = {"to": "mail", "request": {"method": "POST", "path": "/"}, "deadline_ms": 600_000, "timeout_ms": 10_000}
    world.publish(event(REQUESTED, "old", {"call": call, "answer": "Answered"}))
    same(world.events(1, type="Answered", key="old")[0].get("attributes"), None)


@rule()
def a_repeated_request_gives_its_events_their_lineages_again(world: World) -> None:
    """Derive the lineages of a request's events from its idempotency key, and not from their data."""
    world.serve()
    service = world.service()
    service.request("first", 1, otherwise="decline")
    [former] = lineages(world.events(1, type="Declined"))
    world.replace_log()
    service.request("other", 1, otherwise="decline")
    service.request("first", 2, otherwise="decline")
    same([it == former for it in lineages(world.events(2, type="Declined"))], [False, True])


@rule()
def a_lineage_holds_no_personal_value(world: World) -> None:
    """In a tick, give lineages only to timers and calls. If the log declares personal fields, leave out a call's path and own key."""
    begin(world, timer=LONG, personal=True)
    [call] = world.events(1, type=REQUESTED)
    same(lineages([call]), [short_sha(call["correlation"], "accounts", REQUESTED, "clock", "Answered", "POST", 0)])
    same([it.get("attributes") for it in world.events(2, type="Ticked,RequestAnswered")], [None, None])
