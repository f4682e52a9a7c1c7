"""Timers for keys."""

from .harness import event, rule, same

DAY = 24 * 3600
# In 2001, in microseconds.
PAST = 1_000_000_000_000_000


def with_timers(key, *timers):
    return event("Told", key, {"emit": [], "calls": [], "timers": timers})


def echo(data, **when):
    return {"type": "Echo", "data": data, **when}


@rule()
def timers_are_the_same_events_in_all_languages(world):
    """Schedule with `$TimerSet` and cancel with `$TimerCancelled`, on the timer's key and in the step's commit. The name defaults to
    the type. Handle the event that fires like any other, although it has your source."""
    world.serve()
    world.service()
    timers = [echo(1, name="far", after=DAY), echo(2, name="gone", at=PAST), {"cancel": "gone"}, echo(3, after=0.05)]
    completion = world.handled(world.publish(with_timers("k", *timers)))
    asked = world.events(4, type="$TimerSet,$TimerCancelled", key="k")
    same([it["position"] for it in asked], completion["produced"])
    written = [echo(1, name="far", after_ms=DAY * 1000), timers[1], {"name": "gone"}, echo(3, name="Echo", after_ms=50)]
    same([it["data"] for it in asked], written)
    same([(it["data"], it["correlation"]) for it in world.events(1, type="Echoed")], [(3, asked[0]["correlation"])])


@rule()
def a_timer_replaces_none_of_its_own_step(world):
    """A step fails if it sets one key and name to two timers, unless it has cancelled the first."""
    world.serve()
    service = world.service()
    world.handled(world.publish(with_timers("a", echo(1, after=DAY), {"cancel": "Echo"}, echo(2, after=DAY))))
    world.publish(with_timers("b", echo(1, after=DAY), echo(2, after=DAY)))
    assert "has set the timer Echo of b already" in service.relay.until("nack")["reason"]


@rule()
def a_timer_that_cannot_be_set_fails_its_handler(world):
    """Check a timer's name, type and time before you send it."""
    world.serve(failures_max=1)
    relay = world.service().relay
    wrong = [echo(1, after=1, name=""), echo(1, after=1, type="$Parked"), echo(1, after=10**12), {"cancel": "a\nb"}]
    world.publish(*(with_timers(f"k-{n}", timer) for n, timer in enumerate(wrong)))
    relay.until("nack", len(wrong))
    same(relay.all("complete"), [])


@rule()
def what_is_scheduled_for_the_past_is_due_at_once(world):
    """A time in the past is no error. Write a delay below zero, or a time before 1970, as 0."""
    world.serve()
    world.service()
    times = [{"after": -0.0001}, {"after": -DAY}, {"at": PAST}, {"at": -PAST}]
    world.publish(with_timers("k", *(echo(n, name=f"late-{n}", **when) for n, when in enumerate(times))))
    same(sorted(it["data"] for it in world.events(4, type="Echoed")), [0, 1, 2, 3])
    same([it["data"].get("after_ms", it["data"].get("at")) for it in world.events(type="$TimerSet")], [0, 0, PAST, 0])
    world.publish(*(event("$TimerSet", "raw", echo(field, name=field, **{field: -5})) for field in ("after_ms", "at")))
    world.events(2, type="Echoed", key="raw")
