"""What a step has read is guarded, against the events that its service folds."""

import re

from .harness import deposit, event, order, rule, same, until
from .harness.web import ask


def renewed_despite(world, service, rival, reads="state", is_request=False):
    """An event overtakes the commit of a renewal of its key. Returns how often that was refused, and the balance that it saw at last."""
    relay, account = service.relay, rival["key"]

    def refusals():
        return len(relay.all("conflict")) + sum(it["receipts"][0]["status"] == "inconsistent" for it in relay.all("receipts"))

    before = refusals()
    world.handled(world.publish(deposit(9, account)))
    relay.hold("publish" if is_request else "complete", "$TimerSet")
    if is_request:
        service.begin_request(f"for-{account}", account=account, renews=reads)
    else:
        world.publish(order(f"for-{account}", account=account, renews=reads))
    relay.held()
    world.publish(rival)
    relay.release()
    [timer] = world.events(1, key=account, type="$TimerSet")
    return refusals() - before, timer["data"]["data"]["balance"]


def decided_despite(world, service, rival, account, is_request=False, **more):
    """An event overtakes the commit of an order of 4 from an account with 9. Returns what is decided."""
    world.handled(world.publish(deposit(9, account)))
    service.relay.hold("publish" if is_request else "complete", "Withdrawn")
    if is_request:
        service.begin_request(f"for-{account}", 4, account=account, otherwise="decline", **more)
    else:
        world.publish(order(f"for-{account}", 4, account=account, **more))
    service.relay.held()
    world.publish(rival)
    service.relay.release()
    return world.decided(1, account)[0][0]


@rule()
def every_state_that_is_read_is_guarded(world):
    """Guard each state that a step reads, unless it reads it by the name that says otherwise."""
    world.serve()
    service = world.service()
    for is_request, (a, b, c, d) in {False: "abcd", True: "efgh"}.items():
        same(decided_despite(world, service, deposit(1, f"ban-{a}"), a, is_request, unless=f"ban-{a}"), "Declined")
        same(decided_despite(world, service, event("Used", f"ban-{b}"), b, is_request, unless=f"ban-{b}"), "Withdrawn")
        same(decided_despite(world, service, deposit(-9, c), c, is_request), "Declined")
        same(decided_despite(world, service, deposit(-9, d), d, is_request, unguarded=True), "Withdrawn")


@rule()
def the_key_of_the_handled_event_is_guarded_too(world):
    """That includes the key of the handled event, also if the handler emits only on other keys."""
    world.serve()
    relay = world.service().relay
    relay.hold("complete", "Greeted")
    world.publish(order("o", key="ann", greet=True))
    relay.held()
    world.publish(event("Signed", "ann", {"name": "Ann"}))
    relay.release()
    same([it["data"] for it in world.events(1, type="Greeted")], [{"name": "Ann"}])


@rule("waiting")
def a_state_that_is_read_through_the_service_is_guarded(world):
    """That also holds for a state that a step reads through its service, if the step emits anything."""
    world.serve()
    service = world.service()
    for account, is_request in {"a": False, "b": True}.items():
        same(decided_despite(world, service, deposit(1, f"ban-{account}"), account, is_request, unless_by_service=f"ban-{account}"), "Declined")


@rule()
def only_folded_types_void_a_step(world):
    """Limit what reading a state demands to the types that you fold, by [`only`](#demands-on-some-types): in handlers and in requests."""
    world.serve()
    service = world.service()
    for is_request, (used, paid) in {False: "ab", True: "cd"}.items():
        same(renewed_despite(world, service, event("Used", used), is_request=is_request), (0, 9))
        same(renewed_despite(world, service, deposit(1, paid), is_request=is_request), (1, 10))


@rule("listeners")
def a_type_that_is_only_handled_voids_no_step(world):
    """A type that you handle and do not fold is not among them."""
    world.serve()
    same(renewed_despite(world, world.service(), event("Echo", "ann", {"n": 1})), (0, 9))


@rule("listeners", "waiting")
def a_waiting_handler_does_not_run_again_for_other_types(world):
    """Do not run a handler again because you have heard of such an event while it waited."""
    world.serve()
    service = world.service()
    world.publish(deposit(9), order("o", 4, gate=world.gate))
    service.until(gate="enters")
    world.handled(world.publish(event("Echo", "ann", {"n": 1})))
    world.open_gate()
    same((world.decided(1), service.state(), service.all("handles")), ([("Withdrawn", 4)], 5, [4]))


@rule()
def a_step_that_reads_events_keeps_its_keys_whole(world):
    """A step that reads events or queries keeps its keys whole. Other steps are not affected by that."""
    world.serve()
    service = world.service()
    for account, reads, refusals in [("a", "events", 1), ("b", "state", 0), ("c", "events", 1)]:
        same(renewed_despite(world, service, event("Used", account), reads), (refusals, 9))


@rule("demands")
def what_the_user_demands_keeps_its_key_whole(world):
    """So does a guard or a version that the user demands, for its key."""
    world.serve()
    service = world.service()
    for reads in ("guard", "version"):
        same(renewed_despite(world, service, event("Used", reads), reads), (1, 9))


@rule()
def the_bus_hears_of_a_handler_that_keeps_losing(world):
    """If a handler loses again and again, send its completions even if you know that they are stale. The bus counts the conflicts."""
    world.serve()
    relay = world.service().relay

    def conflicts():
        page = str(ask(world.port, "GET", "/metrics")[1])
        return int(re.search(r'conflicts_in_a_row\{service="accounts"\} (\d+)', page)[1])

    def overtaken(frame):
        if frame["kind"] == "complete" and frame.get("events"):
            world.publish(deposit(1))
        return frame

    relay.change = overtaken
    position = world.publish(order("o", **({} if "waiting" in world.described["lacks"] else {"pause": 0.3})))
    until(lambda: world.publish(deposit(1)) and conflicts() >= 3, "the metric shows the conflicts")
    relay.change = lambda frame: frame
    world.handled(position)
    until(lambda: conflicts() == 0, "the metric shows that they have ended")
