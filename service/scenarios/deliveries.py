"""Answering deliveries, and what the bus says to that."""

import signal

from .harness import deposit, event, order, rule, same, told, until


@rule()
def a_failure_holds_up_its_own_key_only(world):
    """Handle a key's deliveries in order. Report a failure with `nack` and its reason, and drop the key's later deliveries. Other
    keys go on."""
    world.serve(failures_max=1000, backoff_max=200)
    service = world.service()
    world.publish(order("first", 1, "lane", needs="permit"), *(order(f"later-{n}", n, "lane") for n in range(2, 22)))
    assert "not yet" in service.relay.until("nack", 2)["reason"]
    world.round_trip()
    same((world.decided(), set(service.all("handles"))), ([], {1}))
    world.publish(deposit(1, "permit"))
    same(world.decided(21), [("Declined", n) for n in range(1, 22)])


@rule()
def every_handling_of_an_event_makes_the_same_ids(world):
    """Derive the ids of produced events from service, handled event and ordinal, within 256 bytes. Leave their cause to the bus."""
    world.serve(grace=0)
    one, id = world.service(), "é" * 128
    one.relay.hold("complete")
    world.publish(told("k", [event("Made", "a"), event("Made", "b")], id=id))
    lost = one.relay.held()
    one.kill()
    world.service("two")
    made = [(it["id"], it["causation"], it["correlation"], it["source"]) for it in world.events(2, type="Made")]
    same(made, [(it["id"], id, id, "accounts") for it in lost["events"]])


@rule()
def a_conflict_is_handled_again_under_the_same_token(world):
    """Make each key that was read an expectation or a guard. After `conflict`, read up to the heads, handle again, and complete
    under the same token."""
    world.serve()
    relay = world.service().relay
    for account, rival in {"ann": deposit(-9), "bob": deposit(1, "frozen")}.items():
        world.handled(world.publish(deposit(9, account)))
        relay.hold("complete", "Withdrawn")
        position = world.publish(order(f"for-{account}", 4, account=account, unless="frozen"))
        relay.held()
        world.publish(rival)
        relay.release()
        same((world.decided(1, account), world.handled(position)["attempt"]), ([("Declined", 4)], 1))


@rule()
def lost_completions_and_lost_answers_take_effect_once(world):
    """Whether `complete` or `completed` is lost with a connection, the event takes effect once, in the log and in your states."""
    world.serve()
    service = world.service()
    world.handled(world.publish(deposit(9)))
    for round, kind in enumerate(["complete", "completed"], 1):
        service.relay.hold(kind, '"ann"')
        world.publish(order(kind, 2))
        service.relay.held()
        service.relay.cut()
        service.relay.until("ready", round + 1)
        same((world.decided(round), service.state()), ([("Withdrawn", 2)] * round, 9 - 2 * round))


@rule()
def an_unanswered_completion_is_not_sent_to_another_log(world):
    """Send no pending completion to another log: its token may name another delivery there."""
    world.serve()
    relay = world.service().relay
    world.handled(world.publish(deposit(9)))
    relay.hold("complete")
    world.publish(order("o", 4))
    relay.held()
    world.replace_log()
    relay.until("ready", 2)
    world.publish(deposit(2), order("o", 4))
    same(world.decided(1), [("Declined", 4)])
    same([it["type"] for frame in relay.all("complete") for it in frame.get("events", ())].count("Withdrawn"), 1)


@rule()
def what_a_fenced_handling_produced_is_dropped(world):
    """After `fenced`, drop the delivery with all that its handling produced."""
    world.serve(delivery_deadline=1500)
    service = world.service()
    world.handled(world.publish(deposit(9)))
    service.relay.hold("complete", "Withdrawn")
    position = world.publish(order("o", 4))
    service.relay.until("fenced", position=position, token=service.relay.held()["token"])
    world.publish(deposit(-8))
    service.relay.release()
    same((world.decided(1), service.state()), ([("Declined", 4)], 1))


@rule()
def a_frozen_instance_is_replaced_and_comes_back(world):
    """An instance that was frozen, and has lost its keys, goes on from what the others have decided."""
    world.serve(heartbeat_deadline=2000, grace=100)
    one = world.service()
    one.relay.hold("complete", "Withdrawn")
    world.publish(deposit(9), order("o", 4))
    one.relay.held()
    one.process.send_signal(signal.SIGSTOP)
    two = world.service("two")
    same(world.decided(1), [("Withdrawn", 4)])
    one.relay.release()
    one.process.send_signal(signal.SIGCONT)
    two.stop()
    world.publish(order("later", 5))
    same(world.decided(2), [("Withdrawn", 4), ("Withdrawn", 5)])


@rule()
def after_already_the_log_counts(world):
    """After `completed` with `already`, fold what the log has, and not what you sent."""

    def as_if_another_was_quicker(frame):
        if frame["kind"] == "complete" and frame.get("events"):
            return frame | {"events": [frame["events"][0] | {"data": {"amount": 1}}]}
        return frame | {"already": True} if frame.get("produced") else frame

    world.serve()
    service = world.service()
    world.handled(world.publish(deposit(9)))
    service.relay.change = as_if_another_was_quicker
    world.publish(order("o", 4))
    same((world.decided(1), service.state()), ([("Withdrawn", 1)], 8))


