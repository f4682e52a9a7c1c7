"""Events that older releases wrote."""

from .harness import deposit, event, order, rule, same, until
from .harness.web import ask, reply

OLD, RUBBISH = event("Deposited", "ann", {"pounds": 2}), event("Deposited", "ann", {"shells": 3})


@rule()
def folds_and_handlers_see_the_form_of_today(world):
    """Folds and handlers see an event in today's form, whether it is delivered, read or produced by you."""
    world.serve()
    service = world.service(forms=True)
    world.publish(OLD, deposit(1), event("Ordered", "o", {"account": "ann", "pounds": 1}))
    same(world.decided(1), [("Withdrawn", 100)])
    world.handled(world.publish(event("Told", "k", {"emit": [OLD], "calls": []})))
    same([service.state(), world.service("two", forms=True).state()], [301, 301])


@rule()
def an_unreadable_event_stops_its_key_until_it_is_skipped(world):
    """An event that no form reads stops its key: its deliveries fail, and so does all that reads its state. After `$Skipped`, every
    instance does without it."""
    world.serve(failures_max=1)
    services = [world.service(forms=True), world.service("two", forms=True)]
    position = world.publish(deposit(1), RUBBISH)
    last = world.publish(deposit(10))
    world.publish(order("o", 5))
    world.events(2, type="$Parked")
    for kind, why in (it.state() for it in services):
        assert kind == "Failed" and f"Deposited at {position}" in why and "`amount` is missing" in why, why
    world.round_trip()
    world.ask("POST", "services/accounts/lanes/ann/skip")
    world.handled(last)
    world.ask("POST", "services/accounts/lanes/o/retry")
    same(world.decided(1), [("Withdrawn", 5)])
    same([it.state() for it in (*services, world.service("three", forms=True))], [6] * 3)


@rule()
def an_unreadable_event_that_was_completed_can_be_skipped(world):
    """The same holds for an event that a former release has completed, and `$UnreadableSkipped`. A skipped event that a form
    reads is folded."""
    world.serve()
    former = world.service()
    world.handled(last := world.publish(OLD, RUBBISH, RUBBISH))
    former.stop()
    service = world.service(forms=True)
    for position in range(last - 2, last + 1):
        same(service.state()[0], "Failed")
        world.ask("POST", f"services/accounts/lanes/ann/skip/{position}")
    same(service.state(), 200)


def is_refused(service, key):
    """Whether a reader of a key is told to try again, since it holds `Credited`."""
    if service.has_routes:
        status, body, _ = ask(service.port, "GET", f"/state/{key}")
        return status == 503 and f"{key} holds Credited" in body["error"]
    state = service.state(key)
    return isinstance(state, tuple) and state[0] == "KeyRefused"


@rule()
def a_key_with_a_dropped_type_is_refused(world):
    """Name the types that you fold in `hello`. A key has no state if it holds a type that `welcome` lists under `folded`, and that you
    neither fold nor have retired. A request for it gets 503, and a delivery that needs it is paused. Other keys go on."""
    world.serve(failures_max=1)
    former = world.service(folds=["Credited"])
    world.handled(world.publish(deposit(5), event("Credited", "ann", {"amount": 2}), deposit(3, "bob")))
    same((former.state(), former.stop()), (7, 0))
    world.dacapo("types", "accounts", "--give-up", "Credited", "--bus", world.address)
    service = world.service("two")
    service.logs("does not fold Credited")
    world.publish(deposit(1), order("o", 6), order("p", 3, account="bob"))
    same(world.decided(1, "bob"), [("Withdrawn", 3)])
    assert is_refused(service, "ann")
    until(lambda: [it for it in service.relay.all("nack") if "ann holds Credited" in it["reason"] and it["pause_ms"]], "a pause")
    same((world.decided(), world.events(type="$Parked"), service.stop()), ([], [], 0))
    service = world.service("three", retired=["Credited"])
    same(world.decided(1), [("Withdrawn", 6)])


@rule()
def an_older_release_leaves_such_keys_to_the_newer(world):
    """Drop your states when a `welcome` changes which types those are, and send no commit again that rests on them."""
    world.serve(failures_max=1)
    old = world.service()
    world.handled(world.publish(deposit(5)))
    old.relay.hold("publish", "Withdrawn")
    old.begin_request("overtaken", 5)
    old.relay.held()
    # The bus disconnects it when the newer release comes. Were it back before `Credited`, its request would rightly succeed.
    old.relay.is_open = False
    world.service("two", folds=["Credited"])
    world.handled(world.publish(event("Credited", "ann", {"amount": -5})))
    old.relay.cut()
    until(lambda: is_refused(old, "ann"), "the old release refuses the key")
    world.publish(*(order(f"o-{n}", 5) for n in range(6)))
    same((world.decided(6), world.events(type="$Parked")), ([("Declined", 5)] * 6, []))


@rule("listeners")
def a_type_that_was_only_handled_refuses_nothing(world):
    """A type that a release has only handled is not among them."""
    world.serve()
    former = world.service(versions=["Debited"], outside=world.server(lambda _: reply(200)).address)
    world.handled(world.publish(deposit(5), event("Debited", "ann")))
    former.stop()
    service = world.service("two")
    same((service.state(), service.stop(), [line for line in service.log if "Debited" in line and "retired" in line]), (5, 0, []))


@rule()
def a_type_from_before_the_record_is_told(world):
    """Warn of each type that `welcome` lists as `unknown`, unless you fold it, or have retired it. Refuse nothing for it."""
    world.serve()
    (relay := world.relay()).change = lambda frame: {name: it for name, it in frame.items() if name != "folds"}
    former = world.service(relay=relay, folds=["Credited"])
    world.handled(world.publish(deposit(5), event("Credited", "ann", {"amount": 2})))
    former.stop()
    for settings, warnings in (({}, 1), ({"retired": ["Credited"]}, 0)):
        service = world.service("two", **settings)
        same((service.state(), service.stop(), sum("does not take Credited" in line for line in service.log)), (5, 0, warnings))
