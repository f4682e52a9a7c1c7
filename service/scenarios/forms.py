"""Events that older releases wrote."""

from .harness import deposit, event, order, rule, same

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


@rule("embedded")
def a_dropped_type_is_told(world):
    """If you have states, warn at the start of each type that a `$TypesChanged` of your service lists and you do not take, unless
    the service has retired it."""
    world.serve()

    def warnings(instance, **settings):
        service = world.service(instance, **settings)
        same(service.stop(), 0)
        return [line for line in service.log if "does not take" in line]

    same(warnings("first", versions=["Debited"]), [])
    same(["does not take Debited," in it for it in warnings("renamed", versions=["Charged"])], [True])
    same(warnings("retired", versions=["Charged"], retired=["Debited"]), [])
