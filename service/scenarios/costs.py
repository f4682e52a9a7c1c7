"""What a service reads and opens as its past and its backlog grow. These scenarios count, and do not time."""

import json
import threading

from .calls import barrier, begin, outcomes
from .harness import deposit, order, rule, same, told, until
from .harness.web import reply
from .refusals import heard, in_turn, shorten_pauses


def events_read(service):
    """How many events have come as responses to `read`. Only those have heads."""
    return sum(len(page.get("events", ())) for page in service.relay.all("events") if page.get("heads"))


def begin_keeping(world, answer):
    """Starts a service and an outside that both keep connections."""
    world.serve()
    outside = world.server(answer)
    outside.keeps_connections = True
    return world.service(outside=outside.address, keep_connections=True), outside


def serve_one_at_a_time(outside):
    """The outside reads from the next connection only when the former is closed."""
    worker, serve = threading.Lock(), outside.finish_request

    def serve_in_turn(connection, address):
        with worker:
            serve(connection, address)

    outside.finish_request = serve_in_turn


def keeping(request):
    return in_turn(request).replace(b"connection: close\r\n", b"")


@rule()
def a_backlog_of_calls_is_read_once(world):
    """For a call that waits behind others of its key, do not read their responses again."""
    service, _ = begin(world, lambda _: reply(201))
    world.publish(told("k", calls=[{"path": f"/{n}"} for n in range(60)]))
    world.events(60, type="Answered")
    assert events_read(service) <= 3 * 60, events_read(service)


@rule()
def refusals_do_not_read_the_past_again(world):
    """To judge a refusal on a key with many calls, read only those that are new."""
    service, _ = begin(world, lambda _: reply(404))
    world.publish(told("k", calls=[{"path": "/", "idempotency_key": str(n)} for n in [*range(70), 3]]))
    same(heard(world, "k", 71), [(404, "refused")] * 70 + [(404, "unknown")])
    assert events_read(service) <= 5 * 71, events_read(service)


@rule()
def a_rush_does_not_read_the_past_again(world):
    """Once a key's state is at hand, read nothing of its past for further decisions."""
    world.serve()
    world.publish(*[deposit(1)] * 1000)
    service = world.service(start="now")
    world.handled(world.publish(order("first")))
    before = events_read(service)
    world.publish(*(order(f"o-{n}") for n in range(50)))
    world.decided(51)
    assert events_read(service) - before <= 50, events_read(service) - before


@rule("embedded")
def own_events_are_folded_as_the_log_has_them(world):
    """Fold the events of your own completion without a read, with all fields as the log has them. Leave those to their
    deliveries that the bus marks after a restore."""
    world.serve()
    service = world.service(says_folds=True)
    world.handled(world.publish(deposit(9)))
    service.relay.change = lambda frame: None if frame["kind"] == "deliver" and frame["event"]["type"] == "Withdrawn" else frame
    trace = {"traceparent": f"00-{'ab' * 16}-{'cd' * 8}-01", "baggage": "a=1", "other": "x"}
    world.publish(*(order(f"o-{n}") | {"attributes": trace} for n in range(3)))

    def folded():
        return [it for it in service.all("event") if it["type"] == "Withdrawn"]

    until(lambda: len(folded()) == 3)
    same((folded(), [it for it in service.relay.all("read") if '"ann"' in json.dumps(it)]), (world.events(type="Withdrawn"), []))
    service.relay.change = lambda frame: frame
    service.relay.hold("complete", "Withdrawn")
    world.publish(order("lost"))
    service.relay.held()
    world.back_up()
    world.replace_log()
    marked = world.events(4, type="Withdrawn")[-1]
    assert "dacaporepeats" in marked["attributes"]
    same(until(lambda: [it for it in folded() if it["id"] == marked["id"]]), [marked])


