"""Outages, pauses and orderly stops: what waits is not lost."""

import time

from .ages import DAY, begin, tell_time
from .calls import REQUESTED, barrier, outcomes
from .harness import PATIENCE, deposit, order, rule, same, told, until
from .harness.web import ask, reply
from .refusals import heard, in_turn

GIVE_BACK = 2**53 - 3
GIVEN_BACK = {"reason": "", "pause_ms": 0, "untried": True}


def call(key, path=None, **more):
    return told(key, calls=[{"path": path or f"/{key}", "timeout": PATIENCE, **more}])


def delivered_calls(service, count):
    def look():
        calls = [it["event"] for it in service.relay.all("deliver") if it["event"]["type"] == REQUESTED]
        return len(calls) >= count and calls

    return until(look, f"{count} deliveries of calls")


def hold_calls(world, keys, **settings):
    """The call of `first` is under way until the barrier is set, and those of the keys wait for their turns."""
    answered = barrier(world)
    service, outside = begin(world, lambda _: answered.wait() and reply(200), at_once=1, **settings)
    world.publish(call("first"))
    outside.until(1)
    world.publish(*map(call, keys))
    delivered_calls(service, 1 + len(keys))
    return service, outside, answered


def breaking(request):
    """The path `/201-/500/200` responds with a 201 whose body breaks off, with 500, and from then on with a whole 200."""
    statuses = request.path.split("/")[1:]
    status = statuses[min(request.earlier, len(statuses) - 1)]
    return reply(status[:3], b"whole", content_length=99 if status.endswith("-") else 5)


def summary(outcome):
    return outcome.get("status"), outcome["body"], outcome.get("in_doubt", False)


@rule()
def parked_keys_heal_by_default(world):
    """Say `retry_parked` in `hello`, unless the service has switched that off. Handle a probe like any other delivery. What was
    parked before the first such `hello` is not probed."""
    # The first probe comes after a third of the delivery deadline.
    world.serve(failures_max=2, backoff_first=1, delivery_deadline=3000)
    plain = world.service(retry_parked=False)
    world.publish(deposit(3), order("old", needs="bob"))
    world.events(1, type="$Parked")
    same((plain.relay.until("hello").get("retry_parked", False), plain.stop()), (False, 0))
    service = world.service("two")
    same(service.relay.until("hello")["retry_parked"], True)
    world.publish(order("a", needs="bob"), order("b", needs="bob"))
    world.events(3, type="$Parked")
    world.publish(deposit(1, "bob"))
    same(world.decided(2), [("Withdrawn", 1)] * 2)
    same([it["key"] for it in world.ask("GET", "services/accounts/lanes?parked=true")["lanes"]], ["old"])


@rule()
def a_wait_at_the_bus_uses_up_no_deadline(world):
    """Go by the `deadline_ms` of a call's latest delivery. The bus has added the time in which no attempt could be made."""
    service, _ = begin(world, in_turn)
    tell_time(service.relay, 900, applies=lambda frame: frame["token"]["attempt"] > 1)
    aged = service.relay.change

    def excused(frame):
        if frame["kind"] != "deliver" or (late := aged(frame)) is frame:
            return frame
        late["event"]["data"]["call"]["deadline_ms"] += 900_000
        return late

    same(outcomes(world, ["/503/503/201"])["/503/503/201"].get("status"), None)
    service.relay.change = excused
    same(outcomes(world, ["/503/503/200"])["/503/503/200"].get("status"), 200)


@rule()
def an_attempt_that_cannot_have_acted_uses_up_no_default_deadline(world):
    """After 425, 429, or an attempt that was not sent, let the default deadline begin anew, for up to 30 days. It is the default if it is
    600,000 ms, or the call has `dacapodefaultdeadline`, unless the call has `deadline_stated`."""
    service, _ = begin(world, in_turn)

    def status(path, **more):
        return outcomes(world, [path], **more)[path].get("status")

    tell_time(service.relay, 86400, applies=lambda frame: frame["token"]["attempt"] > 1)
    same([status("/429/425/503/201"), status("/429/429/201", deadline=900), status("/503/429/201")], [201, None, 201])
    same(status("/429/425/201", deadline=600), None)
    tell_time(service.relay, 31 * 86400, applies=lambda frame: frame["token"]["attempt"] > 1)
    same(status("/429/429/200"), None)


