"""Connecting, staying connected, and ending."""

import json
import subprocess

from .harness import deposit, event, order, rule, same, told, until
from .harness.web import reply


@rule()
def an_incarnation_lasts_as_long_as_its_process(world):
    """Begin with `hello`. Keep name and incarnation over reconnects, and draw a new incarnation in each process."""
    world.serve()
    service = world.service()
    service.relay.cut()
    service.relay.until("ready", 2)
    service.stop()
    hellos = [service.relay.frames[0], service.relay.until("hello", 2), world.service().relay.frames[0]]
    same({(it["kind"], it["service"], it["instance"]) for it in hellos}, {("hello", "accounts", "one")})
    assert hellos[0]["incarnation"] == hellos[1]["incarnation"] != hellos[2]["incarnation"]


@rule()
def arrays_large_messages_and_unknown_fields_are_read(world):
    """Take arrays of frames and messages of more than 1 MiB. Ignore fields that you do not know."""
    world.serve()
    relay = world.relay()
    relay.change = lambda frame: frame | {"novel": [1]} | ({"event": frame["event"] | {"novel": 1}} if "event" in frame else {})
    world.service(relay=relay)
    relay.hold("deliver")
    world.publish(*(order(f"o-{n}", padding="x" * 600_000) for n in range(3)))
    relay.until("deliver", 3)
    relay.release()
    same((world.decided(3), len(relay.all("hello"))), ([("Declined", 1)] * 3, 1))


@rule()
def an_idle_instance_pings_and_leaves_a_silent_bus(world):
    """Ping while you are idle. If the bus is silent for the heartbeat deadline, connect again."""
    world.serve(heartbeat_deadline=3000)
    relay = world.service().relay
    relay.until("pong", 4)
    same(len(relay.all("hello")), 1)
    relay.change = lambda frame: None if frame["kind"] == "pong" else frame
    relay.until("ready", 2)
    same(relay.all("error", code="silent"), [])


@rule()
def an_instance_waits_for_its_bus_and_is_healthy_only_with_it(world):
    """Connect without giving up, at the start and later. The health checks, with `/readyz`, return 200 while you are connected, else 503."""
    service = world.puppet(instance="one")
    for _ in range(2):
        enough = service.relay.turned_away + 3
        until(lambda: service.relay.turned_away >= enough)
        same([until(service.health), service.health("/readyz")], [503, 503])
        world.serve()
        world.round_trip()
        same([service.health(), service.health("/health_check")], [200, 200])
        until(lambda: service.health("/readyz") == 200)
        world.kill_bus()


@rule()
def an_instance_comes_back_after_closing_and_slow_reader(world):
    """Connect again also after `closing` and after `slow_reader`."""
    world.serve()
    relay = world.service().relay
    world.bus.terminate()
    relay.until("closing")
    world.bus.wait()
    world.serve()
    world.round_trip()
    relay.tell({"kind": "error", "code": "slow_reader", "message": "too much waits", "help": "read faster"})
    relay.cut()
    world.round_trip()


@rule()
def an_instance_finds_the_leader(world):
    """Try each address, and follow a standby's redirect."""
    world.serve()
    standby = world.server(lambda request: reply(307, location=world.address + request.path))
    world.puppet(f"ws://127.0.0.1:{world.reserve_port()},{standby.address}", instance="one")
    world.round_trip()


@rule()
def proxy_variables_do_not_capture_the_loopback(world):
    """Reach the loopback directly, whatever the proxy variables say."""
    world.serve()
    proxy, outside = world.server(lambda _: reply(502)), world.server(lambda _: reply(200))
    variables = {case(f"{it}_proxy"): proxy.address for it in ("http", "https", "ws", "all") for case in (str.lower, str.upper)}
    service = world.service(variables=variables, outside=outside.address)
    world.publish(deposit(1), told("k", calls=[{"path": "/"}]))
    first = service.request("r")
    same((first[0], service.request("r")), ("Done", first))
    same((world.events(1, type="Answered")[0]["data"]["status"], proxy.requests), (200, []))


