"""Work at intervals."""

from .harness import deposit, rule, same
from .harness.derived import wide

# Its second interval lasts from 2017 to 2065.
LONG = 1_500_000_000


def intervals(world, count):
    """The first ticks, each with the number of its interval."""
    events = world.events(2 * count, type="Ticked,RequestAnswered")[: 2 * count]
    same([it["type"] for it in events], ["Ticked", "RequestAnswered"] * count)
    return [(int(kept["data"]["request"]["key"]), tick) for tick, kept in zip(events[::2], events[1::2], strict=True)]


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
    world.puppet(instance="one", relay=relay, timer=LONG)
    relay.held()
    relay.cut()
    intervals(world, 1)
    world.round_trip()
    world.replace_log()
    same(intervals(world, 1)[0][0], 1)


@rule()
def a_failing_tick_is_logged_and_the_next_one_comes(world):
    """Log a tick that fails. The next interval comes all the same."""
    world.serve()
    world.publish(deposit(1, "stopped"))
    world.service(timer=0.2).logs("the clock is stopped")
    same(world.events(type="Ticked,RequestAnswered"), [])
    world.publish(deposit(-1, "stopped"))
    intervals(world, 1)


@rule("tick-time")
def the_time_of_a_tick_is_the_beginning_of_its_interval(world):
    """The time of a tick is the beginning of its interval."""
    world.serve()
    world.service(timer=0.1)
    for number, tick in intervals(world, 3):
        same(tick["data"], {"time": number * 100_000})
