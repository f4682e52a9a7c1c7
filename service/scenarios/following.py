"""Reading and following the log, as a read model in a database of its own does."""

from .harness import event, rule, same


def row(id, name=""):
    return event("Signed", id, {"name": name}, id=id)


def follower(world, after=None):
    client = world.puppet()
    client.begin("changes", types=["Signed"], after=after)
    return client


def changes(client, last):
    """Returns all that it was told up to this row, and the place to go on from."""
    place = client.until(change=last)["place"]
    return client.all("change"), place


@rule("client")
def reads_queries_and_streams_go_through_all_pages(world):
    """Reads, queries and streams go through all pages."""
    world.serve()
    client, ids = world.puppet(), [f"p-{n}" for n in range(2_500)]
    for start in range(0, len(ids), 500):
        client.publish(*(event("Other", "a&b/é", id=id) for id in ids[start : start + 500]), event("Deposited", "bob"))
    same([it["id"] for it in client.do("read", key="a&b/é", after=2)[0]], ids[2:])
    same(client.do("query", key="a&b/é", types=["Other", "Echo"], order="desc"), ids[::-1])
    same((client.do("follow", types=["Other"], live=False), client.all("follows")), (None, ids))


@rule("client")
def a_stream_outlasts_a_restart_and_notices_another_log(world):
    """A stream outlasts a restart of the bus without gap or repetition, and tells of another log."""
    world.serve()
    client = world.puppet()
    following = client.begin("follow", types=[], live=True)
    world.publish(row("a"))
    client.until(follows="a")
    world.kill_bus()
    world.serve()
    world.publish(row("b"))
    client.until(follows="b")
    world.replace_log()
    same((client.outcome(following), client.all("follows")), (("LogReplaced", None), ["a", "b"]))


@rule("client")
def a_read_model_goes_on_from_its_stored_place(world):
    """Give a read model a place with each change, to commit with its rows. A new process goes on just after it."""
    world.serve()
    world.publish(row("a"), event("Other", "k"), row("b"), row("c"))
    first = follower(world)
    same(changes(first, "c")[0], ["a", "b", "c"])
    second = follower(world, changes(first, "b")[1])
    world.publish(row("d"))
    same(changes(second, "d")[0], ["c", "d"])


@rule("client")
def a_read_model_learns_of_a_restore(world):
    """Tell a read model of a restore, whether it ran or not, and whether the log is shorter or longer now. Then give it the whole log."""
    world.serve()
    world.publish(row("a"))
    world.back_up()
    world.publish(row("b"), row("lost"))
    running = follower(world)
    _, place = changes(running, "lost")
    world.replace_log(row("c"))
    same(changes(running, "c")[0], ["a", "b", "lost", "replaced", "a", "c"])
    same(changes(follower(world, place), "c")[0], ["replaced", "a", "c"])
    world.publish(row("lost"), row("d"))
    same(changes(follower(world, place), "d")[0], ["replaced", "a", "c", "lost", "d"])
    same(changes(follower(world, changes(running, "a")[1]), "d")[0], ["c", "lost", "d"])


@rule("client")
def a_read_model_learns_of_a_forgetting(world):
    """Tell a read model who was forgotten, whether it ran or not. A place at a forgotten event stays valid."""
    world.serve()
    world.declare_names()
    world.publish(row("ann", "Erika Example"))
    running = follower(world)
    _, place = changes(running, "ann")
    world.forget("ann")
    world.publish(row("bob"))
    same(changes(running, "bob")[0], ["ann", "forgotten ann", "bob"])
    same(changes(follower(world, place), "bob")[0], ["forgotten ann", "bob"])
    same(changes(follower(world, changes(running, "forgotten ann")[1]), "bob")[0], ["bob"])
