"""When the refusal of a call is certain, and credentials that change."""

from .calls import barrier, begin, outcomes
from .harness import PATIENCE, rule, same, told, until
from .harness.web import reply


def in_turn(request):
    """The path `/500/409` responds with 500, and from then on with 409."""
    statuses = request.path.split("/")[1:]
    status = statuses[min(request.earlier, len(statuses) - 1)]
    return b"" if status == "closed" else reply(status)


def shorten_pauses(service):
    service.relay.change = lambda frame: frame | {"pause_ms": 1} if frame["kind"] == "nack" else frame


def heard(world, key, count=1):
    return [(it["data"].get("status"), it["data"]["effect"]) for it in world.events(count, type="Heard", key=key)]


def expect(world, expected, **more):
    """Calls each path, and compares the effect that its handler is told, with the path's last status."""
    found = outcomes(world, expected, **more)
    for path, effect in expected.items():
        same((path, heard(world, path), found[path].get("in_doubt")), (path, [(int(path[-3:]), effect)], effect == "unknown" or None))


@rule()
def a_refusal_is_in_doubt_after_an_attempt_that_may_have_acted(world):
    """Respond with `in_doubt` if an attempt may have acted, as with a 424, unless the final status is a 2xx.
    Log each final status that is no 2xx."""
    service, _ = begin(world, in_turn)
    shorten_pauses(service)
    refused, unknown = ["/400", "/403", "/429/404", "/429/402"], ["/closed/403", "/500/402", "/504/429/422", "/303", "/424"]
    expect(world, dict.fromkeys(refused, "refused") | dict.fromkeys(unknown, "unknown") | {"/closed/409/409/201": "done"})
    service.logs("status 403, and is refused")
    service.logs("status 422, and may have taken effect")


@rule()
def a_conflict_is_certain_only_if_it_lasts(world):
    """Retry a 409 until the deadline if an earlier attempt may have acted, and else for eight attempts. Only the eighth can be certain."""
    service, outside = begin(world, in_turn)
    shorten_pauses(service)
    expect(world, {"/409": "refused", "/409/201": "done", "/409/403": "unknown", f"/closed{'/409' * 9}/201": "done"})
    same(sum(it.path == "/409" for it in outside.requests), 8)
    outside.answer = lambda request: reply(409, retry_after=3600)
    expect(world, {"/until-the-deadline/409": "unknown"})
    outside.answer = lambda request: reply(409, retry_after=400)
    expect(world, {"/until-the-expiry/409": "unknown"}, expiry=300)


@rule()
def a_422_to_a_repeat_may_mean_busy(world):
    """Retry a 422 only on a repeat or after a 409. The eighth is the response, in doubt."""
    service, outside = begin(world, in_turn)
    shorten_pauses(service)
    expect(world, {"/422": "refused", "/429/422": "refused", "/504/422/409/422/201": "done", "/409/422/201": "done", "/closed/422": "unknown"})
    same([sum(it.path == path for it in outside.requests) for path in ("/422", "/closed/422")], [1, 9])
    world.publish(told("k", calls=[{"path": path, "idempotency_key": "same"} for path in ("/424", "/422/201")]))
    same(heard(world, "k", 2), [(424, "unknown"), (201, "done")])


@rule()
def a_delivery_to_another_courier_is_an_attempt_in_doubt(world):
    """A call is in doubt if the bus has counted a delivery that you have not seen, also between two of your own, unless it
    says that the call is untried."""
    never = barrier(world)
    one, outside = begin(world, lambda it: (it.earlier or never.wait()) and in_turn(it), grace=0)
    world.publish(told("k", calls=[{"path": "/closed/409/403", "timeout": PATIENCE}]))
    outside.until(1)
    one.kill()
    two = world.service("two", outside=outside.address)
    same(heard(world, "k"), [(403, "unknown")])

    # Its refusal is certain when it comes, but the completion is lost, and another courier makes the call.
    outside.answer = lambda request: never.wait() and b"" if request.earlier == 1 else reply(400)
    two.relay.hold("complete", '"status": 400')
    world.publish(told("moved", calls=[{"path": "/", "timeout": PATIENCE}]))
    two.relay.held()
    two.relay.cut(stay_closed=True)
    three = world.service("three", outside=outside.address)
    outside.until(5)
    three.kill()
    two.relay.is_open = True
    same(heard(world, "moved"), [(400, "unknown")])