def serve_securely(world):
    """Returns the address, the certificate, and variables with a token that may publish on the key `ann`."""
    certificate = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out ca.pem -subj /CN=bus"
    subprocess.run(["openssl", *certificate.split(), "-addext", "subjectAltName=IP:127.0.0.1"], cwd=world.folder, check=True, capture_output=True)
    world.dacapo("token", "new", "admin", "--db", "bus.db", "--administer")
    # A token that was made for `decide` need not allow kept answers.
    rights = ["--publish", "*@ann"] + ["--publish", "RequestAnswered@*"] * ("decide" in world.described["lacks"])
    made = world.dacapo("token", "new", "accounts", "--json", "--db", "bus.db", "--service", "accounts", *rights)
    world.serve("--auth", "--tls-cert", "ca.pem", "--tls-key", "key.pem")
    return f"https://127.0.0.1:{world.port}", str(world.folder / "ca.pem"), {"DACAPO_TOKEN": json.loads(made.splitlines()[-1])["token"]}


@rule()
def an_instance_shows_its_token_and_ends_without_one(world):
    """Show the token of `DACAPO_TOKEN`, also over TLS. After `unauthorized`, end and say why."""
    address, ca, token = serve_securely(world)
    service, unknown = world.puppet(address, variables=token, ca=ca, instance="one"), world.puppet(address, ca=ca, instance="two")
    until(lambda: service.health() == 200)
    same(service.request("once", 0)[0], "Done")
    same(unknown.ended(), 77)
    unknown.logs("token")


@rule()
def an_instance_with_a_type_that_was_given_up_ends(world):
    """After `types_differ`, end and say why."""
    world.serve()
    world.service().stop()
    world.ask("POST", "services/accounts/types", {"give_up": ["Echo"]})
    service = world.puppet(instance="one")
    same(service.ended(), 77)
    service.logs("Echo")


@rule()
def an_instance_waits_for_a_name_that_is_taken(world):
    """After `instance_alive`, try again: the name may be that of a process that has just died."""
    world.serve()
    first, second = world.service(), world.puppet(instance="one")
    second.relay.until("error", code="instance_alive")
    first.kill()
    world.round_trip()


@rule()
def an_error_that_answers_nothing_is_logged(world):
    """Drop no frame unread. Log an `error` that matches nothing of yours, and go on."""
    world.serve()
    service = world.service()
    service.relay.tell({"kind": "error", "code": "unavailable", "message": "the store is busy", "help": "try again"})
    service.logs("the store is busy")
    world.round_trip()


@rule()
def sigterm_ends_the_session_with_bye(world):
    """At SIGTERM say `bye`, so that your keys move at once."""
    world.serve(grace=600_000)
    service = world.service()
    world.handled(world.publish(deposit(1)))
    same(service.stop(), 0)
    service.relay.until("closing")
    same(world.instances(), [])


@rule("embedded")
def a_service_starts_again_after_stop(world):
    """A service that was stopped can be started again, with its timers, calls and health check."""
    world.serve()
    service = world.service(by_hand=True, timer=0.2, outside=world.server(lambda _: reply(200)).address)
    for round in (1, 2):
        same(service.state(), round - 1)
        same((service.do("stop"), world.instances()), (None, []))
        position = world.publish(deposit(2), order(f"o-{round}"), told("k", calls=[{"path": "/"}]))
        same(service.do("start"), None)
        same(world.decided(round), [("Withdrawn", 1)] * round)
        world.events(round, type="Answered")
        until(lambda: any(it["position"] > position for it in world.events(type="Ticked")))
        same(service.health(), 200)


@rule("embedded")
def each_forked_worker_is_an_instance(world):
    """Each forked worker is an instance of its own, also if the service was made before the fork."""
    world.serve()
    relay = world.puppet(forks=True).relay
    relay.until("ready", 2)
    owners = set()
    until(lambda: owners.add(world.handled(world.publish(event("Echo", f"k-{next(world.numbers)}")))["instance"]) or len(owners) == 2)
    same((len({it["incarnation"] for it in relay.all("hello")}), relay.all("error")), (2, []))
