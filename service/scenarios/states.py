"""States are folds of the present log."""

import json
from decimal import Decimal

from .harness import deposit, event, order, rule, same


@rule()
def each_event_is_folded_once(world):
    """Fold each event once, whether it is read, delivered, delivered again or produced by you."""
    world.serve()
    service = world.service()
    service.relay.hold("complete")
    world.publish(deposit(1), deposit(10), order("o", 2, "ann"), deposit(100))
    service.relay.held()
    service.relay.cut()
    world.handled(world.events(1, type="Withdrawn")[0]["position"])
    same(service.state(), 109)


@rule()
def what_another_instance_has_handled_is_read(world):
    """If `previous` is newer than your state, read the key first. A state that is asked for is as new as the question."""
    world.serve()
    one, two, keys = world.service(), world.service("two"), [f"k-{n}" for n in range(6)]
    same([one.state(key) for key in keys], [0] * 6)
    same({world.handled(world.publish(deposit(1, key)))["instance"] for key in keys}, {"one", "two"})
    same([one.state(key) for key in keys], [1] * 6)
    for key in keys:
        world.handled(world.publish(deposit(10, key)))
    two.stop()
    for key in keys:
        world.handled(world.publish(deposit(100, key)))
    same([one.state(key) for key in keys], [111] * 6)


@rule()
def a_long_history_is_read_through_and_folded_once(world):
    """Read a key through all pages, once for all handlers that wait for it. Its version is its head, whatever the type there."""
    world.serve(read_page_events=50)
    earlier = world.service()
    world.handled(world.publish(*[deposit(1)] * 300))
    earlier.stop()
    world.publish(event("Other", "ann"), *(order(f"o-{n}", 10) for n in range(32)))
    service = world.service(says_folds=True)
    same(world.decided(32), [("Withdrawn", 10)] * 30 + [("Declined", 10)] * 2)
    service.stop()
    folds = len(service.all("folds"))
    assert 300 <= folds <= 330, folds
    return f"{folds} folds for 330 events"


@rule()
def a_failure_on_a_stale_state_does_not_last(world):
    """A handler may have failed on a stale state. Read its keys again before the next attempt."""
    world.serve(failures_max=3)
    services, keys = [world.service(), world.service("two")], [f"permit-{n}" for n in range(2)]
    same([it.state(key) for it in services for key in keys], [0] * 4)
    world.publish(*(deposit(1, key) for key in keys), *(order(f"{key}-{n}", needs=key) for key in keys for n in range(4)))
    same(world.decided(8), [("Declined", 1)] * 8)


@rule("rebuild")
def a_rebuild_folds_the_log_and_completes_nothing(world):
    """A rebuild gives credit as it goes. An event that it has brought is handled when it is delivered, and not folded again."""
    world.serve(read_page_events=5)
    earlier = world.service()
    world.handled(world.publish(*[deposit(1, "bob")] * 100))
    earlier.stop()
    world.publish(deposit(9), order("o", 5, "ann"))
    service = world.service(rebuild=True, says_folds=True)
    service.until(100, folds="bob")
    same((world.decided(1), service.state(), service.state("bob")), ([("Withdrawn", 5)], 4, 100))


@rule()
def states_of_another_log_are_dropped(world):
    """After each `welcome`, make sure that [it is the same log](#is-it-still-the-same-log). Drop the states of another, also if
    its versions are the same."""
    world.serve()
    service = world.service()
    world.handled(world.publish(deposit(1)))
    world.back_up()
    world.handled(world.publish(deposit(9, id="again")))
    same(service.state(), 10)
    world.replace_log(deposit(2, id="again"), order("o", 5))
    same((world.decided(1), service.state()), ([("Declined", 5)], 3))
    (world.folder / "backup.db").unlink()
    world.replace_log()
    same(service.state(), 0)


