"""Several keys are read at one position of the log: never half a commit, whatever is written meanwhile."""

import contextlib
import threading

from .harness import deposit, event, order, rule, same
from .harness.relay import in_background

COUNT = 12
KEYS = [f"k-{n}" for n in range(COUNT)]
TOTAL = 100 * COUNT


def begin(world, **settings):
    world.serve()
    world.publish(*(deposit(100, key) for key in KEYS))
    return world.service(**settings)


def move_money(world):
    """One commit that changes every key, and leaves the total."""
    world.publish(deposit(1 - COUNT, KEYS[0]), *(deposit(1, key) for key in KEYS[1:]))


def commit_before_each_read(service, commit):
    def overtaken(frame):
        if frame["kind"] == "read":
            commit()
        return frame

    service.relay.change = overtaken


@contextlib.contextmanager
def steady_writes(world):
    ended = threading.Event()

    def write():
        while not ended.wait(0.01):
            move_money(world)

    writer = in_background(write)
    try:
        yield
    finally:
        ended.set()
        writer.join()


def stated(world, count):
    return [it["data"]["balance"] for it in world.events(count, type="Stated")]


@rule()
def a_total_is_right_during_steady_writes(world):
    """Give a reader of several keys their states at one position of the log, which is no older than the question. Steady writes do
    not starve it."""
    service = begin(world)
    with steady_writes(world):
        for round in range(20):
            same(service.do("total", count=COUNT), TOTAL + round)
            world.publish(deposit(1, KEYS[round % COUNT]))


@rule()
def a_total_is_right_if_a_commit_overtakes_each_read(world):
    """That also holds if a commit comes before each of your reads."""
    service = begin(world)
    commit_before_each_read(service, lambda: move_money(world))
    same([service.do("total", count=COUNT) for _ in range(2)], [TOTAL] * 2)


@rule()
def unguarded_states_hold_at_one_position(world):
    """So do all states that a handler or a request reads without guards."""
    service = begin(world)
    commit_before_each_read(service, lambda: move_money(world))
    world.publish(order("o", totals=COUNT, unguarded=True))
    same(service.request("r", totals=COUNT, unguarded=True)[0], "Done")
    same(stated(world, 2), [TOTAL] * 2)


@rule("decide")
def a_decision_that_commits_nothing_reads_at_one_position(world):
    """The bus checks no guard of a decision that commits nothing. It counts only if its states hold at one position, also if it
    declines or fails."""
    service = begin(world, in_place=True)
    commit_before_each_read(service, lambda: move_money(world))
    same(service.request(None, totals=COUNT, tells="refusal"), ("Declined", str(TOTAL)))
    same(service.request(None, totals=COUNT, tells="error"), ("Failed", str(TOTAL)))
    same(service.request(None, totals=COUNT, tells="nothing"), ("Done", []))
    same(service.all("total")[-1], TOTAL)


@rule("waiting")
def reads_that_depend_on_each_other_end(world):
    """Run such a step again on a snapshot that serves any key, since one state may name the next key."""
    world.serve()
    service, index = world.service(in_place=True), 0

    def move_on():
        nonlocal index
        world.publish(deposit(1, "index"), deposit(-7, f"k-{index}"), deposit(7, f"k-{(index := index + 1)}"))

    world.publish(deposit(7, "k-0"))
    commit_before_each_read(service, move_on)
    world.publish(order("o", account="index", follows=True, unguarded=True))
    same(stated(world, 1), [7])
    assert len(service.all("handles")) <= 2, service.all("handles")


@rule("waiting")
def a_step_runs_once_if_its_states_have_held(world):
    """Do not run a step again whose states have held at one position, however many other keys are written."""
    service = begin(world)
    commit_before_each_read(service, lambda: world.publish(deposit(1, "other")))
    for count, unguarded in enumerate([{}, {"unguarded": True}], 1):
        world.publish(deposit(0, KEYS[-1]), order(f"o-{count}", key=KEYS[-1], totals=COUNT, **unguarded))
        same((stated(world, count), len(service.all("handles"))), ([TOTAL] * count, count))


@rule("waiting")
def states_that_a_step_reads_together_are_guarded(world):
    """Guard the states that a step reads in one call, by itself or through its service."""
    service = begin(world)
    for count, by in enumerate(["step", "service"], 1):
        service.relay.hold("complete", "Stated")
        world.publish(order(f"by-{by}", totals=COUNT, together=by))
        service.relay.held()
        world.publish(deposit(1, KEYS[-1]))
        service.relay.release()
        same(stated(world, count)[-1], TOTAL + count)


@rule("embedded")
def states_do_not_change_in_a_readers_hands(world):
    """Return the states in the order of their keys. Later folds do not change them, also if they work in place, and a state cannot
    be copied."""
    world.serve()
    services = [world.service(in_place=True), world.service("two", name="other", in_place=True, uncopyable=True)]
    world.publish(deposit(1, "a"), deposit(2, "b"))
    readings = [service.begin("states", keys=["b", "none", "a", "b"], gate=world.gate) for service in services]
    for service in services:
        service.until(gate="enters")
    world.publish(deposit(10, "a"), deposit(10, "b"), deposit(10, "none"))
    same([service.state(key) for service in services for key in ("a", "b", "none")], [11, 12, 10] * 2)
    world.open_gate()
    for service, reading in zip(services, readings):
        same([balance for balance, _ in service.outcome(reading)], [2, 0, 1, 2])
    world.publish(*(deposit(100, key) for key in KEYS))
    with steady_writes(world):
        same([services[1].do("total", count=COUNT) for _ in range(5)], [TOTAL] * 5)


@rule("embedded")
def a_forgetting_voids_a_snapshot(world):
    """If a person is forgotten while you read several keys, read them all again."""
    world.serve()
    world.declare_names()
    service = world.service()
    world.handled(world.publish(event("Signed", "ann", {"name": "Ann"})))
    same(service.state(field="name"), "Ann")
    service.relay.hold("read", "late")
    reading = service.begin("states", keys=["ann", "late"])
    service.relay.held()
    world.forget("ann")
    service.relay.release()
    assert service.outcome(reading)[0][1] != "Ann"


@rule("embedded")
def a_late_read_names_its_keys(world):
    """If states do not come in time, name the first keys that you wait for, and count the others."""
    service = begin(world, timeout=2)
    service.relay.hold("read")
    message = service.do("states", keys=KEYS)
    assert "k-0, k-1, k-2 and 9 more" in message, message
