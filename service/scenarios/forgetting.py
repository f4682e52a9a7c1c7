"""Personal fields, and what is left of them after `forget`."""

import contextlib
import sqlite3

from .harness import event, order, rule, same, told, until
from .harness.web import reply

NAME, STAND_IN = "Erika Example", "(forgotten)"


def signed(person="ann", name=NAME):
    return event("Signed", person, {"name": name})


def begin(world, **settings):
    """Returns an instance that knows Ann's name."""
    world.serve()
    world.declare_names()
    service = world.service(**settings)
    world.handled(world.publish(signed()))
    same(service.state("ann", "name"), NAME)
    return service


def greeted(world, count):
    return [it["data"]["name"] for it in world.events(count, type="Greeted")]


@rule()
def personal_fields_are_declared_before_anything_else(world):
    """Declare personal fields before you do any work or are healthy, and again in another log."""
    world.serve()
    relay, declared = world.relay(), {"declared": {"type": "Signed", "fields": ["name"], "about": "user"}}
    relay.hold("publish")
    service = world.puppet(instance="one", relay=relay, personal=True, timer=0.2)
    same([(it["type"], it["key"], it["data"]) for it in relay.held()["events"]], [("$PersonalDeclared", "$personal", declared)])
    same((until(service.health), relay.all("ready"), len(relay.all("publish"))), (503, [], 1))
    relay.release()
    until(lambda: service.health() == 200)
    world.service("two", personal=True)
    same([it["data"] for it in world.events(key="$personal")], [declared])
    world.replace_log()
    world.round_trip()
    same([it["data"] for it in world.events(key="$personal")], [declared])


@rule()
def no_running_instance_has_a_forgotten_value(world):
    """At each [notice of a new forgetting](#notices-of-forgetting), drop what you folded from the declared types."""
    one, two = begin(world), world.service("two")
    world.publish(signed("bob", "Robert Sample"))
    for count, (person, name) in enumerate({"ann": NAME, "bob": "Robert Sample"}.items(), 1):
        same([it.state(person, "name") for it in (one, two)], [name] * 2)
        world.forget(person)
        world.publish(*(order(f"{person}-{n}", account=person, greet=True) for n in range(4)))
        same(greeted(world, 4 * count) + [it.state(person, "name") for it in (one, two)], [STAND_IN] * (4 * count + 2))


@rule()
def a_forgetting_drops_only_the_keys_that_it_names(world):
    """If it has the attribute `dacapokeys`, and you have missed no earlier one, keep the states of all other keys."""
    world.serve()
    world.declare_names()
    service = world.service(says_folds=True)
    world.handled(world.publish(signed(), signed("bob", "Robert Sample")))
    same([service.state(person, "name") for person in ("bob", "ann")], ["Robert Sample", NAME])
    world.forget("ann")
    same([service.state(person, "name") for person in ("bob", "ann")], ["Robert Sample", STAND_IN])
    service.stop()
    folds = service.all("folds")
    assert folds.count("bob") < folds.count("ann"), folds


@rule()
def a_read_that_was_under_way_does_not_bring_a_value_back(world):
    """Drop also what a `read` has brought just before the notice."""
    begin(world).stop()
    service = world.service()
    service.relay.hold("events", '"heads": [{"key": "ann"')
    waiting = service.begin("state", key="ann")
    service.relay.held()
    world.forget("ann")
    until(lambda: "$Forgotten" in str(service.relay.all("events")))
    service.relay.release()
    service.outcome(waiting)
    world.publish(order("o", greet=True))
    same([*greeted(world, 1), service.state("ann", "name")], [STAND_IN] * 2)


@rule()
def a_forgetting_during_a_disconnect_is_noticed(world):
    """A forgetting while you were disconnected counts, too. Send no pending completion or decision again that rests on the values."""
    service = begin(world)
    service.relay.hold("publish")
    waiting = service.begin_request("r", greet=True)
    service.relay.held()
    world.publish(order("o", greet=True))
    service.relay.cut(stay_closed=True)
    world.forget("ann")
    service.relay.is_open = True
    same((service.answer(waiting)[0], greeted(world, 2)), ("Done", [STAND_IN] * 2))


