//! Enums and the log.

use std::net::Ipv4Addr;

use dacapo_core::{EventId, NewEvent, personal::Rule};
use dacapo_service::{fixture::Fact, prelude::*, typed::prelude::*};

use super::library::*;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum HostEvent {
    #[serde(rename = "hosts.v1.Started", alias = "Booted")]
    Started {
        cores: u8,
        tags: Vec<String>,
    },
    #[serde(rename = "Started")]
    Resumed(u8, bool),
    #[serde(alias = "Migrated")]
    Moved(Ipv4Addr),
    Routed {
        via: Ipv4Addr,
    },
    Stopped,
}

impl Events for HostEvent {
    const PREFIX: &str = "hosts/";

    fn upgrade(old: &OldForm<'_, Self>) -> Option<Self> {
        Some(Self::Started { cores: old.data(variant!(Self::Started))?, tags: vec![] })
    }
}

fn read(event_type: &str, key: &str, data: &str) -> Result<Option<HostEvent>, String> {
    let data = Data::from_text(data).expect("is JSON");
    let event = NewEvent::new(EventId::of("e"), EventType::of(event_type), Key::of(key), data);
    Ok(HostEvent::read(&event.accepted(Position(1), Version(1), WallTime(1)))?.map(|(_, event)| event))
}

#[test]
fn the_log_has_the_name_as_the_type_and_the_content_as_the_data() {
    assert_eq!(fact(7, HostEvent::Stopped), Fact::new("Stopped", "hosts/7", &()));
    assert_eq!(fact(7, HostEvent::Resumed(2, true)), Fact::new("Started", "hosts/7", &(2, true)));
    assert_eq!(fact(7, named("ann")), Fact::new("Named", "member-7", &serde_json::json!({"name": "ann"})));
}

#[test]
fn what_other_languages_and_former_names_wrote_is_read() {
    assert_eq!(read("Stopped", "hosts/7", r#"{"why":"late"}"#), Ok(Some(HostEvent::Stopped)));
    let started = HostEvent::Started { cores: 2, tags: vec![] };
    assert_eq!(read("Booted", "hosts/7", r#"{"cores":2.0,"tags":[]}"#), Ok(Some(started)));
    assert_eq!(read("Booted", "hosts/7", "{}"), Err("`cores` is missing".to_owned()));
    assert_eq!(read("Booted", "hosts/7", "4"), Ok(Some(HostEvent::Started { cores: 4, tags: vec![] })));
    assert_eq!(read("Stopped", "trains/7", "null"), Ok(None));
}

#[test]
fn variants_are_named_as_serde_names_them() {
    use HostEvent::*;
    let expected = ["hosts.v1.Started", "Started", "Moved", "Routed", "Stopped", "MailAnswered"];
    assert_eq!(types![Started, Resumed, Moved, HostEvent::Routed, Stopped, MailAnswered], expected);
}

#[test]
fn a_handler_of_one_variant_takes_its_type_and_its_aliases() {
    let service = Typed::<()>::new("hosts").on_variant(variant!(HostEvent::Moved), |step, host, _| {
        step.emit(&host, HostEvent::Stopped);
        Ok(())
    });
    assert_eq!(service.types(), ["Migrated", "Moved"].map(EventType::of));
    Fixture::of(service.on(|_, _, _: HostEvent| Ok(())))
        .when(Fact::new("Migrated", "hosts/7", &Ipv4Addr::LOCALHOST))
        .then([fact(7, HostEvent::Stopped)])
        .when_settled()
        .then([]);
}

#[test]
fn a_state_shows_only_the_entity_of_its_key() {
    let state = Fixture::of(library()).given([fact(1, named("ann"))]).state(&Key::of("member-1"));
    assert_eq!(Data::of(&state).as_str(), r#"{"Member":"ann"}"#);
    let back: <Typed<Library> as Service>::State = Data::of(&state).to().unwrap();
    assert_eq!(Data::of(&back), Data::of(&state));
}

#[test]
#[should_panic(expected = "Named has no field `nmae`")]
fn a_misspelt_personal_field_is_refused() {
    variant!(Named).personal(["nmae"]);
}

#[derive(Serialize, Deserialize)]
enum GuestEvent {
    #[serde(alias = "Came")]
    Arrived {
        room: u8,
        #[serde(alias = "mail")]
        email: String,
        #[serde(alias = "home")]
        address: Option<Address>,
    },
}

#[derive(Serialize, Deserialize)]
struct Address {
    town: String,
    #[serde(alias = "road")]
    street: String,
}

impl Events for GuestEvent {
    const PREFIX: &str = "guest-";
}

#[test]
fn a_personal_field_is_declared_under_all_names_that_serde_reads() {
    let fields = ["email", "mail", "address.street", "address.road", "home.street", "home.road"];
    let expected = ["Arrived", "Came"].map(|name| Rule::new(EventType::of(name), fields));
    assert_eq!(variant!(GuestEvent::Arrived).personal(["email", "address.street"]), expected);
    assert_eq!(variant!(GuestEvent::Arrived).personal(["mail"])[0].fields, ["mail", "email"]);
}

#[test]
#[should_panic(expected = "Arrived.address has no field `stret`")]
fn a_misspelt_personal_field_of_an_inner_struct_is_refused() {
    variant!(GuestEvent::Arrived).personal(["address.stret"]);
}

#[test]
fn a_personal_path_that_leaves_the_structs_is_taken_as_it_is() {
    #[derive(Serialize, Deserialize)]
    enum Payment {
        Card { number: String },
        Bank { iban: String },
    }

    #[derive(Serialize, Deserialize)]
    enum BillEvent {
        Settled { payment: Payment, stay: (Address, u8), notes: serde_json::Value },
    }

    impl Events for BillEvent {
        const PREFIX: &str = "bill-";
    }

    let paths = ["payment.Bank.iban", "stay.0", "notes.phone"];
    assert_eq!(variant!(BillEvent::Settled).personal(paths)[0].fields, paths);
}

#[test]
fn a_value_that_came_under_former_names_is_forgotten() {
    #[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
    struct Guest(String);

    impl Entity for Guest {
        type Event = GuestEvent;

        fn apply(&mut self, GuestEvent::Arrived { email, .. }: GuestEvent) {
            self.0 = email;
        }
    }

    let mut hotel =
        Fixture::of(Typed::<Guest>::new("hotel").personal(variant!(GuestEvent::Arrived).personal(["email"])));
    hotel.given([Fact::new("Came", "guest-7", &serde_json::json!({"room": 1, "mail": "ann@example.com"}))]);
    assert_eq!(hotel.given_forgotten("guest-7").entity(&Id::<GuestEvent>::of("7")).0, "(forgotten)");
}

#[test]
#[should_panic(expected = "has 2 `{…}`, and its function takes 1")]
fn a_route_that_would_take_the_wrong_id_is_refused() {
    drop(
        library().get("/members/{m}/loans/{l}", |_: &mut Step<_>, loan: Id<LoanEvent>| Ok(Response::json(200, &loan))),
    );
}