@rule()
def a_wait_for_a_turn_uses_up_no_deadline(world):
    """Add to a call's deadline the time that it has waited for its turn."""
    answered = barrier(world)
    service, outside = begin(world, lambda it: answered.wait() and in_turn(it), at_once=1)
    world.publish(call("first", "/200"))
    outside.until(1)
    world.publish(call("second", "/429/200", deadline=3))
    delivered_calls(service, 2)
    time.sleep(3.2)
    answered.set()
    same(heard(world, "second"), [(200, "done")])


@rule()
def a_later_deadline_is_no_other_log(world):
    """A delivered call differs from the event in the log. Do not take that for another log after a reconnect."""
    answered = barrier(world)
    service, outside = begin(world, lambda it: answered.wait() and in_turn(it))
    world.ask("POST", "services/accounts.mail/pause")
    world.publish(call("late", "/200"))
    [stored] = world.events(1, type=REQUESTED)
    # The bus adds no wait below a second.
    time.sleep(1.1)
    world.ask("POST", "services/accounts.mail/resume")
    outside.until(1)
    assert delivered_calls(service, 1)[0]["data"]["call"]["deadline_ms"] > stored["data"]["call"]["deadline_ms"]
    service.relay.cut()
    service.relay.until("ready", 4)
    answered.set()
    # After a restore, this refusal would be in doubt.
    world.publish(call("next", "/404"))
    same(heard(world, "late") + heard(world, "next"), [(200, "done"), (404, "refused")])


@rule()
def a_pause_says_whether_its_call_is_untried(world):
    """Say `untried` in a pause if no attempt can have acted, the call is not asked again, and it has met no 409."""
    service, _ = begin(world, in_turn)
    expected = {"/429/200": [True], "/429/503/429/200": [True, False, False], "/closed/200": [False], "/409/200": [False]}
    outcomes(world, expected)
    positions = {it["key"]: it["position"] for it in world.events(type=REQUESTED)}
    same({path: [it.get("untried", False) for it in service.relay.all("nack", position=positions[path])] for path in expected}, expected)


@rule()
def a_paused_courier_gives_its_calls_back(world):
    """When the bus asks for them, give back all calls that have no attempt under way: by a `nack` with an empty reason and a `pause_ms`
    of 0. Begin no attempt until the next `deliver`."""
    service, outside, answered = hold_calls(world, "abc", key_lifetime=0)
    world.ask("POST", "services/accounts.mail/pause")
    service.relay.until("nack", 3, **GIVEN_BACK)
    answered.set()
    same((heard(world, "first"), service.health(), len(outside.requests)), ([(200, "done")], 200, 1))
    world.ask("POST", "services/accounts.mail/resume")
    same(([heard(world, key) for key in "abc"], len(outside.requests)), ([[(200, "done")]] * 3, 4))


@rule()
def a_release_loses_no_call_that_is_made_at_most_once(world):
    """At SIGTERM, give calls back in the same way. A delivery adds no doubt if its `dacapountried` equals its `attempt`. So with a key
    lifetime of 0, a call is sent at most once, and a release loses none."""
    one, outside, answered = hold_calls(world, ["a", "b", "stale"], key_lifetime=0)
    one.process.terminate()
    one.relay.until("nack", 3, **GIVEN_BACK)
    answered.set()
    same(one.ended(), 0)

    def outdate(frame):
        if frame["kind"] == "deliver" and (frame["event"]["type"], frame["event"]["key"]) == (REQUESTED, "stale"):
            return frame | {"event": frame["event"] | {"attributes": frame["event"]["attributes"] | {"dacapountried": "1"}}}
        return frame

    (relay := world.relay()).change = outdate
    world.service("two", relay=relay, outside=outside.address, key_lifetime=0)
    same([heard(world, key) for key in ("first", "a", "b", "stale")], [[(200, "done")]] * 3 + [[(None, "unknown")]])
    same(sorted(it.path for it in outside.requests), ["/a", "/b", "/first"])