@rule()
def a_head_beyond_the_last_known_event_is_not_trusted(world):
    """A restore may leave your last event in place, and still take a key's head back. Read heads again after a reconnect."""
    world.serve()
    service = world.service()
    world.handled(world.publish(deposit(1)))
    world.back_up()
    world.publish(event("Other", "ann"))
    same(service.state(), 1)
    world.replace_log(deposit(9), order("o", 5))
    same((world.decided(1), service.state()), ([("Withdrawn", 5)], 5))


@rule()
def a_reconnect_to_the_same_log_folds_nothing_anew(world):
    """If it is the same log, keep your states, and fold only what has come since."""
    world.serve()
    service = world.service(says_folds=True)
    world.handled(world.publish(*[deposit(1)] * 50))
    world.publish(event("Other", "ann"))
    same(service.state(), 50)
    world.publish(order("before", 1, account="bob"))
    service.until(handles=1)
    folds = service.all("folds").count("ann")
    world.kill_bus()
    world.serve()
    same(service.state(), 50)
    world.publish(order("after", 2, account="bob"))
    service.until(handles=2)
    same(service.all("folds").count("ann"), folds)
    world.publish(deposit(1))
    same(service.state(), 51)


@rule()
def previous_may_name_an_event_of_another_release(world):
    """`previous` may name an event of a type that only another release takes. Go on if the read brings nothing."""
    world.serve()
    service = world.service()
    world.handled(world.publish(deposit(1)))
    service.relay.change = lambda frame: frame | {"previous": frame["event"]["version"] - 1} if frame["kind"] == "deliver" else frame
    world.publish(event("Other", "ann"), deposit(9), event("Other", "ann"), order("o", 10, "ann"))
    same((world.decided(1), service.state()), ([("Withdrawn", 10)], 0))


@rule("as-of")
def the_state_as_of_an_event_is_the_same_late_and_live(world):
    """The state as of an event is the same however late its handler runs, and it is not guarded."""
    world.serve()
    paid = event("Paid", "ann", {"amount": 10})
    world.publish(order("reads-ahead", 1000, "ann"), paid, paid, deposit(1), paid)
    service = world.service()
    world.events(3, type="Stated")
    for end_holding in (service.relay.release, service.relay.cut):
        service.relay.hold("complete", "Stated")
        position = world.publish(paid)
        service.relay.held()
        last = world.publish(paid)
        end_holding()
        world.handled(last)
        same(service.relay.all("conflict", position=position), [])
    same([it["data"]["balance"] for it in world.events(type="Stated")], [10, 20, 31, 41, 51, 61, 71])


def echo(world, data):
    world.ask("POST", "events", f'{{"id":"a","type":"Echo","key":"k","source":"scenario","data":{data}}}')
    same(world.events(1, type="Echoed")[0]["data"], json.loads(data, parse_float=Decimal))


@rule()
def data_passes_through_a_handler_unchanged(world):
    """Texts, lists, objects and integers of 64 bits pass through a handler unchanged."""
    world.serve()
    world.service()
    echo(world, r'{"a":[9007199254740993,-7,1.5,true,[],{}],"b":"\u00e9\ud83d\ude00\u0000\u2028 \" 1e999","__proto__":{"position":1}}')


@rule("decimals")
def numbers_stay_exact_through_a_handler(world):
    """So do numbers of any length."""
    world.serve()
    world.service()
    echo(world, '[12345678901234567890123,0.1000000000000000000001,1.5,-7,1e-400,"9007199254740993 \\" 1e999",{"__proto__":9007199254740993}]')


@rule("decimals", "embedded")
def numbers_can_have_one_type_whatever_their_value(world):
    """On request, numbers in data have one type whatever their value, so that a fold can add them exactly."""
    world.serve()
    service, amounts = world.service(numbers=True), world.described["amounts"]
    for n, amount in enumerate(amounts):
        world.ask("POST", "events", f'{{"id":"{n}","type":"Deposited","key":"ann","source":"scenario","data":{{"amount":{amount}}}}}')
    world.publish(order("o", 1))
    same((world.decided(1), service.state()), ([("Withdrawn", 1)], sum(map(Decimal, amounts)) - 1))
