"""Programs that publish and read without being a service."""

import signal

from .harness import event, rule, same, until
from .harness.web import reply
from .sessions import serve_securely


@rule("client")
def a_publish_is_accepted_once_and_only_if_its_demands_hold(world):
    """Tell `accepted`, `duplicate`, `inconsistent` and `refused` apart. Do not repeat what can never be accepted."""
    world.serve()
    client, first = world.puppet(), event("Deposited", "ann", 5, id="a", expectation=0, attributes={"colour": "red"})
    same(client.publish(first, event("Other", "ann")), [[1, 1, False], [2, 2, False]])
    same(client.publish(event("Deposited", "ann", 6, id="a")), ("Refused", "id_has_other_content"))
    same(client.publish(first), [[1, 1, True]])
    same(client.publish(event("Other", "ann", expectation=1)), ("Inconsistent", 2))
    same(client.publish(event("Other", "bob"), guards={"ann": 1}), ("Inconsistent", 2))
    same(client.publish(event("Other", "a\nb")), ("Refused", "malformed"))
    same(client.publish(event("Other", "bob", "x" * (5 << 20))), ("Refused", "too_large"))
    [found], version = client.do("read", key="ann", types=["Deposited"])
    same((found["id"], found["source"], found["attributes"], version), ("a", "puppet", {"colour": "red"}, 2))
    same(client.do("read", key="nobody"), [[], 0])
    # Limits count bytes of UTF-8, and this is exactly 1 MiB with its quotes.
    same(client.publish(event("Other", "eva", "я" * ((1 << 19) - 1))), [[3, 1, False]])
    same(client.publish(event("Other", "eva", "я" * (1 << 19))), ("Refused", "data_too_large"))


@rule("client")
def a_publish_outlasts_a_restart_of_the_bus(world):
    """If the outcome of a publish is unknown, send it again with the same ids and expectations."""
    world.serve()
    client = world.puppet()
    client.publish(event("Other", "k"))
    world.bus.send_signal(signal.SIGSTOP)
    waiting = client.begin("publish", events=[event("Other", "k", expectation=1)])
    world.kill_bus()
    until(lambda: client.relay.turned_away)
    world.serve()
    same(client.outcome(waiting)[0][:2], [2, 2])


@rule("socket")
def a_publish_is_sent_again_only_to_the_same_log(world):
    """Before that, make sure that it is the same log. If it is another, fail a publish that has expectations."""
    world.serve()
    client = world.puppet()
    client.relay.hold("receipts")
    waiting = client.begin("publish", events=[event("Other", "k")])
    client.relay.held()
    client.relay.cut()
    same(client.outcome(waiting), [[1, 1, True]])
    client.do("read", key="k")
    client.relay.hold("publish")
    waiting = client.begin("publish", events=[event("Other", "new", expectation=0)])
    client.relay.held()
    world.replace_log()
    same(client.outcome(waiting), ("LogReplaced", None))
    same(client.publish(event("Other", "k", expectation=0)), [[1, 1, False]])


@rule("socket")
def a_connection_without_hello_pings_and_waits_for_room_to_read(world):
    """Ping also on a connection without `hello`. After `limit_reached`, ask a `read` again later."""
    world.serve(reads_per_connection_max=1)
    client = world.puppet()
    client.relay.hold("read")
    numbers = [client.begin("read", key=f"k-{n}") for n in range(4)]
    client.relay.until("read", 4)
    client.relay.release()
    same([client.outcome(n) for n in numbers], [[[], 0]] * 4)
    client.relay.until("error", code="limit_reached")
    client.relay.until("ping", 2)


@rule("client")
def a_full_bus_delays_publishes_and_loses_none(world):
    """A full bus delays publishes, and none is lost."""
    world.serve(publishes_waiting_max=1)
    client = world.puppet()
    numbers = [client.begin("publish", events=[event("Other", "k", n)]) for n in range(60)]
    same(sorted(client.outcome(n)[0][1] for n in numbers), list(range(1, 61)))


@rule("client")
def the_next_address_and_a_redirect_are_tried_and_no_bus_is_said(world):
    """Try each address and follow redirects here, too. Without a bus, fail after a timeout."""
    same(world.puppet(world.address, timeout=0.3).publish(event("Other", "k")), ("Unanswered", None))
    world.serve()
    standby = world.server(lambda request: reply(307, location=world.address + request.path))
    client = world.puppet(f"ws://127.0.0.1:{world.reserve_port()}, 127.0.0.1:{standby.server_port}")
    same(client.publish(event("Other", "k")), [[1, 1, False]])


@rule("client")
def tokens_and_certificates_are_demanded(world):
    """Send nothing to a bus whose certificate is not trusted. Go on after `forbidden`."""
    address, ca, token = serve_securely(world)
    client = world.puppet(address, variables=token, ca=ca)
    same(client.publish(event("Other", "bob")), ("Refused", "forbidden"))
    same(world.puppet(address, variables=token).publish(event("Other", "ann")), ("Refused", "untrusted"))
    same(client.publish(event("Other", "ann"))[0][1], 1)