@rule()
def a_restart_of_the_bus_loses_no_call_that_is_made_at_most_once(world):
    """A bus that ends asks for the calls too. `dacapountried` also counts for a call that was in the log when its bus started."""
    service, outside, answered = hold_calls(world, "ab", key_lifetime=0)
    world.bus.terminate()
    service.relay.until("nack", 2, **GIVEN_BACK)
    answered.set()
    world.bus.wait()
    world.serve()
    same(([heard(world, key) for key in ("first", "a", "b")], len(outside.requests)), ([[(200, "done")]] * 3, 3))


@rule()
def a_crash_costs_only_open_attempts(world):
    """With a key lifetime of 0, say `notes_attempts` in `hello`. Before each attempt, send an `extend` with `attempts`, and then a
    `read`. Begin when that has its response, if the delivery is still open."""
    world.serve(grace=0)
    never = barrier(world)
    outside = world.server(lambda it: ("open" not in it.path or never.wait()) and reply(200))
    for victim in ("bus", "service"):
        open_call, waiting = f"open-{victim}", [f"{victim}-{n}" for n in range(3)]
        service = world.service(victim, outside=outside.address, key_lifetime=0, at_once=1)
        sent = len(outside.requests)
        world.publish(call(open_call))
        outside.until(sent + 1)
        world.publish(*map(call, waiting))
        delivered_calls(service, 4)
        if victim == "bus":
            world.kill_bus()
        service.kill()
        if victim == "bus":
            world.serve(grace=0)
        other = world.service(f"after-{victim}", outside=outside.address, key_lifetime=0)
        same([heard(world, key) for key in (open_call, *waiting)], [[(None, "unknown")]] + [[(200, "done")]] * 3)
        same((len(outside.requests), other.stop()), (sent + 4, 0))


@rule()
def an_attempt_waits_for_its_note(world):
    """So begin no attempt whose note the bus has not confirmed. A call whose attempts were all turned away stays untried through a crash."""
    answers = iter([reply(429, retry_after=300)])
    service, outside = begin(world, lambda _: next(answers, None) or reply(200), key_lifetime=0)
    world.publish(call("busy"))
    service.relay.until("nack", untried=True)
    service.relay.hold("extend", "attempts")
    world.publish(call("unnoted"))
    service.relay.held()
    world.round_trip()
    world.kill_bus()
    service.kill()
    same(len(outside.requests), 1)
    world.serve()
    world.service("two", outside=outside.address, key_lifetime=0)
    same(([heard(world, key) for key in ("busy", "unnoted")], len(outside.requests)), ([[(200, "done")]] * 2, 3))


@rule()
def a_missing_note_proves_nothing_beside_a_courier_without_notes(world):
    """A crash leaves all waiting calls in doubt once a courier without `notes_attempts` has connected, and so does a restore."""
    never = barrier(world)
    noting, outside = begin(world, lambda _: never.wait() and reply(200), key_lifetime=0, at_once=1)
    world.publish(call("first"), call("restored"))
    delivered_calls(noting, 2)
    world.back_up()
    world.kill_bus()
    noting.kill()
    world.replace_log()
    noting = world.service("two", outside=outside.address, key_lifetime=0)
    same((heard(world, "restored"), noting.stop()), ([(None, "unknown")], 0))
    plain = world.service("three", outside=outside.address)
    sent = len(outside.requests)
    world.publish(call("plain"))
    outside.until(sent + 1)
    world.kill_bus()
    plain.kill()
    world.serve()
    world.service("four", outside=outside.address, key_lifetime=0)
    same((heard(world, "plain"), len(outside.requests)), ([(None, "unknown")], sent + 1))


