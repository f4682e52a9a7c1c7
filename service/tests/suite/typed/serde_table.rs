//! Serde's attributes and types that check their content: each plain, personal and forgotten, in a strict service.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    panic::{AssertUnwindSafe, catch_unwind},
};

use chrono::{DateTime, NaiveDate, Utc};
use dacapo_service::{Data, typed::prelude::*};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use uuid::Uuid;

use self::Cell::{Reads, Refused, Unchanged};

const UUID: &str = "67e55044-10b1-426f-9247-bb680e5fe0c8";
const FORGOTTEN: &str = "(forgotten)";

trait Content: Serialize + DeserializeOwned + 'static {}

impl<T: Serialize + DeserializeOwned + 'static> Content for T {}

#[derive(Serialize, Deserialize)]
enum CardEvent<T> {
    Filled(T),
}

impl<T: Content> Events for CardEvent<T> {
    const PREFIX: &str = "card-";
}

/// It shows what a handler reads of the event.
#[derive(Serialize, Deserialize)]
enum EchoEvent {
    Echoed(Data),
}

impl Events for EchoEvent {
    const PREFIX: &str = "echo-";
}

/// What becomes of a value.
enum Cell {
    Unchanged,
    Reads(Value),
    /// Before the write, with these words.
    Refused(&'static str),
}

/// Writes a value, perhaps forgets its person, and returns what a handler then reads.
fn write_and_read<T: Content>(
    make: impl Fn() -> T + Send + Sync + 'static,
    field: Option<&str>,
    forgets: bool,
) -> Result<Value, String> {
    let rules = field.map(|field| variant!(CardEvent::<T>::Filled).personal([field]));
    let service = Typed::<()>::new("cards")
        .strict()
        .personal(rules.unwrap_or_default())
        .post("/cards/{id}", move |step: &mut Step<()>, card: Id<CardEvent<T>>| {
            step.emit(&card, CardEvent::Filled(make()));
            Ok(Response::json(200, &()))
        })
        .on(|step, card, CardEvent::<T>::Filled(content)| {
            step.emit(&card.cast()?, EchoEvent::Echoed(Data::of(&content)));
            Ok(())
        });
    let mut cards = Fixture::of(service);
    catch_unwind(AssertUnwindSafe(|| _ = cards.when_request("POST", "/cards/1", &())))
        .map_err(|panic| *panic.downcast::<String>().expect("is a sentence"))?;
    if cards.response().status == 500 {
        assert!(cards.emitted().is_empty());
        return Err(cards.response().body.clone());
    }
    if forgets {
        cards.given_forgotten("card-1");
    }
    Ok(cards.when_settled().emitted()[0].data.to().expect("is JSON"))
}

/// A value that is refused once it is personal is never forgotten, so one cell stands for both columns.
#[track_caller]
fn row<T: Content>(make: impl Fn() -> T + Clone + Send + Sync + 'static, field: &str, plain: Cell, forgotten: Cell) {
    let personal = if let Refused(words) = forgotten { Refused(words) } else { Unchanged };
    for (field, forgets, cell) in [(None, false, plain), (Some(field), false, personal), (Some(field), true, forgotten)]
    {
        let found = write_and_read(make.clone(), field, forgets);
        match cell {
            Unchanged => assert_eq!(found, Ok(json!(make()))),
            Reads(expected) => assert_eq!(found, Ok(expected)),
            Refused(words) => assert!(found.as_ref().is_err_and(|why| why.contains(words)), "{found:?}"),
        }
    }
}

/// The row of a readable value, which is given as JSON.
#[track_caller]
fn row_of<T: Content>(value: Value, field: &str, forgotten: Cell) {
    row(move || T::deserialize(&value).expect("is of this type"), field, Unchanged, forgotten);
}

#[derive(Serialize, Deserialize)]
struct One<T> {
    field: T,
}

/// The rows of a type as a field, and as an optional one. Without a placeholder, only the second can be personal.
#[track_caller]
fn rows_of_type<T: Content>(value: Value, placeholder: Option<Value>, optional: Value) {
    let forgotten = placeholder.map_or(Refused("personal field `field`"), |it| Reads(json!({ "field": it })));
    row_of::<One<T>>(json!({ "field": value }), "field", forgotten);
    row_of::<One<Option<T>>>(json!({ "field": value }), "field", Reads(json!({ "field": optional })));
}

/// Like the decimals of common crates, it is written as a text, and read from a text or a number.
#[derive(Serialize, Deserialize)]
#[serde(try_from = "Value")]
struct Decimal(String);

impl TryFrom<Value> for Decimal {
    type Error = std::num::ParseFloatError;

