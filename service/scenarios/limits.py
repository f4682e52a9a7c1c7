"""Long keys, a repeated `skip`, and a restore without personal values."""

import subprocess

from .following import changes, follower, row
from .harness import deposit, event, order, rule, same, told, until
from .harness.web import ask, reply
from .harness.world import World

NAME, STAND_IN = "Erika Example", "(forgotten)"


def restore_without_values(world: World) -> None:
    """The backup has all events, so the log looks the same afterwards."""
    world.back_up()
    world.kill_bus()
    world.dacapo("restore", "backup.db", "--db", "bus.db", "--without-personal")
    world.serve()


def skip(world: World, *flags: str) -> tuple[int, str]:
    """Returns the exit code and the error."""
    words = [world.binary, "skip", "accounts.mail", "k", "--bus", world.address, *flags]
    ran = subprocess.run(words, env=world.variables, capture_output=True, text=True)
    return ran.returncode, ran.stderr


@rule()
def a_handler_gets_all_events_of_a_long_key(world: World) -> None:
    """Give a handler all events of a key that it reads. If you have a limit, fail beyond it, and name it."""
    world.serve()
    for _ in range(11):
        world.publish(*[event("Other", "ann")] * 950)
    world.service()
    world.publish(order("o", counts=True))
    same(world.events(1, type="Stated")[0]["data"], {"events": 11 * 950})


@rule()
def a_repeated_skip_spares_the_next_call(world: World) -> None:
    """Go on with the next call after a `skip`. A repeated one spares that call, also if it fails too, or no courier runs."""
    world.serve()
    outside = world.server(lambda request: reply(200) if request.path == "/mail" else reply(503, retry_after=300))
    service = world.service(outside=outside.address)
    world.publish(told("k", calls=[{"path": path} for path in ("/charge", "/refund", "/mail")]))
    charge, refund, mail = (it["position"] for it in world.events(3, type="CallRequested.accounts.mail"))
    lane = "services/accounts.mail/lanes/k"

    def wait_for_pause(position: int) -> None:
        service.relay.until("nack", position=position)
        until(lambda: "last_status" in world.ask("GET", f"{lane}/why"), "the call pauses")

    wait_for_pause(charge)
    same(skip(world)[0], 0)
    wait_for_pause(refund)
    code, error = skip(world)
    assert code == 2 and f"--call {refund}" in " ".join(error.split()), (code, error)
    repeats = ["skip", f"calls/{charge}/skip", f"calls/{mail}/skip"]
    same([ask(world.port, "POST", f"/v1/{lane}/{it}")[0] for it in repeats], [409, 404, 404])
    service.stop()
    world.kill_bus()
    world.serve()
    named = ["--call", str(refund)]
    same([skip(world, *flags)[0] for flags in ([], named, named, [])], [2, 0, 2, 2])
    world.service(outside=outside.address)
    same([it["data"].get("status") for it in world.events(3, type="Heard")], [None, None, 200])


@rule()
def no_instance_has_a_value_after_a_restore_without_them(world: World) -> None:
    """`restore --without-personal` is a forgetting. Drop the values, also from states that you stored before you stopped."""
    world.serve()
    world.declare_names()
    running, stopped = world.service(), world.service("two", stores=True)
    world.handled(world.publish(row("ann", NAME), deposit(1)))
    same([it.state(field="name") for it in (running, stopped)], [NAME] * 2)
    stopped.stop()
    restore_without_values(world)
    started = world.service("two", stores=True)
    same([(it.state(field="name"), it.state()) for it in (running, started)], [(STAND_IN, 1)] * 2)
    started.stop()
    same([it.name for it in world.folder.glob("states*") if NAME.encode() in it.read_bytes()], [])


@rule("socket")
def a_read_model_starts_over_after_a_restore_without_values(world: World) -> None:
    """At a `$Forgotten` of `$copy/all`, have a read model start over once, unless it has begun after that restore."""
    world.serve()
    world.declare_names()
    world.publish(row("ann", NAME))
    running = follower(world)
    _, place = changes(running, "ann")
    restore_without_values(world)
    world.publish(row("bob"))
    same(changes(running, "bob")[0], ["ann", "replaced", "ann", "bob"])
    same(changes(follower(world, place), "bob")[0], ["replaced", "ann", "bob"])
    same(changes(follower(world), "bob")[0], ["ann", "bob"])


@rule("decide")
def a_fixture_refuses_what_the_bus_refuses(world):
    """A test without a bus refuses the steps that a bus refuses, for the same reasons, and no others."""
    world.serve()
    service = world.service(personal=True)

    def made(data=None, type="Made", key="k"):
        return [{"type": type, "key": key, "data": data}]

    def nested(depth):
        return [nested(depth - 1)] if depth else 0

    def of_types(count):
        return [it for n in range(count) for it in made(type=f"T{n}", key=f"types-{count}")]

    text = "x" * ((1 << 20) - 2)
    taken = [made(text), made(nested(100)), made() * 1024, of_types(64), made({"name": "A", "user": [{"id": 7}]}, "Signed")]
    refused = [made(f"{text}x"), made(nested(101)), made() * 1025, of_types(65), made({"name": "A", "user": True}, "Signed")]
    refused += [made(key="$k"), made(type="$Made"), made("\ud83d"), made(10**400), made(text) * 4]
    for events in taken + refused:
        of_bus, of_fixture = (service.do("emit", events=events, in_fixture=it) for it in (False, True))
        same((of_fixture, of_bus is None), (of_bus, events in taken))