@rule("decide")
def a_repeated_decision_does_not_run(world):
    """Look a decision's id up before you run it. A repeat runs nothing, also at another instance."""
    world.serve()
    one, two = world.service(), world.service("two")
    for id, amount in ("done", 0), ("refused", 99):
        first = one.request(id, amount, pause=0.01)
        same([service.request(id, amount, pause=0.01) for service in (one, two)], [first, first])
    same([len(service.all("pauses")) for service in (one, two)], [2, 0])


@rule("decide")
def decisions_are_looked_up_over_a_kept_connection(world):
    """Do not open a connection for each of those look-ups."""
    world.serve()
    service = world.service()
    before = len(service.relay.sockets)
    for n in range(10):
        same(service.request(f"r-{n}", 0)[0], "Done")
    connections = (len(service.relay.sockets) - before) // 2
    assert connections < 10, connections


@rule("decide")
def a_repeat_gets_the_first_outcome(world):
    """A repeat at another instance gets the first outcome and writes nothing, also if it would now fail, refuse or succeed."""
    world.serve()
    one, two = world.service(), world.service("two")
    world.publish(deposit(9))
    repeats = [{}, {"amount": 2}, {"needs": "nobody"}, {"amount": 99}, {"amount": 99, "otherwise": "nothing"}]
    for n, repeat in enumerate(repeats):
        same(one.request(f"done-{n}"), two.request(f"done-{n}", **repeat))
        same(one.request(f"refused-{n}", 99), two.request(f"refused-{n}", **repeat))
    same(world.decided(), [("Withdrawn", 1)] * len(repeats))


@rule()
def connections_to_an_outside_are_kept(world):
    """If you keep connections, send calls that follow each other closely over one. If that is closed without a response, the call is in doubt."""
    service, outside = begin_keeping(world, keeping)
    shorten_pauses(service)
    world.publish(told("k", calls=[{"path": path} for path in ["/201"] * 20 + ["/402", "/closed/402", "/402"]]))
    same(heard(world, "k", 23)[19:], [(201, "done"), (402, "refused"), (402, "unknown"), (402, "refused")])
    same(len(outside.requests), 24)
    assert len({it.port for it in outside.requests[:20]}) <= 10, outside.requests


@rule("decide")
def connections_are_kept_only_on_request(world):
    """By default, give each attempt a new connection."""
    _, outside = begin(world, keeping)
    # It closes each connection without saying so, and only when it has got another request there.
    outside.shutdown_request = lambda connection: (connection.recv(1), connection.close())
    world.publish(told("k", calls=[{"path": "/402"}] * 5))
    same(heard(world, "k", 5), [(402, "refused")] * 5)


@rule()
def an_idle_connection_holds_up_no_call(world):
    """Close a connection for which no call has come in 0.2 s. An outside may serve only one at a time."""
    _, outside = begin_keeping(world, keeping)
    serve_one_at_a_time(outside)
    keys = [f"k-{n}" for n in range(40)]
    world.publish(*(told(key, calls=[{"path": "/402"}]) for key in keys))
    same([heard(world, key) for key in keys], [[(402, "refused")]] * len(keys))
    same(len(outside.requests), len(keys))


@rule()
def a_busy_connection_holds_up_no_call(world):
    """Keep no connection while a new one has waited half a second for its first response."""
    ended = barrier(world)

    def answer(request):
        if request.path == "/waits":
            ended.wait()
        return reply(201, connection=None)

    _, outside = begin_keeping(world, answer)
    world.publish(told("held-up", calls=[{"path": "/waits", "timeout": 600}]))
    outside.until(1)
    ended.wait(0.6)
    world.publish(told("k", calls=[{"path": "/"}] * 3))
    same(len({it.port for it in outside.until(4)}), 4)


@rule()
def a_connection_with_an_unread_body_is_not_kept(world):
    """Keep no connection whose response you have not read to its end."""
    begin_keeping(world, lambda request: reply(402, b"x" * int(request.path[1:]), connection=None))
    world.publish(told("k", calls=[{"path": "/200000"}, {"path": "/1"}]))
    same(heard(world, "k", 2), [(402, "refused")] * 2)
    same(outcomes(world, ["/2"])["/2"], {"status": 402, "body": "xx"})