    fn try_from(value: Value) -> Result<Self, Self::Error> {
        let digits = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        digits.parse::<f64>().map(|_| Self(digits))
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Address {
    #[serde(alias = "road")]
    street_name: String,
    number: u16,
    since: Option<NaiveDate>,
    #[serde(default)]
    notes: Vec<String>,
    place: (i32, i32),
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Tagged {
    Seen { from: Option<IpAddr>, by: Option<String> },
}

#[test]
fn a_type_that_holds_its_placeholder_reads_it() {
    rows_of_type::<String>(json!("Ann"), Some(json!(FORGOTTEN)), json!(FORGOTTEN));
    rows_of_type::<u32>(json!(7), Some(json!(0)), json!(0));
    rows_of_type::<Vec<Uuid>>(json!([UUID]), Some(json!([])), json!([]));
    rows_of_type::<BTreeMap<Uuid, Decimal>>(json!({ UUID: "1.50" }), Some(json!({})), json!({}));
    rows_of_type::<BTreeMap<u32, NaiveDate>>(json!({ "7": "2020-02-29" }), Some(json!({})), json!({}));
}

#[test]
fn a_type_that_checks_its_content_is_personal_only_as_an_option() {
    rows_of_type::<Uuid>(json!(UUID), None, Value::Null);
    rows_of_type::<NaiveDate>(json!("2020-02-29"), None, Value::Null);
    rows_of_type::<DateTime<Utc>>(json!("2020-02-29T12:00:00Z"), None, Value::Null);
    rows_of_type::<Decimal>(json!("1.50"), None, Value::Null);
    rows_of_type::<std::num::NonZeroU8>(json!(3), None, Value::Null);
    rows_of_type::<Tagged>(json!({ "kind": "Seen" }), None, Value::Null);
    rows_of_type::<One<NaiveDate>>(json!({ "field": "2020-02-29" }), None, Value::Null);
}

#[test]
fn a_forgotten_struct_is_read_field_by_field() {
    let address = json!({ "road": "Lane", "number": 7, "since": "2020-02-29", "notes": ["dog"], "place": [1, 2] });
    let blank = json!({ "streetName": FORGOTTEN, "number": 0, "since": null, "notes": [], "place": [0, 0] });
    rows_of_type::<Address>(address.clone(), Some(blank.clone()), Value::Null);
    rows_of_type::<One<Address>>(json!({ "field": address }), Some(json!({ "field": blank })), Value::Null);
    let kept = json!({ "streetName": "Lane", "number": 7, "since": null, "notes": ["dog"], "place": [1, 2] });
    row_of::<One<Address>>(json!({ "field": address }), "field.since", Reads(json!({ "field": kept })));
}

#[test]
fn a_forgotten_value_is_found_in_what_serde_buffers() {
    #[derive(Serialize, Deserialize)]
    struct Flat<T> {
        id: Uuid,
        #[serde(flatten)]
        rest: T,
    }

    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum Untagged {
        Born { field: Option<NaiveDate> },
    }

    #[derive(Serialize, Deserialize)]
    #[serde(tag = "kind", content = "of")]
    enum Adjacent {
        Born(One<Option<NaiveDate>>),
    }

    let (date, seen) = ("2020-02-29", json!({ "kind": "Seen", "from": "192.0.2.1", "by": "Ann" }));
    let flat = |field: Value| json!({ "id": UUID, "field": field });
    row_of::<Flat<One<Option<NaiveDate>>>>(flat(json!(date)), "field", Reads(flat(Value::Null)));
    row_of::<Flat<One<One<u8>>>>(flat(json!({ "field": 7 })), "field", Reads(flat(json!({ "field": 0 }))));
    row_of::<Flat<One<NaiveDate>>>(flat(json!(date)), "field", Refused("personal field `field`"));
    row_of::<Flat<BTreeMap<String, String>>>(flat(json!("Ann")), "field", Reads(flat(json!(FORGOTTEN))));
    row_of::<Tagged>(seen, "from", Reads(json!({ "kind": "Seen", "from": null, "by": "Ann" })));
    row_of::<Untagged>(json!({ "field": date }), "field", Reads(json!({ "field": null })));
    let born = |field: Value| json!({ "kind": "Born", "of": { "field": field } });
    row_of::<Adjacent>(born(json!(date)), "of.field", Reads(born(Value::Null)));
}

#[test]
fn what_could_not_be_read_back_is_refused_by_the_name_of_its_field() {
    #[derive(Serialize, Deserialize)]
    struct Skipped {
        #[serde(skip_serializing_if = "Vec::is_empty")]
        field: Vec<u8>,
    }

    #[derive(Serialize, Deserialize)]
    struct Renamed {
        #[serde(rename(serialize = "other"))]
        field: u8,
    }

    #[derive(Serialize, Deserialize)]
    struct OneWay {
        #[serde(serialize_with = "chrono::serde::ts_seconds::serialize")]
        field: DateTime<Utc>,
    }

    #[track_caller]
    fn refused<T: Content>(make: fn() -> T, words: &str) {
        let found = write_and_read(make, None, false);
        assert!(found.as_ref().is_err_and(|why| why.contains(words)), "{found:?}");
    }

    refused(|| Skipped { field: Vec::new() }, "`field` is missing");
    refused(|| Renamed { field: 1 }, "`field` is missing");
    refused(|| OneWay { field: DateTime::UNIX_EPOCH }, "in `field`, invalid type: integer");
    refused(|| One { field: vec![One { field: f64::NAN }] }, "in `field.0.field`, invalid type: null");
    refused(|| One { field: BTreeMap::from([((1, 2), 3)]) }, "in `field`, key must be a string");
    row(|| Skipped { field: vec![1] }, "field", Unchanged, Reads(json!({})));
}

#[test]
fn an_event_that_is_only_emitted_for_others_need_not_be_readable_unless_the_service_is_strict() {
    #[derive(Serialize, Deserialize)]
    struct Mail {
        #[serde(skip_serializing_if = "Vec::is_empty")]
        copies: Vec<String>,
    }
    let service = Typed::<()>::new("cards").post("/cards/{id}", |step: &mut Step<()>, card: Id<CardEvent<Mail>>| {
        step.emit(&card, CardEvent::Filled(Mail { copies: Vec::new() }));
        Ok(Response::json(200, &()))
    });
    for (service, status) in [(service.clone(), 200), (service.strict(), 500)] {
        assert_eq!(Fixture::of(service).when_request("POST", "/cards/1", &()).response().status, status);
    }
}