@rule()
def a_call_from_before_the_start_of_the_bus_is_in_doubt(world):
    """A call is in doubt up to the `position` of the frame that [grants pauses](#pauses), or else of `welcome`. One that has only
    waited for a courier is not."""
    never = barrier(world)
    one, outside = begin(world, lambda it: (it.earlier or never.wait()) and reply(404))
    world.publish(told("before", calls=[{"path": "/", "timeout": PATIENCE}]))
    outside.until(1)
    [call] = world.events(type="CallRequested.accounts.mail")
    world.kill_bus()
    one.kill()
    world.serve()
    world.publish({"type": call["type"], "key": "after", "data": call["data"]})
    world.service("two", outside=outside.address)
    same(heard(world, "before") + heard(world, "after"), [(404, "unknown"), (404, "refused")])


@rule()
def a_call_that_is_asked_again_is_a_repeat(world):
    """A refusal other than 402 is in doubt if an earlier call of the key names the same idempotency key, and for ten minutes after
    you have noticed a restore."""
    begin(world, in_turn)
    calls = [{"path": path, "idempotency_key": "same"} for path in ("/500/400", "/403", "/409/201", "/402")]
    world.publish(told("k", calls=[*calls, *[{"path": "/404", "idempotency_key": "other"}] * 2]))
    same([effect for _, effect in heard(world, "k", 6)], ["unknown", "unknown", "done", "refused", "refused", "unknown"])
    world.replace_log()
    expect(world, {"/409/200": "done", "/403": "unknown", "/402": "refused"})


@rule()
def any_later_bus_may_have_lost_calls(world):
    """For ten minutes after you first see a `term` above 1, take 400, 401, 403, 409 and 422 as in doubt: a restore may have lost the same call.
    If you have noticed a restore, do so for a day."""
    world.serve()
    world.back_up()
    world.replace_log()
    shorten_pauses(world.service(outside=world.server(in_turn).address, hold=False))
    expect(world, {"/409": "unknown", "/401": "unknown", "/400": "unknown", "/422": "unknown", "/402": "refused", "/404": "refused"})


@rule()
def open_attempts_end_before_a_shutdown(world):
    """At SIGTERM, take no more calls and begin no attempt. Wait up to 20 s for open attempts, and complete their calls."""
    answered = barrier(world)
    service, outside = begin(world, lambda it: answered.wait() and reply(402))
    world.publish(told("k", calls=[{"path": "/", "timeout": PATIENCE}, {"path": "/behind"}]))
    outside.until(1)
    service.process.terminate()
    service.relay.until("credit", credit=0)
    # The outside is slow.
    answered.wait(3)
    answered.set()
    same(service.ended(), 0)
    same(([it["data"] for it in world.events(1, type="Answered")], len(outside.requests)), ([{"status": 402, "body": ""}], 1))


@rule()
def a_401_is_no_refusal(world):
    """By default, retry after 401 beyond the deadline."""
    service, outside = begin(world, in_turn)
    shorten_pauses(service)
    expect(world, {"/401/401/201": "done"}, deadline=0.001)
    expect(world, {"/503/401/200": "done"})
    service.stop()
    world.service("three", outside=outside.address, hold=False)
    expect(world, {"/401": "refused"})


@rule()
def calls_are_held_until_new_credentials_work(world):
    """Get an outside's headers anew for each attempt. If it is set to hold, retry after 401, 403 or a failure to get them, beyond the
    deadline. That adds no doubt. An expiry or `skip` still ends the call, in doubt."""
    world.serve()
    outside = world.server(lambda it: reply(it.path[-3:] if it.headers["authorization"] == "new" else it.path[1:4]))
    (file := world.folder / "credentials").write_text("Authorization: old")
    service = world.service(outside=outside.address, credentials=str(file), hold=True)
    same(outcomes(world, ["/401"], expiry=0.2)["/401"]["in_doubt"], True)
    world.publish(*(told(path, calls=[{"path": path, "deadline": 0.001}]) for path in ("/401/201", "/403/402", "/401/200")))
    until(lambda: {"/401/201", "/403/402", "/401/200"} <= {it.path for it in outside.requests if it.earlier}, "all are retried")
    service.relay.until("nack", reason="status 403, held until the credentials work")
    world.ask("POST", "services/accounts.mail/lanes/%2F401%2F200/skip")
    same(world.events(1, type="Answered", key="/401/200")[0]["data"]["in_doubt"], True)
    file.unlink()
    service.logs("headers")
    (written := world.folder / "written").write_text("Authorization: new")
    written.rename(file)
    same(heard(world, "/401/201") + heard(world, "/403/402"), [(201, "done"), (402, "refused")])