@rule()
def a_completion_that_cannot_be_accepted_is_a_failure(world):
    """A completion that is `rejected`, malformed or too large for a message becomes a `nack`, and does not cost the connection."""
    world.serve(failures_max=1)
    relay = world.service().relay
    wrong = [event("$Made", "k"), event("Made", ""), event("Made", "a\nb"), event("Made", "k" * 257), event("Made", "k", size=2 << 20)]
    batches = [*([it] for it in wrong), [event("Made", "k", size=900_000)] * 5, [event("Made", "k")] * 1025]
    last = world.publish(*(told(f"k-{n}", it) for n, it in enumerate(batches)), order("sound"))
    for position in range(last - len(batches), last):
        relay.until("nack", position=position)
    same((world.handled(last)["attempt"], world.events(type="Made"), len(relay.all("hello"))), (1, [], 1))


@rule()
def a_read_that_fails_leaves_no_delivery_open(world):
    """If a `read` gets `unavailable`, ask again or fail the delivery."""
    world.serve()
    relay, failed = world.service().relay, []

    def fail_once(frame):
        if failed or frame["kind"] != "events" or frame.get("heads") != [{"key": "ann", "version": 1}]:
            return frame
        failed.append(frame)
        return {"kind": "error", "code": "unavailable", "request": frame["request"], "message": "the store is busy", "help": "ask again"}

    relay.change = fail_once
    world.publish(event("Other", "ann"), order("o"))
    until(lambda: failed)
    same(world.decided(1), [("Declined", 1)])


@rule()
def an_instance_does_not_compete_with_itself(world):
    """Do not compete with yourself: 64 or 640 orders for one key take at most three handler runs each."""
    world.serve()
    runs = {}
    for count in (64, 640):
        shelf, service = f"shelf-{count}", world.service()
        world.handled(world.publish(deposit(count - 4, shelf)))
        world.publish(*(order(f"{shelf}-{n}", account=shelf) for n in range(count)))
        same(world.decided(count, shelf), [("Withdrawn", 1)] * (count - 4) + [("Declined", 1)] * 4)
        service.stop()
        runs[count] = len(service.all("handles"))
        assert count <= runs[count] <= 3 * count, runs
    return ", ".join(f"{ran} runs for {count} orders" for count, ran in runs.items())


@rule()
def handlers_that_read_the_same_keys_in_either_order_all_end(world):
    """Handlers that read the same keys in opposite orders do not wait for each other for ever."""
    world.serve()
    relay = world.service().relay
    world.publish(*(order(f"{own}-{n}", account=own, unless=other) for n in range(16) for own, other in [("ann", "bob"), ("bob", "ann")]))
    same((world.decided(16) + world.decided(16, "bob"), relay.all("nack")), ([("Declined", 1)] * 32, []))


@rule()
def two_instances_share_a_hot_key(world):
    """Two instances that decide on one key both get their orders through, without a failure and without overdrawing it."""
    world.serve()
    services = [world.service(), world.service("two")]
    world.publish(deposit(100), *(order(f"o-{n}") for n in range(128)))
    same(world.decided(128), [("Withdrawn", 1)] * 100 + [("Declined", 1)] * 28)
    for service in services:
        same((service.state(), service.relay.all("nack"), service.relay.redelivered()), (0, [], []))
        assert any(it.get("produced") for it in service.relay.all("completed"))
    return f"{sum(len(it.all('handles')) for it in services)} runs for 128 orders"


@rule()
def a_busy_instance_does_not_starve_another(world):
    """An instance that always has orders for a key does not keep another's orders for it from getting through."""
    world.serve()
    busy, _ = world.service(), world.service("two")
    lanes = {"one": [], "two": []}
    for key in (f"k-{n}" for n in range(16)):
        lanes[world.handled(world.publish(told(key)))["instance"]].append(key)
    fed = []

    def feed():
        while len(fed) < 128 + sum("produced" in it for it in busy.relay.all("completed")):
            fed.extend(orders := [order(f"{key}-{len(fed)}-{n}", 1, key) for key in lanes["one"] for n in range(4)])
            world.publish(*orders)

    feed()
    world.decided(8)
    last = world.publish(*(order(f"rare-{n}", 2, lanes["two"][0]) for n in range(3)))
    until(lambda: feed() or world.ask("GET", f"events/{last}")["completions"], "three orders of the other instance")
    between = [it["data"]["amount"] for it in world.events(type="Declined") if it["position"] > last]
    return f"3 orders among {len(between) - between[::-1].index(2)}"


@rule()
def an_imported_effect_is_not_written_twice(world):
    """An imported log has effects without completions. Do not write them again under other ids."""
    world.serve()
    service = world.service()
    world.publish(deposit(4), order("o", 4))
    world.decided(1)
    world.replace_log(*world.exported())
    service.relay.until("nack")
    same(world.decided(), [("Withdrawn", 4)])


@rule()
def a_malformed_frame_fails_no_other(world):
    """A frame that may be malformed shares its message with no other, since the bus would refuse them all."""
    world.serve(failures_max=1)
    keys = ["out", "", "out", "a\x85", "out", "é" * 129] * 5
    world.publish(*(told(f"k-{n}", [event("Made", key)]) for n, key in enumerate(keys)))
    relay = world.service().relay
    until(lambda: len(relay.all("nack") + relay.all("completed")) >= len(keys))
    same(len(world.events(type="Made")), keys.count("out"))