@rule()
def a_courier_that_ends_gives_back_what_still_comes(world):
    """After SIGTERM, answer each further `deliver` with `credit` 0, and give its call back. Wait at most a second for the bus to ask for
    the calls, since it may hang."""
    answered = barrier(world)
    service, outside = begin(world, lambda _: answered.wait() and reply(200))
    world.publish(call("first"))
    outside.until(1)
    service.relay.change = lambda frame: None if frame.get("request") == GIVE_BACK else frame
    service.relay.hold("deliver", REQUESTED)
    world.publish(call("late"))
    service.relay.held()
    service.process.terminate()
    service.relay.until("events", request=GIVE_BACK)
    credits = len(service.relay.all("credit", credit=0))
    service.relay.release()
    service.relay.until("nack", **GIVEN_BACK)
    service.relay.until("credit", credits + 1, credit=0)
    answered.set()
    same((service.ended(), len(service.relay.all("bye")), len(outside.requests)), (0, 2, 1))
    same([it["key"] for it in world.events(type="Answered")], ["first"])


@rule()
def a_broken_body_is_asked_for_again(world):
    """With a key lifetime above 0, repeat a call whose 2xx has a body that breaks off. Keep its delivery meanwhile. Unless a whole 2xx
    comes, respond with the first status and an empty body: at the third broken body, or at any other ending."""
    service, outside = begin(world, breaking, key_lifetime=DAY)
    done = (201, "", False)
    expected = {"/201-/200": (200, "whole", False), "/201-/500/200": (200, "whole", False), "/201-/200-": done, "/201-/400": done}
    found = outcomes(world, expected) | outcomes(world, ["/201-/503"], deadline=0.5)
    same({path: summary(it) for path, it in found.items()}, expected | {"/201-/503": done})
    same(([sum(it.path == path for it in outside.requests) for path in expected], service.relay.all("nack")), ([2, 3, 3, 2], []))


@rule()
def a_broken_body_stays_done_at_a_stop(world):
    """SIGTERM is such an ending: complete that call, and do not give it back."""
    service, outside = begin(world, lambda it: reply(503, retry_after=300) if it.earlier else breaking(it), key_lifetime=DAY)
    world.publish(call("k", "/201-"))
    outside.until(2)
    same((service.stop(), [summary(it["data"]) for it in world.events(type="Answered")]), (0, [(201, "", False)]))


@rule()
def a_body_is_asked_for_again_only_if_that_is_safe(world):
    """Without such a key lifetime, repeat only a request that reads. A body that is late counts as broken."""
    _, outside = begin(world, breaking, key_lifetime=0)
    same((summary(outcomes(world, ["/201-/200"])["/201-/200"]), len(outside.requests)), ((201, "", False), 1))
    outside.keeps_connections = True
    same(summary(outcomes(world, ["/200-/200"], method="GET", timeout=0.5)["/200-/200"]), (200, "whole", False))


@rule()
def a_request_that_took_effect_gets_its_response_at_a_stop(world):
    """At SIGTERM, finish the requests that are open, also over a new connection. Meanwhile refuse new ones, and fail the health check."""
    world.serve(grace=0)
    service = world.service()
    service.relay.hold("receipts")
    n = service.begin_request("open", 0)
    service.relay.held()
    service.process.terminate()
    until(lambda: service.health() == 503, "the health check fails")
    if service.has_routes:
        same(ask(service.port, "POST", "/decide", {"account": "ann", "amount": 0}, {"Idempotency-Key": "new"})[0], 503)
    else:
        same(service.request("new", 0), ("Unanswered", None))
    service.relay.cut()
    until(lambda: n in service.all("n"), "the response")
    same((service.answer(n)[0], service.ended(), world.decided()), ("Done", 0, [("Withdrawn", 0)]))


@rule()
def a_service_that_waits_for_a_call_refuses_requests(world):
    """Go on refusing them until the last attempt of a call has ended."""
    service, _, answered = hold_calls(world, "a")
    service.process.terminate()
    service.relay.until("bye")
    for _ in range(5):
        time.sleep(0.05)
        same(service.health(), 503)
        if service.has_routes:
            same(ask(service.port, "POST", "/decide", {"account": "ann", "amount": 0}, {"Idempotency-Key": "new"})[0], 503)
        else:
            same(service.request("new", 0), ("Unanswered", None))
    answered.set()
    same(service.ended(), 0)
