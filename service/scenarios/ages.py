"""Calls that are too old to be sent, and the clock that tells."""

import json

from .calls import REQUESTED, barrier, outcomes
from .harness import PATIENCE, event, rule, same, told, until
from .harness.web import reply
from .refusals import heard, in_turn

DAY = 86_400


def begin(world, answer, **settings):
    world.serve(grace=0)
    outside = world.server(answer)
    return world.service(outside=outside.address, **settings), outside


def tell_time(relay, seconds, *, of_commit=0, applies=lambda frame: True):
    """Adds seconds to the bus's time in each delivery of a call, and to the time of the call itself."""

    def change(frame):
        if frame["kind"] != "deliver" or frame["event"]["type"] != REQUESTED or not applies(frame):
            return frame
        call = frame["event"]
        attributes = call["attributes"] | {"dacapodelivered": str(int(call["attributes"]["dacapodelivered"]) + seconds * 10**6)}
        return frame | {"event": call | {"attributes": attributes, "time": call["time"] + of_commit * 10**6}}

    relay.change = change


def unknown_keys(world):
    [courier] = [it for it in world.ask("GET", "why")["services"] if it["name"] == "accounts.mail"]
    return sorted(it["key"] for it in courier.get("unknown_calls", []))


@rule()
def a_call_in_doubt_is_not_sent_after_its_key_is_forgotten(world):
    """After an outside's key lifetime, send no call that may have acted, unless it only reads. Respond without `status`, with an `error`
    that begins with "not sent again". Write the lifetime into each call, as `dacapokeylifetime`."""
    service, outside = begin(world, in_turn, key_lifetime=DAY, hold=True)
    tell_time(service.relay, 3 * DAY, applies=lambda frame: frame["token"]["attempt"] > 2)
    found = outcomes(world, ["/504/401/201"]) | outcomes(world, ["/401/401/201"]) | outcomes(world, ["/504/401/200"], method="GET")
    same([it.get("status") or it["error"][:14] for it in found.values()], ["not sent again", 201, 200])
    same(len(outside.requests), 8)
    same({it["attributes"]["dacapokeylifetime"] for it in world.events(type=REQUESTED)}, {"86400000"})
    world.kill_bus()
    world.serve()
    same(unknown_keys(world), ["/504/401/201"])


@rule()
def the_key_lifetime_also_holds_for_calls_of_an_earlier_release(world):
    """Go by your own key lifetime, also for a call that has none in the log. A call that has only waited for a courier is sent."""
    never = barrier(world)
    one, outside = begin(world, lambda it: (it.earlier or never.wait()) and reply(201))
    world.publish(told("before", calls=[{"path": "/", "timeout": PATIENCE}]))
    outside.until(1)
    one.kill()
    until(lambda: not world.instances(), "the instance is gone")
    world.publish(event(REQUESTED, "after", world.events(type=REQUESTED)[0]["data"]))
    tell_time(relay := world.relay(), 3 * DAY)
    world.service("two", relay=relay, outside=outside.address, key_lifetime=DAY)
    same((heard(world, "before") + heard(world, "after"), len(outside.requests)), ([(None, "unknown"), (201, "done")], 2))


@rule()
def a_call_that_is_asked_again_has_the_age_of_the_first(world):
    """Count the key lifetime from the key's first call with that idempotency key that was not certainly refused. With n of those,
    respond no sooner than (2 ** n - 1) tenths of a second after the commit, or ten minutes."""
    service, outside = begin(world, in_turn, key_lifetime=DAY)
    calls = [{"path": path, "idempotency_key": path} for path in ("/424", "/201", "/402/201")]
    world.publish(told("k", calls=[*calls, calls[0]]))
    same(heard(world, "k", 4), [(424, "unknown"), (201, "done"), (402, "refused"), (424, "unknown")])
    tell_time(service.relay, 3 * DAY, of_commit=3 * DAY)
    world.publish(told("k", calls=[*calls, {"path": "/200", "idempotency_key": "new"}, calls[0]]))
    same([status for status, _ in heard(world, "k", 9)[4:]], [None, None, 201, 200, None])
    same(len(outside.requests), 6)
    waited = world.events(type="Answered")[-1]["time"] - world.events(type=REQUESTED)[-1]["time"]
    assert waited >= 690_000, waited


@rule()
def a_long_history_of_calls_is_read_once(world):
    """Read all pages of those earlier calls. For the key's next call, read only what is new."""
    world.serve(read_page_events=100)
    outside = world.server(lambda _: reply(201))
    service = world.service(outside=outside.address, key_lifetime=DAY)
    world.publish(told("k", calls=[{"path": "/", "idempotency_key": str(n)} for n in range(260)]))
    world.events(260, type="Answered")
    tell_time(service.relay, 3 * DAY)
    world.publish(told("k", calls=[{"path": "/", "idempotency_key": "259"}]))
    same(world.events(261, type="Answered")[-1]["data"].get("status"), None)
    same(sum(REQUESTED in json.dumps(it) and not it["what"]["key"].get("after") for it in service.relay.all("read")), 1)


@rule()
def a_call_that_a_restore_has_lost_keeps_its_age(world):
    """Count the key lifetime from a call's `dacaporepeats`, which the bus gives to what is emitted again after a restore.
    Delay its response as if n were at least 5."""
    service, outside = begin(world, lambda _: reply(201), key_lifetime=DAY)
    service.relay.hold("complete")
    world.publish(told("lost", calls=[{"path": "/"}]))
    service.relay.held()
    world.back_up()
    service.relay.release()
    same(heard(world, "lost"), [(201, "done")])
    tell_time(service.relay, 3 * DAY)
    world.replace_log(told("new", calls=[{"path": "/"}]))
    same((heard(world, "lost") + heard(world, "new"), len(outside.requests)), ([(None, "unknown"), (201, "done")], 2))


