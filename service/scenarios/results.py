"""Decisions that keep their results, and record their requests."""

import hashlib
import json

from .harness import deposit, event, rule, same, until


def begin(service, id, amount=1, account="ann", otherwise="refuse", **more):
    return service.begin("keep", id=id, order={"account": account, "amount": amount, "otherwise": otherwise}, **more)


def keep(service, id, *order, **more):
    return service.outcome(begin(service, id, *order, **more))


def post(body, **more):
    return {"method": "POST", "route": "/accounts/{id}", "parameters": {"id": 7}, "body": body, **more}


@rule("decide")
def each_repeat_gets_the_kept_result(world):
    """On request, [keep a decision's result](#kept-responses), also if it emits nothing. Each copy gets the one that entered the log."""
    world.serve()
    slow, quick = world.service(), world.service("two")
    empty = keep(quick, "empty", otherwise="nothing")
    world.publish(deposit(9))
    slow.relay.hold("publish")
    late = begin(slow, "r")
    slow.relay.held()
    world.publish(deposit(1))
    first = keep(quick, "r")
    slow.relay.release()
    same([(it["kept"]["balance"], it["events"], it["is_repeat"]) for it in (empty, first)], [(0, 0, False), (10, 1, False)])
    same([slow.outcome(late), keep(quick, "r"), keep(slow, "empty")], [it | {"is_repeat": True} for it in (first, first, empty)])
    same(world.decided(), [("Withdrawn", 1)])


@rule("decide")
def a_release_may_begin_to_keep_results(world):
    """Copies with and without that wish take effect once. If the first has kept no result, say so."""
    world.serve()
    service = world.service()
    world.publish(deposit(9))
    _, [position] = service.request("old")
    same(keep(service, "old"), {"kept": "none", "events": 1, "position": position, "is_repeat": True})
    same([service.request("refused", 99), keep(service, "refused")], [("Declined", "has 8")] * 2)
    answered_at = keep(service, "new")["position"]
    same((service.request("new"), len(world.decided())), (("Done", [answered_at - 1]), 2))


@rule("decide")
def a_request_and_a_plain_decision_never_repeat_each_other(world):
    """Clients choose the ids of requests, and the program those of its other decisions. If two of them collide, the later one fails."""
    world.serve()
    service = world.service()
    world.publish(deposit(9))
    service.request("plain")
    keep(service, "requested", request=post({}))
    same([keep(service, "plain", request=post({}))[0], service.request("requested")[0]], ["Declined", "Refused"])
    same(len(world.decided()), 2)


@rule("decide")
def a_request_is_recorded_without_its_secrets(world):
    """Record a request behind its events, in their correlation. Leave secrets out, also of its `hash`; only `secret_hash` covers them.
    Decline another content, secret or caller under its id. Leave out a body that is large, deep or no JSON."""
    world.serve()
    service = world.service()
    body = {"to": "Zoë", "cards": [{"cardPin": "hunter2", "shipping": 1.5}], "IBAN": "hunter2"}
    first = keep(service, "r", 0, request=post(body, caller="ann", status=201))
    written, answer = world.events(type="Withdrawn,RequestAnswered")
    same((answer["correlation"], answer["position"], answer["data"]["status"]), (written["correlation"], first["position"], 201))
    same([answer["data"]["request"][it] for it in ("parameters", "left_out", "emitted")], [{"id": "7"}, ["cardPin", "IBAN"], 1])
    content = '["POST","/accounts/{id}","ann",{"id":"7"},{"IBAN":"(secret)","cards":[{"cardPin":"(secret)","shipping":1.5}],"to":"Zoë"}]'
    same(answer["data"]["hash"], hashlib.sha256(content.encode()).hexdigest()[:32])
    same(keep(service, "r", request=post(json.dumps(body, sort_keys=True), caller="ann"))["kept"], first["kept"])
    whole = f'{answer["key"]}\n{content.replace("(secret)", "hunter2")}'
    same(answer["data"]["secret_hash"], hashlib.sha256(whole.encode()).hexdigest()[:32])
    for other in (post(body, caller="bob"), *(post(body | it, caller="ann") for it in ({"to": "Bob"}, {"IBAN": "hunter3"}))):
        assert "another request" in keep(service, "r", request=other)[1]
    for n, unfit in enumerate(["password=hunter2", {"note": "x" * 20_000}, "[" * 99 + "]" * 99, "[" * 99_999, '"\\ud83d"', "1e999"]):
        same(keep(service, f"unfit-{n}", request=post(unfit, parameters={"api_key": "hunter2"})), ("Declined", "has 0"))
        same(world.events(type="RequestAnswered")[-1]["data"]["request"]["left_out"], ["api_key", "the body"])
    assert "hunter2" not in str(world.events())


@rule("decide")
def a_kept_result_is_forgotten_with_its_person(world):
    """Result and request are forgotten with their person. A repeat then gets no result, and has no effect."""
    world.serve()
    world.declare_names()
    service, request = world.service(), post({"name": "Erika Example"})
    world.publish(event("Signed", "ann", {"name": "Erika Example"}), deposit(9))
    same([it["kept"]["name"] for it in (keep(service, "kept"), keep(service, "recorded", request=request))], ["Erika Example"] * 2)
    world.forget("ann")
    same([it["kept"] for it in (keep(service, "kept"), keep(service, "recorded", request=request))], ["none"] * 2)
    same(("Erika" in str(world.events()), len(world.decided())), (False, 2))


@rule("decide")
def a_request_is_declined_once_its_record_has_expired(world):
    """If a record has `dacapoannex`, decline any request under its id with 409, and say the first status and whether that took effect.
    An id without a request is recognised as after a forgetting."""
    world.serve("--keep-requests", "1s")
    service = world.service()
    world.publish(deposit(9))
    keep(service, "plain")
    keep(service, "made", request=post({}, status=201))
    keep(service, "refused", 99, request=post({}))
    until(lambda: all("dacapoannex" in it.get("attributes", ()) for it in world.events(type="RequestAnswered")), "the records expire")
    assert "got 201 and took effect" in keep(service, "made", request=post({}))[1]
    assert "got 409 and had no effect" in keep(service, "refused", request=post({"other": 1}))[1]
    same((keep(service, "plain")["kept"], len(world.decided())), ("none", 2))


@rule("decide")
def only_a_recorded_request_can_be_rehearsed(world):
    """Record a request so that a script can rehearse it. Of any other decision, `rehearse` cannot tell."""
    world.serve()
    service = world.service()
    (world.folder / "accounts.lua").write_text("""
        bus:register("accounts")
        for _, type in ipairs({ "Deposited", "Withdrawn", "Paid", "Signed" }) do bus:add_rebuild_handler(type, function() end) end
        bus:add_route("/accounts/{id}", POST, function() return HTTP_OK, {} end)""")

    def rehearsed(since, code):
        return world.dacapo("rehearse", "accounts.lua", "--db", "bus.db", "--since", str(since), code=code)

    world.handled(world.publish(deposit(9)))
    assert "no request and no emitted event" in rehearsed(0, code=3)
    _, [position] = service.request("plain")
    assert "Withdrawn: the request is not on record" in rehearsed(0, code=3)
    keep(service, "recorded", request=post({}))
    assert "not on record" not in rehearsed(position, code=5)