@rule("waiting")
def a_running_handler_does_not_write_a_forgotten_value(world):
    """A handler or decision that has read a value, with or without a guard, and still runs at the notice, runs again."""
    service = begin(world)
    world.publish(order("o", greet=True, gate=world.gate, how="stubborn"))
    waiting = service.begin_request("r", greet=True, gate=world.gate, how="stubborn")
    world.publish(order("unguarded", greet=True, gate=world.gate, how="stubborn", unguarded=True))
    service.until(3, gate="enters")
    world.forget("ann")
    world.round_trip()
    world.open_gate()
    same((service.answer(waiting)[0], greeted(world, 3)), ("Done", [STAND_IN] * 3))


@rule("waiting")
def a_blocking_handler_does_not_write_a_forgotten_value(world):
    """So does one that blocks while the notice comes."""
    world.serve(heartbeat_deadline=3000)
    world.declare_names()
    service = world.service()
    beginnings = {"ann": lambda **it: world.publish(order("o", **it)), "bob": lambda **it: service.begin_request("r", **it)}
    for count, (person, begin_step) in enumerate(beginnings.items(), 1):
        world.handled(world.publish(signed(person)))
        same(service.state(person, "name"), NAME)
        gate, entered = world.folder / person, service.all("gate").count("enters")
        begin_step(account=person, greet=True, gate=str(gate), how="blocking")
        service.until(entered + 1, gate="enters")
        world.forget(person)
        until(lambda: f"'forgotten': ['{person}'" in str(service.relay.all("events")))
        # What pings has read the notice by then.
        service.relay.until("ping", len(service.relay.all("ping")) + 2)
        gate.touch()
        same(greeted(world, count), [STAND_IN] * count)


@rule()
def a_value_that_is_produced_for_a_forgotten_person_is_not_folded(world):
    """The log stores later values of a forgotten person as forgotten. Do not fold them from your own completion."""
    service = begin(world)
    world.forget("ann")
    same(service.state("ann", "name"), STAND_IN)
    world.handled(world.publish(told("k", [signed()])))
    same(service.state("ann", "name"), STAND_IN)


@rule()
def a_kept_refusal_is_forgotten_and_stays_a_refusal(world):
    """A kept refusal is forgotten with the persons whose keys it read. A repetition is still refused."""
    service = begin(world)
    same(service.request("r"), ("Declined", f"{NAME} has 0"))
    world.ask("POST", "forgotten", {"persons": ["ann"], "search": False})
    world.publish(event("Deposited", "ann", {"amount": 9}))
    again = service.request("r")
    same((again[0], world.decided()), ("Declined", []))
    assert NAME not in str([again, world.events()])


@rule()
def a_forgotten_call_is_not_sent_again(world):
    """Do not send a call again whose request was forgotten. Respond without `status`."""
    outside = world.server(lambda _: reply(503, retry_after=300))
    begin(world, outside=outside.address)
    world.publish(told("ann", calls=[{"path": "/", "json": {"to": NAME}}]))
    outside.until(1)
    world.forget("ann")
    [answer] = [it["data"] for it in world.events(1, type="Answered")]
    same(("status" in answer, "forgotten" in answer["error"], len(outside.requests)), (False, True, 1))


@rule("embedded")
def values_that_a_restore_has_lost_are_dropped(world):
    """A database's own restore may lose the values without a notice. After a reconnect, read an event again that had some."""
    world.serve()
    world.declare_names()
    service = world.service()
    world.handled(world.publish(event("Signed", "ann", {"name": "Ann"}), event("Deposited", "ann", {"amount": 1})))
    same(service.state(field="name"), "Ann")
    world.kill_bus()
    with contextlib.closing(sqlite3.connect(world.folder / "bus.db")) as store:
        store.executescript("DELETE FROM personal_values; DELETE FROM personal_about")
    world.serve()
    same((service.state(), service.state(field="name") == "Ann"), (1, False))
