//! Forgetting on PostgreSQL, and copies between the two kinds of stores.

use super::{holders, publish};
use crate::support::{Running, Scratch, ends, postgres::Server, process};

#[test]
fn a_person_is_forgotten_in_a_database_and_copies_carry_hashes_and_values_along() {
    let Some(server) = Server::start() else { return };
    let scratch = Scratch::new("forget-postgres");
    let (here, store) = (scratch.path(), format!("{}?log=", server.url()));
    let serve = |log: &str| {
        process::ready(Running::start(here, &["serve", "--store", &format!("{store}{log}"), "--listen", "127.0.0.1:0"]))
    };
    let named = |bus: &process::Bus, id: &str, user: u32, name: &str| {
        publish(bus, [id, "Named", &format!("user-{user}")], &format!(r#"{{"name":"{name}"}}"#))
    };
    let values = |log: &str| {
        server.sql(&format!(
            "SELECT string_agg(substr(salted, 33), '' ORDER BY position) FROM dacapo_{log}.personal_values"
        ))
    };

    let bus = serve("first");
    ends(0, here, &format!("personal Named name --bus {}", bus.url));
    for (name, user) in ["Lovelace", "Hopper", "Noether"].into_iter().zip(1..) {
        assert_eq!(named(&bus, &format!("e{user}"), user, name), "accepted");
    }
    server.wait_for("SELECT shown_position = position FROM dacapo_first.lead");
    ends(0, here, &format!("copy --from {store}first --to {store}earlier"));
    let said = ends(0, here, &format!("forget user-1 --bus {} --list list", bus.url));
    ends(0, here, &format!("restore --forgotten list --db {store}earlier"));
    assert_eq!(values("earlier").trim(), r#""Hopper""Noether""#);
    assert!(said.contains("1 value to delete") && said.contains("dead rows"), "{said}");
    assert_eq!(bus.events("user-1")[0]["data"]["name"], "(forgotten)");
    assert_eq!(bus.events("$personal")[1]["attributes"]["dacapokeys"], r#"["user-1"]"#);
    assert_eq!((values("first").trim(), holders(here, "user-1").concat().as_str()), (r#""Hopper""Noether""#, "list"));
    server.wait_for("SELECT shown_position = position FROM dacapo_first.lead");
    let verified = ends(0, here, &format!("verify --db {store}first"));

    ends(0, here, &format!("copy --from {store}first --to bus.db"));
    ends(0, here, &format!("copy --from bus.db --to {store}second"));
    let bus = serve("second");
    assert_eq!([named(&bus, "e1", 1, "Lovelace"), named(&bus, "late", 1, "Lovelace")], ["duplicate", "accepted"]);
    ends(0, here, &format!("forget user-2 --bus {}", bus.url));
    ends(0, here, "forget user-3 --db bus.db");
    assert_eq!(values("second").trim(), r#""Noether""#);
    assert_eq!(["Lovelace", "Hopper", "Noether"].map(|name| holders(here, name).len()), [0, 1, 0]);
    for db in ["bus.db".to_owned(), format!("{store}second")] {
        ends(0, here, &format!("verify --db {db} --expect {}", verified.rsplit(' ').next().expect("a head")));
    }
}
