"""Calls for old events: those of a new service, and those that a repair delivers again."""

from .harness import deposit, event, rule, same, told
from .harness.web import reply
from .harness.world import World

PASSED_OVER = "has passed over"


def rename_after_calls(world: World):
    """`billing` has made two calls for each of two keys, and is gone. Returns its outside."""
    world.serve()
    outside = world.server(lambda _: reply(200))
    former = world.service(name="billing", outside=outside.address)
    world.publish(*[told(key, calls=[{"path": f"/{key}"}]) for key in ("ann", "bob") * 2])
    world.events(4, type="Heard")
    former.stop()
    return outside


@rule()
def a_renamed_service_makes_no_call_again_unasked(world: World) -> None:
    """Leave `start` out of `hello` unless the service has stated it. The bus then answers with `fenced`, and parks the key, if a
    completion calls for an old event. Handle such an event again if it comes again."""
    outside = rename_after_calls(world)
    world.publish(told("cy", calls=[{"path": "/cy"}]))
    world.service(outside=outside.address)
    world.events(2, type="$Parked")
    world.events(1, type="Heard", key="cy")
    same(sorted(it.path for it in outside.requests), ["/ann", "/ann", "/bob", "/bob", "/cy"])
    assert "dacapo skip accounts --old-events" in " ".join(world.dacapo("why", "--bus", world.address).split())
    world.ask("POST", "services/accounts/lanes/bob/retry")
    world.dacapo("skip", "accounts", "--old-events", "--bus", world.address)
    world.publish(*[told(key, calls=[{"path": "/new"}]) for key in ("ann", "bob")])
    outside.until(9)
    world.round_trip()
    same(sorted(it.path for it in outside.requests[5:]), ["/bob", "/bob", "/new", "/new"])
    same(len(world.events(type="$Parked")), 2)
    same(len(world.events(3, type="Heard", key="ann")), 3)


@rule()
def a_rename_that_is_rolled_back_makes_no_call_again(world: World) -> None:
    """The same holds for a service that returns, if one that is now gone has made its very request."""
    world.serve()
    outside = world.server(lambda _: reply(200))
    world.service(name="billing", outside=outside.address).stop()
    renamed = world.service(outside=outside.address)
    world.publish(told("ann", calls=[{"path": "/ann"}]))
    world.events(1, type="Heard")
    renamed.stop()
    world.publish(told("bob", calls=[{"path": "/bob"}]))
    world.service("two", name="billing", outside=outside.address)
    world.events(1, type="$Parked")
    world.events(2, type="Heard")
    world.dacapo("skip", "billing", "--old-events", "--bus", world.address)
    world.publish(told("ann", calls=[{"path": "/new"}]))
    same((len(world.events(3, type="Heard")), [it.path for it in outside.requests]), (3, ["/ann", "/bob", "/new"]))


@rule()
def a_renamed_service_repeats_no_timer_and_no_tick(world: World) -> None:
    """A tick that the bus refuses with the words `timers have no effect` has not failed, and waits for the next interval."""
    world.serve()
    former = world.service(name="billing", timer=400_000_000)
    world.handled(world.publish(event("Told", "ann", {"emit": [], "calls": [], "timers": [{"type": "Echo", "after": 9999}]})))
    world.events(1, type="Ticked")
    former.stop()
    world.service(timer=400_000_000).logs("billing, which is gone, has run this tick")
    world.events(1, type="$Parked")
    same([len(world.events(type=it)) for it in ("Ticked", "$TimerSet")], [1, 1])


@rule()
def a_service_that_asks_for_the_beginning_makes_old_calls(world: World) -> None:
    """Say `start` if the service has stated it, also if it is the beginning."""
    outside = rename_after_calls(world)
    world.service(outside=outside.address, start="beginning")
    outside.until(8)
    same(world.events(type="$Parked"), [])


@rule()
def a_service_that_starts_now_makes_no_old_calls(world: World) -> None:
    """Let a service say that it starts `now`. It then handles no earlier event, and its states still have them."""
    world.serve()
    outside = world.server(lambda _: reply(200))
    world.publish(deposit(5), told("ann", calls=[{"path": "/old"}]))
    service = world.service(outside=outside.address, start="now")
    world.publish(told("ann", calls=[{"path": "/new"}]))
    world.events(1, type="Heard")
    same([request.path for request in outside.requests], ["/new"])
    same(service.state(), 5)


@rule()
def a_service_that_starts_now_says_what_it_has_passed_over(world: World) -> None:
    """In the session that registers it, let such a service log how many earlier events have its types."""
    world.serve(read_page_events=2)
    world.publish(*[told(f"k-{n}", emit=[event("Made", "made")]) for n in range(5)], event("Other", "other"))
    logs = []
    for _ in range(2):
        service = world.service(start="now")
        world.round_trip()
        if not logs:
            service.logs(PASSED_OVER)
        service.stop()
        logs.append([line for line in service.log if PASSED_OVER in line])
    assert len(logs[0]) == 1 and f"{PASSED_OVER} 5 of" in logs[0][0] and not logs[1], logs
    # The remedy that it names works.
    world.dacapo("types", "accounts", "--from-beginning", "Told", "--bus", world.address)
    world.service(start="now")
    same(len(world.events(5, type="Made")), 5)


@rule()
def counting_earlier_events_has_a_limit(world: World) -> None:
    """Stop counting them after the page that reaches 10,000, and say that there may be more."""
    world.serve(read_page_events=500)
    for _ in range(11):
        world.publish(*[told("old")] * 1000)
    world.service(start="now").logs(f"{PASSED_OVER} at least 10000 of")


@rule()
def a_repair_sends_no_answered_call_again(world: World) -> None:
    """After `restore --lost --redeliver`, handle the response to a call again, and do not make the call."""
    world.serve()
    outside = world.server(lambda _: reply(200))
    world.service(outside=outside.address)
    world.back_up()
    world.publish(told("ann", calls=[{"path": "/old"}]))
    world.events(1, type="Heard")
    world.kill_bus()
    world.dacapo("restore", "backup.db", "--db", "bus.db")
    world.dacapo("restore", "--lost", "bus.db.before-restore", "--redeliver", "--db", "bus.db")
    world.serve()
    world.publish(told("ann", calls=[{"path": "/new"}]))
    world.events(2, type="Heard")
    same([request.path for request in outside.requests], ["/old", "/new"])
