"""Read models that their service runs."""

from .harness import PATIENCE, event, rule, same, until
from .harness.web import ask


def row(id, **data):
    return event("Signed", id, {"name": "", **data}, id=id)


def reached(service, position=None, timeout=PATIENCE):
    return service.do("reached", position=position, timeout=timeout) if position else service.do("reached", timeout=timeout)


def stale(world):
    return [(it["name"], it["instance"], it["condition"]) for it in world.ask("GET", "why").get("stale_read_models", [])]


@rule("embedded")
def a_read_model_gets_todays_form(world):
    """Give a service's read model each event in today's form. One that no form reads stops it, until that is skipped."""
    world.serve()
    world.publish(event("Deposited", "ann", {"pounds": 2}, id="old"))
    unreadable = world.publish(event("Deposited", "bob", {}))
    world.publish(row("later"))
    service = world.service(read_model=PATIENCE, forms=True)
    service.logs("the read model table of accounts fails at Deposited of bob")
    same(service.all("data"), [{"pounds": 2, "amount": 200}])
    world.dacapo("skip", "accounts", "bob", "--unreadable", str(unreadable), "--bus", world.address)
    same((reached(service), service.all("change"), service.health()), (None, ["old", "later"], 200))


@rule("embedded")
def a_read_model_that_fails_is_told_of_and_tried_again(world):
    """If it fails, try again from its checkpoint. Meanwhile fail the health check, and [tell the bus](#read-models), without the
    error's text. Handlers go on."""
    world.serve()
    service = world.service(read_model=PATIENCE)
    position = world.publish(row("a"), row("b", fails_until=world.gate))
    same(until(lambda: stale(world)), [("table", "one", "failing")])
    same(ask(service.port, "GET", "/healthz")[:2], (503, {"error": f"the read model table of accounts fails at position {position}"}))
    for source in (["--bus", world.address], ["--db", "bus.db"]):
        assert f"table fails at position {position}" in world.dacapo("why", *source)
    world.round_trip()
    world.open_gate()
    same((reached(service, position), service.all("change"), service.health()), (None, ["a", "b"], 200))
    until(lambda: not stale(world))
    same(service.stop(), 0)


@rule("embedded")
def a_request_can_wait_for_a_read_model_that_is_behind(world):
    """So also if it is behind. Let a request wait for a position, whatever the type there, and for a limited time."""
    world.serve()
    service = world.service(read_model=0.3)
    position = world.publish(row("a", gate=world.gate), event("Other", "k"))
    waiting = service.begin("reached", position=position, timeout=2 * PATIENCE)
    same((until(lambda: stale(world)), service.health()), ([("table", "one", "behind")], 503))
    same(reached(service, position, 0.1), ("Behind", None))
    world.open_gate()
    same((service.outcome(waiting), service.all("change")), (None, ["a"]))
    until(lambda: service.health() == 200)


@rule("embedded")
def a_position_of_a_former_log_does_not_count(world):
    """Tell it of forgettings and restores. What it has reached in a former log ends no wait. Fail a wait beyond the log's end."""
    world.serve()
    world.declare_names()
    service = world.service(read_model=PATIENCE)
    world.publish(row("ann", name="Erika Example"))
    world.forget("ann")
    world.back_up()
    former_end = world.publish(row("lost"), *(event("Other", "k") for _ in range(50)))
    same(reached(service, former_end), None)
    world.replace_log()
    position = world.publish(row("new", gate=world.gate))
    same(reached(service, position, 0.3), ("Behind", None))
    world.open_gate()
    same((reached(service, position), reached(service, former_end)), (None, ("LogReplaced", None)))
    same(service.all("change"), ["ann", "forgotten ann", "lost", "replaced", "ann", "forgotten ann", "new"])