@rule()
def a_fork_that_redelivers_keeps_the_age_of_calls(world):
    """That also holds in a fork that handles old events again."""
    one, outside = begin(world, lambda _: reply(201))
    position = world.publish(told("k", calls=[{"path": "/"}]))
    heard(world, "k")
    one.kill()
    world.kill_bus()
    world.dacapo("fork", "bus.db", "fork.db", "--at", str(position), "--redeliver")
    for file in world.folder.glob("bus.db*"):
        file.unlink()
    (world.folder / "fork.db").rename(world.folder / "bus.db")
    world.serve()
    tell_time(relay := world.relay(), 3 * DAY)
    world.service("two", relay=relay, outside=outside.address, key_lifetime=DAY)
    same((heard(world, "k"), len(outside.requests)), ([(None, "unknown")], 1))


@rule()
def without_a_key_lifetime_repeats_are_held(world):
    """Without a key lifetime, say at the start which line to add. Pause a call that may have acted, or repeats one that may have, unless
    it only reads. Make all others. A lifetime of 10,000,000,000 s means for ever."""
    service, outside = begin(world, in_turn, key_lifetime=None)
    service.logs("mail has no key lifetime")
    world.publish(told("lost", calls=[{"path": "/504/201"}]), told("busy", calls=[{"path": "/429/202"}]))
    world.publish(told("read", calls=[{"path": "/504/200", "method": "GET"}]))
    world.publish(told("again", calls=[{"path": path, "idempotency_key": "a"} for path in ("/203", "/204")]))
    same([heard(world, key) for key in ("busy", "read", "again")], [[(202, "done")], [(200, "done")], [(203, "done")]])

    def held():
        [courier] = [it for it in world.ask("GET", "why")["services"] if it["name"] == "accounts.mail"]
        return sorted(it["key"] for it in courier["calls"] if "key lifetime" in (it["last_status"] or ""))

    until(lambda: held() == ["again", "lost"], "both are held")
    same((service.stop(), sorted(it.path for it in outside.requests if it.path in ("/504/201", "/204"))), (0, ["/504/201"]))
    tell_time(relay := world.relay(), 20 * DAY)
    world.service("two", relay=relay, outside=outside.address, key_lifetime=1e10)
    same((heard(world, "lost"), heard(world, "again", 2)[1]), ([(201, "done")], (204, "done")))


@rule()
def ages_are_by_the_clock_of_the_bus(world):
    """Say `courier` in `hello`, and judge deadline, expiry and key lifetime by the `dacapodelivered` of deliveries. If only your own
    clock says that an attempt is too late, pause the call for 0 ms, and believe its next delivery."""
    service, outside = begin(world, in_turn, key_lifetime=DAY)
    # This delivery has waited for three days, and the next one is fresh.
    service.relay.hold("nack")
    tell_time(service.relay, -3 * DAY, of_commit=-3 * DAY)
    world.publish(told("stale", calls=[{"path": "/201", "expiry": 600}]))
    service.relay.held()
    tell_time(service.relay, 0, of_commit=-3 * DAY)
    service.relay.release()
    same((heard(world, "stale"), outside.requests), ([(None, "unknown")], []))
    # The courier's clock is three days ahead.
    tell_time(service.relay, -3 * DAY, of_commit=-3 * DAY)
    for path in ("/504/201", "/201"):
        same(outcomes(world, [path], expiry=600)[path].get("status"), 201)
    same(len(service.relay.all("nack", pause_ms=0)), 2)


@rule()
def a_bus_that_tells_no_time_is_too_old(world):
    """If a call comes without `dacapodelivered`, make no attempt, end, and say that the bus is too old. But make a call whose
    attributes have no room for it within their 65,536 bytes."""
    service, outside = begin(world, lambda _: reply(201))

    def deliver_without_time(*, is_full):
        def change(frame):
            if frame["kind"] != "deliver" or frame["event"]["type"] != REQUESTED:
                return frame
            attributes = {name: it for name, it in frame["event"]["attributes"].items() if name != "dacapodelivered"}
            if is_full:
                room = 65_520 - len("".join(["padding", *attributes, *attributes.values()]))
                attributes["padding"] = "é" * (room // 2)
            return frame | {"event": frame["event"] | {"attributes": attributes}}

        service.relay.change = change

    deliver_without_time(is_full=True)
    same(outcomes(world, ["/full"])["/full"]["status"], 201)
    deliver_without_time(is_full=False)
    world.publish(told("k", calls=[{"path": "/never"}]))
    same(service.ended(), 77)
    service.logs(
        "the courier accounts.mail cannot make calls: the bus is older than 0.8.0, since it delivered a call without its time; "
        "upgrade the bus, then start this service again"
    )
    same(([it.path for it in outside.requests], service.relay.all("nack"), len(service.relay.all("hello"))), (["/full"], [], 2))


@rule()
def a_connection_that_was_idle_is_not_used_again(world):
    """A gateway may drop a connection without a word. Send no call on one that has been idle for half a second."""
    ended = barrier(world)
    _, outside = begin(world, lambda _: reply(402, connection="keep-alive"), keep_connections=True)
    outside.shutdown_request = lambda connection: ended.wait() and connection.close()
    outcomes(world, ["/first"])
    ended.wait(0.6)
    same(outcomes(world, ["/second"])["/second"], {"status": 402, "body": ""})
