//! An operator's pause of a service.

use dacapo_core::bus::{Admin, AdminAnswer};

use super::world::{World, accounts};

#[test]
fn a_pause_lets_open_deliveries_end_spares_other_services_and_outlasts_the_bus() {
    let mut world = World::new();
    let (conn, other) = (world.instance("accounts", "one", 8), world.instance("mails", "one", 8));
    world.note("open", "ann");
    let open = world.delivered(conn).remove(0);
    world.admin(Admin::Pause { service: accounts() });
    world.note("waits", "ann");
    world.note("waits too", "bob");
    world.complete(conn, &open, Vec::new());
    assert_eq!((world.delivered(conn).len(), world.delivered(other).len()), (0, 2));

    world.restart();
    let conn = world.instance("accounts", "one", 8);
    world.pass_seconds(60, &[conn]);
    assert_eq!(world.delivered(conn), []);
    world.admin(Admin::Resume { service: accounts() });
    let ids: Vec<String> = world.delivered(conn).iter().map(|it| it.event.id.to_string()).collect();
    assert_eq!(ids, ["waits", "waits too"]);

    world.restart();
    let conn = world.instance("accounts", "one", 8);
    assert_eq!(world.delivered(conn).len(), 2, "the resume outlasts the bus too");
}

#[test]
fn only_a_service_that_exists_can_be_paused() {
    let mut world = World::new();
    assert!(matches!(world.admin(Admin::Pause { service: accounts() }), AdminAnswer::Error(_)));
    assert!(world.system_events().is_empty());
}
