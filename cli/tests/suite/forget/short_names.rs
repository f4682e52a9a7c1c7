//! Who is meant by an id such as `7`, which several kinds of persons may have.

use serde_json::{Value, json};

use super::{holders, publish};
use crate::support::{Scratch, ends, process};

#[test]
fn a_short_name_is_forgotten_and_lifted_together_with_its_full_name() {
    let scratch = Scratch::new("forget-short-name");
    let here = scratch.path();
    let bus = process::bus(here);
    let command = |words: &str| ends(0, here, &format!("{words} --bus {}", bus.url));
    command("personal Named name");
    command("personal Ordered address --about user");
    // Returns whether the store has kept each of the three values.
    let are_kept =
        |round: u8| ["Lovelace", "Elmrow", "Oakway"].map(|value| !holders(here, &format!("{value}{round}")).is_empty());
    let write = |round: u8| {
        let events = [
            ("Named", "user-7", json!({ "name": format!("Lovelace{round}") })),
            ("Ordered", "order-1", json!({ "user": 7, "address": format!("Elmrow{round}") })),
            ("Ordered", "order-2", json!({ "user": "user-7", "address": format!("Oakway{round}") })),
        ];
        for (event_type, key, data) in events {
            publish(&bus, [&format!("{key}-{round}"), event_type, key], &data.to_string());
        }
    };

    write(0);
    assert!(command("forget 7").contains("full name user-7"));
    assert_eq!(are_kept(0), [false; 3]);
    let told = bus.ask("GET", "/v1/events?type=$Forgotten", "").1.to_string();
    assert!(told.contains(r#"["user-7","$copy/$id/7","7"]"#), "followers get both names: {told}");

    assert!(command("personal").contains("1 person is forgotten"));

    for (round, name) in [(1, "7"), (3, "user-7")] {
        command("forget user-7");
        command(&format!("forget {name} --lift"));
        write(round);
        assert_eq!(are_kept(round), [true; 3], "after {name} is lifted");
        assert_eq!(bus.ask("POST", "/v1/forgotten", r#"{"persons":["7"]}"#).0, 200);
        write(round + 1);
        assert_eq!([are_kept(round), are_kept(round + 1)], [[false; 3]; 2]);
    }

    command("forget 7 --lift");
    command("forget 7 --lift");
    write(5);
    command("forget 7 --no-search");
    assert_eq!(are_kept(5), [false; 3]);
}

#[test]
fn a_person_in_several_roles_is_forgotten_and_no_namesake_is_lifted() {
    let scratch = Scratch::new("forget-roles");
    let here = scratch.path();
    let bus = process::bus(here);
    let command = |code, words: &str| ends(code, here, &format!("{words} --bus {}", bus.url));
    let write = |kind: &str, id: Value, text: &str| {
        let data = json!({ kind: id, "text": format!("{text} Lane") }).to_string();
        publish(&bus, [text, &format!("By{kind}"), "depot"], &data);
    };
    let is_kept = |text: &str| !holders(here, text).is_empty();
    command(0, "personal Named text");
    for kind in ["business", "sender", "driver"] {
        command(0, &format!("personal By{kind} text --about {kind}"));
    }
    publish(&bus, ["named", "Named", "business-7"], r#"{"text":"Ash Lane"}"#);
    write("business", json!(7), "Birch");
    write("sender", json!("business-7"), "Cedar");
    assert!(command(0, "forget 7").contains("7 counts only under its full name"));
    let told = bus.ask("GET", "/v1/events?type=$Forgotten", "").1.to_string();
    assert!(told.contains(r#""business-7""#) && told.contains(r#""7""#), "read models get both names: {told}");
    assert_eq!(["Ash Lane", "Birch Lane", "Cedar Lane"].map(is_kept), [false; 3]);
    write("business", json!(7), "Larch");
    write("driver", json!(7), "Maple");
    assert_eq!(["Larch Lane", "Maple Lane"].map(is_kept), [false, true], "a later driver is somebody else");
    assert!(command(2, "forget 7 --no-search").contains("a name fits several persons"));
    command(0, "forget business-7 --no-search");
    assert!(command(0, "personal").contains("1 person is forgotten"));

    assert!(command(2, "forget driver-7 --lift").contains("never forgotten"));
    command(0, "forget 7 --lift");
    command(0, "forget driver-7 --no-search");
    write("business", json!(7), "Elm");
    write("sender", json!("business-7"), "Fir");
    write("driver", json!(7), "Hazel");
    assert_eq!(["Elm Lane", "Fir Lane", "Hazel Lane"].map(is_kept), [true, true, false]);

    command(0, "forget business-7");
    assert_eq!(["Elm Lane", "Fir Lane"].map(is_kept), [false; 2]);
}

#[test]
fn a_short_name_is_found_in_an_event_without_personal_values() {
    let scratch = Scratch::new("forget-mention");
    let here = scratch.path();
    let bus = process::bus(here);
    let command = |words: &str| ends(0, here, &format!("{words} --bus {}", bus.url));
    command("personal Named name");
    command("personal Ordered address --about user");
    publish(&bus, ["named", "Named", "user-7"], r#"{"name":"Lovelace"}"#);
    publish(&bus, ["ordered", "Ordered", "order-1"], r#"{"user":7}"#);
    command("forget 7");
    assert!(holders(here, "Lovelace").is_empty());

    assert_eq!(bus.ask("POST", "/v1/forgotten", r#"{"persons":["8"],"search":false}"#).0, 200);
    command("forget user-8 --lift");
    publish(&bus, ["later", "Ordered", "order-2"], r#"{"user":8,"address":"Elmrow"}"#);
    assert!(!holders(here, "Elmrow").is_empty());

    command("personal Drove licence --about driver");
    publish(&bus, ["drove", "Drove", "trip-1"], r#"{"driver":7,"licence":"X123456"}"#);
    assert!(ends(2, here, &format!("forget 7 --bus {}", bus.url)).contains("driver-7, user-7"));
}

#[test]
fn a_number_fits_a_person_who_is_only_written_in_full_and_a_repeat_is_lifted_too() {
    let scratch = Scratch::new("forget-in-full");
    let here = scratch.path();
    let bus = process::bus(here);
    let command = |code, words: &str| ends(code, here, &format!("{words} --bus {}", bus.url));
    command(0, "personal Ordered address --about customer");
    command(0, "personal Drove licence --about driver");
    publish(&bus, ["ordered", "Ordered", "order-1"], r#"{"customer":"customer-20","address":"Ashlane"}"#);
    publish(&bus, ["drove", "Drove", "trip-1"], r#"{"driver":20,"licence":"X123456"}"#);
    assert!(command(2, "forget 20").contains("customer-20, driver-20"));
    command(0, "forget customer-20 driver-20");
    assert!(command(2, "forget 20 --lift").contains("20 was forgotten as customer-20, driver-20"));

    publish(&bus, ["again", "Ordered", "order-2"], r#"{"customer":"A12","address":"Birchlane"}"#);
    command(0, "forget A12");
    command(0, "forget customer-A12");
    assert!(command(0, "forget A12 --lift").contains("new values of customer-A12 are stored again"));
}

#[test]
fn a_kind_that_is_declared_later_keeps_its_old_and_new_values() {
    for id in ["7", "A12"] {
        let scratch = Scratch::new("forget-later-kind");
        let here = scratch.path();
        let bus = process::bus(here);
        let command = |words: &str| ends(0, here, &format!("{words} --bus {}", bus.url));
        let write = |kind: &str, text: &str| {
            let data = json!({ kind: id, "text": format!("{text} Lane") }).to_string();
            publish(&bus, [text, &format!("By{kind}"), "depot"], &data);
        };
        let is_kept = |text: &str| !holders(here, text).is_empty();
        command("personal Byuser text --about user");
        write("user", "Ash");
        write("driver", "Birch");
        command(&format!("forget {id}"));
        command("personal Bydriver text --about driver");
        write("user", "Cedar");
        write("driver", "Elm");
        assert_eq!(["Ash Lane", "Cedar Lane", "Elm Lane"].map(is_kept), [false, false, true], "{id}");

        ends(0, here, "fork bus.db new.db --personal --keep-tokens");
        let is_forked = |text: &str| holders(here, text).contains(&"new.db".to_owned());
        assert_eq!(["Birch Lane", "Elm Lane"].map(is_forked), [true, true], "{id}");
        ends(0, here, &format!("forget driver-{id} --db new.db"));
        assert_eq!(["Birch Lane", "Elm Lane"].map(is_forked), [false, false], "{id}");

        command(&format!("forget driver-{id} --no-search"));
        assert!(command("personal").contains("2 persons are forgotten"));
        assert!(command(&format!("forget driver-{id} --lift")).contains(&format!("new values of driver-{id} are")));
        write("user", "Fir");
        write("driver", "Hazel");
        assert_eq!(["Fir Lane", "Hazel Lane"].map(is_kept), [false, true], "{id}");
        command(&format!("forget driver-{id} --no-search"));
        assert!(command(&format!("forget {id} --lift")).contains(&format!("new values of user-{id} are")));
        assert!(ends(2, here, &format!("forget {id} --lift --bus {}", bus.url)).contains("give the full name"));
    }
}

#[test]
fn a_join_spares_another_kind_of_person_in_the_other_log() {
    let scratch = Scratch::new("forget-joined-kind");
    let here = scratch.path();
    let write = |kind: &str, text: &str| {
        let data = json!({ kind: 7, "text": text }).to_string();
        publish(&process::bus(here), [kind, &format!("By{kind}"), kind], &data);
    };
    for kind in ["user", "driver"] {
        ends(0, here, &format!("personal By{kind} text --about {kind} --db bus.db"));
    }
    write("user", "Ash Lane");
    ends(0, here, "fork bus.db other.db --keep-tokens");
    ends(0, here, "forget 7 --db other.db");
    write("driver", "Birch Lane");
    ends(0, here, "join bus.db other.db -o both.db");
    let is_joined = |text: &str| holders(here, text).contains(&"both.db".to_owned());
    assert_eq!(["Ash Lane", "Birch Lane"].map(is_joined), [false, true]);
}

#[test]
fn an_unknown_number_means_the_only_kind_and_a_long_id_is_one_person_in_every_role() {
    let scratch = Scratch::new("forget-unknown-number");
    let here = scratch.path();
    let bus = process::bus(here);
    let command = |code, words: &str| ends(code, here, &format!("{words} --bus {}", bus.url));
    let write = |kind: &str, id: &str, text: &str| {
        let data = json!({ kind: id, "text": format!("{text} Lane") }).to_string();
        publish(&bus, [text, &format!("By{kind}"), "depot"], &data);
    };
    let is_kept = |text: &str| !holders(here, text).is_empty();
    command(0, "personal Bysender text --about sender");
    assert!(command(3, "forget 7").contains("full name sender-7"));
    command(0, "personal Byrecipient text --about recipient");
    assert!(command(2, "forget 8").contains("recipient-8, sender-8"));
    write("sender", "7", "Ash");
    write("recipient", "7", "Birch");
    write("sender", "8", "Cedar");
    assert_eq!(["Ash Lane", "Birch Lane", "Cedar Lane"].map(is_kept), [false, true, true]);

    assert_eq!(bus.ask("POST", "/v1/forgotten", r#"{"persons":["9"],"search":false}"#).0, 200);
    command(3, "forget sender-9");
    for _ in 0..2 {
        assert!(command(0, "forget 9 --lift").contains("new values of 9 are"));
    }

    let uuid = "3f2b8c1e-9d4a-4e7b-a1c5-6b0d2e8f7a93";
    write("sender", uuid, "Elm");
    write("recipient", uuid, "Fir");
    command(0, &format!("forget {uuid}"));
    command(0, "personal Bydriver text --about driver");
    write("driver", uuid, "Hazel");
    assert_eq!(["Elm Lane", "Fir Lane", "Hazel Lane"].map(is_kept), [false; 3]);
    command(0, &format!("forget {uuid} --lift"));
    write("sender", uuid, "Larch");
    write("recipient", uuid, "Maple");
    assert_eq!(["Larch Lane", "Maple Lane"].map(is_kept), [true; 2]);
}
