"""Calls for old events: those of a new service, and those that a repair delivers again."""

from .harness import deposit, event, rule, same, told
from .harness.web import reply
from .harness.world import World

WARNING = "may make calls for old events"
PASSED_OVER = "has passed over"


@rule()
def a_new_service_warns_of_calls_for_old_events(world: World) -> None:
    """If you have an outside, warn once when you are given an event from before your `$ServiceRegistered`. Handle it all the same."""
    world.serve()
    outside = world.server(lambda _: reply(200))
    world.publish(*[told(key, calls=[{"path": "/old"}]) for key in ("ann", "bob")])
    new = world.service(outside=outside.address)
    world.events(2, type="Heard")
    new.stop()
    world.publish(told("cy", calls=[{"path": "/late"}]))
    restarted = world.service(outside=outside.address)
    world.events(3, type="Heard")
    restarted.stop()
    same([sum(WARNING in line for line in it.log) for it in (new, restarted)], [1, 0])
    old = world.ask("GET", "why")["services"][0]["old_events"]
    same([old["count"], old["calls"], old["waiting"]], [2, 2, False])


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
    service.stop()
    assert not any(WARNING in line for line in service.log), service.log
    assert "old_events" not in world.ask("GET", "why")["services"][0]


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
