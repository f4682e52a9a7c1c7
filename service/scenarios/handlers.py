"""Handlers that wait, block, ignore their cancellation or end oddly, and slips of their authors."""

import time

from .harness import deposit, event, order, rule, same, until


@rule()
def however_a_handler_ends_its_delivery_is_answered(world):
    """However a handler fails, its delivery gets a `nack`, what it emitted is dropped, and the instance goes on."""
    world.serve(failures_max=1)
    relay = world.service().relay
    assert world.described["ends"]
    for end in world.described["ends"]:
        position = world.publish(order(end, end=end))
        until(lambda: relay.all("nack", position=position), f"a nack after the end {end!r}")
    world.events(len(world.described["ends"]), type="$Parked")
    world.publish(order("sound", 7))
    same((world.decided(1), len(relay.all("hello"))), ([("Declined", 7)], 1))


@rule("waiting")
def a_slow_handler_keeps_its_event_and_is_finished_at_sigterm(world):
    """While a handler waits, `extend` its delivery and those behind it. Other keys go on. At SIGTERM take no more deliveries,
    and finish the open ones."""
    world.serve(delivery_deadline=3000)
    service = world.service()
    world.publish(order("slow", 1, "lane", gate=world.gate), order("next", 2, "lane"))
    position = service.relay.until("deliver")["event"]["position"]
    service.until(gate="enters")
    world.round_trip()
    service.process.terminate()
    service.relay.until("credit", credit=0)
    service.relay.until("extend", 4, position=position)
    world.open_gate()
    same((service.ended(), world.decided(), world.instances()), (0, [("Declined", 1), ("Declined", 2)], []))
    same(service.relay.redelivered(), [])


@rule("waiting")
def a_slow_handler_does_not_hold_up_others_that_read_its_keys(world):
    """A handler that waits does not hold up those of other keys, even if they read the same state."""
    world.serve()
    service = world.service()
    world.publish(deposit(5), order("slow", 4, gate=world.gate))
    service.until(gate="enters")
    world.publish(order("quick", 3))
    world.decided(1)
    world.open_gate()
    same(world.decided(2), [("Withdrawn", 3), ("Declined", 4)])


@rule("waiting")
def a_handler_that_blocks_keeps_connection_and_deliveries(world):
    """A handler that blocks beyond both deadlines costs neither the connection nor a delivery. It runs on the program's own thread
    and loop."""
    world.serve(heartbeat_deadline=3000, delivery_deadline=3000)
    service = world.service()
    world.publish(order("blocks", gate=world.gate, how="blocking"))
    same(service.until(gate="enters")["is_at_home"], True)
    world.publish(*(order(f"o-{n}", account=f"a-{n}") for n in range(99)))
    # The bus looks for silent connections once in a deadline.
    time.sleep(6.5)
    world.open_gate()
    world.events(100, type="Declined")
    service.stop()
    same((len(service.all("handles")), len(service.relay.all("hello")), service.relay.redelivered()), (100, 1, []))


def outlast(world, service, interrupt):
    """A handler ignores its cancellation until its event has come again."""
    world.handled(world.publish(deposit(9)))
    position = world.publish(order("o", 4, gate=world.gate, how="stubborn"))
    service.until(gate="enters")
    interrupt()
    service.until(is_cancelled=True)
    until(lambda: sum(it["event"]["position"] == position for it in service.relay.all("deliver")) > 1, "a second delivery")
    world.round_trip()
    same(service.all("handles"), [4])
    world.open_gate()
    world.handled(position)
    service.stop()
    same((service.all("gate")[:4], world.decided()), (["enters", "leaves"] * 2, [("Withdrawn", 4)]))


@rule("waiting")
def handlers_of_a_key_do_not_overlap_over_a_reconnect(world):
    """When the connection is lost, cancel the handlers. Begin no other handler of a key until the former has ended."""
    world.serve()
    service = world.service()
    outlast(world, service, service.relay.cut)


@rule("waiting")
def handlers_of_a_key_do_not_overlap_after_fenced(world):
    """The same holds after `fenced`."""
    world.serve(delivery_deadline=1500, failures_max=1000)
    service = world.service()

    def lose_extensions():
        service.relay.change = lambda frame: None if frame["kind"] == "extend" else frame

    outlast(world, service, lose_extensions)


@rule("waiting")
def handlers_of_a_key_do_not_overlap_after_a_time_out(world):
    """The same holds when a handler's time is up. Its delivery gets a `nack` then, even if it runs on."""
    world.serve(failures_max=1000)
    service = world.service(handling_max=2)
    outlast(world, service, lambda: service.relay.until("nack"))


@rule("embedded")
def slips_work_or_are_told(world):
    """A slip works, or is told by a warning or an error: an empty key in a query, one type in the place of a list,
    data that changes after `emit`, `emit` after its step, a copy of a published event, one follower too many."""
    world.serve()
    world.publish(event("Slipped", "k"))
    client = world.puppet()
    # The result if it works, and a word of the warning if it does not.
    slips = {
        "empty key": (0, "key"),
        "one type": (1, "type"),
        "changed data": ([1, 2], "Made"),
        "late emit": ([1], "Made"),
        "copied event": ([1, 1], "Made"),
        "followers": (17, "16"),
    }

    def is_told(slip, word):
        return any(line.get("warns") == slip and word in line["text"] for line in client.heard[:])

    for slip, (works, word) in slips.items():
        n = client.begin("slip", slip=slip)
        until(lambda: is_told(slip, word) or n in client.all("n"), slip)
        if not is_told(slip, word) and client.until(n=n).get("error") != "Refused":
            same((slip, client.outcome(n)), (slip, works))


@rule("waiting")
def a_step_waits_for_the_reads_that_it_has_begun(world):
    """If a step's function returns while a read is open, wait for that read and for those that follow it. Commit what is emitted
    meanwhile, with its guards."""
    world.serve()
    service = world.service()
    world.publish(deposit(2), deposit(1, "bob"))
    world.handled(world.publish(order("a", needs="bob", unless="cy", detached=True)))
    same(world.decided(), [("Withdrawn", 1)])
    [completion] = [it for it in service.relay.all("complete") if it.get("events")]
    same(sorted(it["key"] for it in completion["guards"]), ["bob", "cy"])
    same((service.request("b", needs="bob", detached=True)[0], world.decided()), ("Done", [("Withdrawn", 1)] * 2))


@rule("waiting")
def a_late_emit_commits_no_half(world):
    """Wait briefly for other work that the function has begun, and that may still emit. If it is still pending then, fail the step."""
    world.serve(failures_max=1)
    relay = world.service().relay
    world.handled(world.publish(deposit(2), order("soon", detached=True, pause=0.05)))
    same(world.decided(), [("Withdrawn", 1)])
    position = world.publish(order("late", detached=True, pause=600))
    until(lambda: relay.all("nack", position=position), "the step fails")


@rule("waiting")
def a_lost_race_fails_no_step(world):
    """Do not wait for the loser of a race."""
    world.serve()
    relay = world.service().relay
    world.handled(world.publish(deposit(2), order("raced", races=600)))
    same((world.decided(), relay.all("nack")), ([("Withdrawn", 1)], []))


@rule("waiting")
def no_run_changes_what_another_one_sees(world):
    """Give each run its own copy of a state that can be changed."""
    world.serve()
    service = world.service()
    world.handled(world.publish(deposit(2), order("spoils", spoils=True)))
    same((service.request("r", 9, spoils=True), service.state()), (("Declined", "has 1"), 1))
