"""Work at intervals."""

from .harness import deposit, event, rule, same, until
from .harness.derived import wide
from .harness.web import reply

# Its second interval lasts from 2017 to 2065.
LONG = 1_500_000_000


def intervals(world, count):
    """The first ticks, each with the number of its interval."""
    events = world.events(2 * count, type="Ticked,RequestAnswered")[: 2 * count]
    same([it["type"] for it in events], ["Ticked", "RequestAnswered"] * count)
    return [(int(kept["data"]["request"]["key"]), tick) for tick, kept in zip(events[::2], events[1::2], strict=True)]


def reported(world):
    """The causes of the failures that the bus was told of."""
    events = world.events(1, type="$TickFailed")
    same({(it["key"], it["data"]["timer"]) for it in events}, {("$ticks/accounts", "sweep")})
    return [it["data"]["cause"] for it in events]


@rule()
def an_interval_takes_effect_once(world):
    """An interval takes effect once, however many instances there are, and not before it begins."""
    world.serve()
    world.service(timer=0.2)
    world.service("two", timer=0.2)
    ticks = intervals(world, len(world.events(type="Ticked")) + 6)
    same(len(dict(ticks)), len(ticks))
    assert all(number * 200_000 <= tick["time"] for number, tick in ticks), ticks


@rule()
def an_interval_is_kept_alike_in_all_languages(world):
    """At the start, tick for the current interval. Keep it under [the key and data](#timers) that all languages use."""
    world.serve()
    world.service(timer=LONG)
    [kept] = world.events(1, type="RequestAnswered")
    name = "accounts-" + wide("request", "accounts", 1, "timer sweep", 0, "1")
    same((kept["key"], kept["correlation"], [it["correlation"] for it in world.events(type="Ticked")]), (f"request-{name}", name, [name]))
    request = {"method": "POST", "route": "timer sweep", "key": "1", "read": {"stopped": 0}, "emitted": 1}
    kept["data"]["request"].pop("viewed", None)
    same(kept["data"], {"hash": wide("content", 1, "timer sweep", 0, ""), "status": 200, "body": "null", "request": request})


@rule()
def of_two_overlapping_ticks_one_counts(world):
    """Of two instances that tick at once, the later one has no effect, whatever it has decided."""
    world.serve()
    relay = world.relay()
    relay.hold("publish")
    slow = world.puppet(instance="one", relay=relay, timer=LONG)
    relay.held()
    world.service("two", timer=LONG)
    intervals(world, 1)
    relay.release()
    relay.until("receipts")
    same((slow.state(), slow.stop(), len(world.events(type="Ticked"))), (0, 0, 1))


@rule()
def a_tick_is_repeated_until_the_present_log_has_it(world):
    """Tick again for the current interval if its outcome is unknown, or the log was replaced."""
    world.serve()
    relay = world.relay()
    relay.hold("publish")
    service = world.puppet(instance="one", relay=relay, timer=LONG)
    relay.held()
    relay.cut()
    intervals(world, 1)
    # The instance has been sent no event, so only its own tick can show it that the log is another.
    relay.until("receipts")
    service.state()
    world.replace_log()
    same(intervals(world, 1)[0][0], 1)


@rule()
def a_restored_interval_has_the_same_ids(world):
    """[Derive a tick's ids](#timers) from interval, type and key, and not from data or versions. They and the keys of its calls
    stay the same over a restore."""
    world.serve()
    world.declare_names()
    world.back_up()
    outside = world.server(lambda _: reply(200))
    world.service(timer=LONG, outside=outside.address)
    world.events(1, type="Heard")
    world.replace_log(event("Noted", "stopped"))
    first, second = [it.headers["idempotency-key"] for it in outside.until(2)]
    [call] = world.events(1, type="CallRequested.accounts.mail")
    same([first, second], [wide("call", call["type"], call["correlation"], "clock", "POST", "/swept", 0)] * 2)
    for it in world.events(3, type="Ticked,CallRequested.accounts.mail,RequestAnswered"):
        same(it["id"], "accounts-" + wide("tick", it["correlation"], it["type"], it["key"], 0))


@rule()
def a_failing_tick_is_told_and_the_next_one_comes(world):
    """Log a tick that fails, and name it in the health check's `failing_timers` until one succeeds. Publish `$TickFailed`, at most once
    a minute. The next interval comes all the same."""
    world.serve()
    world.publish(deposit(1, "stopped"))
    service = world.service(timer=0.1)
    until(lambda: sum("it is tried again" in line for line in service.log[:]) >= 3, "three failed ticks")
    service.logs("the clock is stopped")
    same((world.events(type="Ticked,RequestAnswered"), list(service.failing_timers())), ([], ["sweep"]))
    assert service.failing_timers()["sweep"].endswith("failed in its handler"), "the error's text is only logged"
    world.publish(deposit(-1, "stopped"))
    intervals(world, 1)
    until(lambda: service.failing_timers() is None)
    same(reported(world), ["error"])


@rule()
def a_failed_tick_is_tried_again_within_its_interval(world):
    """Try a failed tick again within its interval: after a second, and then twice as late each time, up to ten minutes."""
    world.serve()
    world.publish(deposit(1, "stopped"))
    world.service(timer=LONG).logs("the clock is stopped")
    world.publish(deposit(-1, "stopped"))
    same(intervals(world, 1)[0][0], 1)


@rule()
def a_tick_that_keeps_starting_again_is_told(world):
    """Tell in the same way of a tick that has started again eight times, and go on with it."""
    world.serve()
    relay = world.relay()

    def overtake(frame):
        if frame["kind"] == "publish" and frame.get("guards"):
            world.publish(deposit(0, "stopped"))
        return frame

    relay.change = overtake
    service = world.service(relay=relay, timer=LONG)
    same((reported(world), list(service.failing_timers())), (["conflicts"], ["sweep"]))
    relay.change = lambda frame: frame
    intervals(world, 1)
    until(lambda: service.failing_timers() is None)


@rule()
def a_refused_tick_is_told(world):
    """So also of a tick that the bus refuses. Go on if it refuses `$TickFailed` too."""
    world.serve()
    relay = world.relay()

    def unknown_to_the_bus(frame):
        return frame | {"events": [it | {"type": "$Unknown"} for it in frame["events"]]} if frame["kind"] == "publish" else frame

    relay.change = unknown_to_the_bus
    service = world.service(relay=relay, timer=LONG)
    same([it["data"] for it in relay.until("publish", 2)["events"]], [{"timer": "sweep", "cause": "refused"}])
    relay.until("receipts", 2)
    world.round_trip()
    same((list(service.failing_timers()), len(relay.all("hello"))), (["sweep"], 1))


@rule("tick-time")
def the_time_of_a_tick_is_the_beginning_of_its_interval(world):
    """The time of a tick is the beginning of its interval."""
    world.serve()
    world.service(timer=0.1)
    for number, tick in intervals(world, 3):
        same(tick["data"], {"time": number * 100_000})
