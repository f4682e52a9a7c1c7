//! The contents of a recorded request stand beside the log, in one row: the record's *annex*.
//!
//! * The stored event has a placeholder for each of its contents, and the annex's salted hash. It stays for ever, so no repeat of
//!   the request has a second effect.
//! * To a store, the annex is the event's only [part](super::Part). It is erased when it [expires](super::Expiry), or with a person.
//! * Without its annex, a record reads as forgotten. The attribute [`ABSENCE`] says if there is another reason.
//! * The record of a tick has nothing to protect, and gets no annex.

use std::{collections::BTreeSet, ops::Range};

use serde::{Deserialize, Serialize};
use serde_json::{Value, value::RawValue};
use sha2::{Digest as _, Sha256};

use super::{
    FORGOTTEN, Part, Salts, copies,
    fields::{self, Kind},
    parts::{self, SplitData},
};
use crate::{
    access::hex,
    bookkeeping::REQUEST_ANSWERED,
    event::{Data, Event},
    names::{EventType, Key},
    recorded::{Answered, Recorded},
    secrets::{self, Mask},
};

/// What `welcome` calls annexes that also hold `sent_hash`, `user_hash` and `headers`.
pub const VERSION: u32 = 2;

/// The attribute [`FORGOTTEN`] of a record without its annex. Exports and Kafka have this text, so it does not grow.
const FIELDS: &str = "hash,secret_hash,body,request.parameters,request.body,request.caller,request.key";

/// The members of a record that could confirm a guess at its request.
pub(super) const DIGESTS: [&str; 4] = ["hash", "secret_hash", "sent_hash", USER_HASH];

const USER_HASH: &str = "user_hash";
const ENCODING: &str = "body_encoding";

/// The paths of the fields that an annex holds.
pub(super) fn paths<'a>() -> impl Iterator<Item = &'a str> {
    FIELDS.split(',').chain(["sent_hash", USER_HASH, "headers"])
}

/// The attribute of a record whose annex is missing, although nobody was forgotten. It is `EXPIRED` or [`WITHHELD`].
pub const ABSENCE: &str = "dacapoannex";
/// The annex is gone.
pub(crate) const EXPIRED: &str = "expired";
/// The reader has not asked for the annex, or may not see it.
pub const WITHHELD: &str = "withheld";

/// The attribute of the stored form, with a [`Label`]. No publisher can set one of this name. By its beginning, the functions of
/// a log on PostgreSQL know that the event has a row beside it.
pub(super) const LABEL: &str = "$personal.annex";

/// The bytes of a SHA-256 that a label keeps.
const HASH_BYTES: usize = 16;

/// How long an annex is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Lifetime {
    /// The request or its response has a secret.
    Secret,
    /// Any other request.
    Request,
}

impl Lifetime {
    /// The shorter one comes first.
    pub const ALL: [Self; 2] = [Self::Secret, Self::Request];

    /// The [number](super::Value::part) under which a store keeps such an annex. No personal field gets one as high.
    pub const fn part(self) -> u16 {
        match self {
            Self::Secret => u16::MAX - 1,
            Self::Request => u16::MAX,
        }
    }

    /// The reverse of [`part`](Self::part). `None` for the number of a personal field.
    pub fn of_part(part: u16) -> Option<Self> {
        Self::ALL.into_iter().find(|lifetime| lifetime.part() == part)
    }

    /// That of a record's annex, also of one that is erased. The event must come from a store, or from the bus.
    pub fn of(event: &Event) -> Option<Self> {
        Some(parts::parts(event).first()?.annex.as_ref()?.lifetime)
    }
}

/// What a part has besides its value, if it is an annex.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Annex {
    pub(super) lifetime: Lifetime,
    /// It has expired. An annex that lacks its value for another reason was forgotten.
    pub(super) is_expired: bool,
    /// The text of its [`Label`].
    pub(super) label: String,
}

/// What the stored event says of its annex.
#[derive(Serialize, Deserialize)]
struct Label {
    hash: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    secret: bool,
    /// The persons with whom it is forgotten.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    about: Vec<Key>,
}

impl Label {
    fn into_part(self, label: String, record: &Event, salted: Option<String>, is_expired: bool) -> Part {
        let lifetime = if self.secret { Lifetime::Secret } else { Lifetime::Request };
        let about = self.about.into_iter().chain(copies::handle_of_record(&record.key)).collect();
        Part::of_annex(Annex { lifetime, is_expired, label }, about, salted)
    }
}

/// The record as a reader gets it who has not asked for its annex. `None` if it has none to lose.
pub fn withheld(event: &Event) -> Option<Event> {
    let SplitData { stored, parts, .. } = event.data.separated()?;
    let part = parts.first().filter(|part| part.value().is_some())?;
    let annex = part.annex.clone()?;
    let attributes = event.attributes.set(FORGOTTEN, Some(FIELDS)).set(ABSENCE, Some(WITHHELD));
    // It keeps its stored form, by which places know it.
    let parts = vec![Part::of_annex(annex, part.about.clone(), None)];
    let (shown, stored) = (RawValue::from_string(stored.as_str().to_owned()).ok()?, stored.clone());
    Some(Event { data: Data::of_separated(SplitData { shown, stored, parts }), attributes, ..event.clone() })
}

/// The record as a page shows it: without its secrets, and without the digests that could confirm a guess.
/// `None` if it has no secret.
pub fn masked(event: &Event) -> Option<Event> {
    parts::values(event).next().filter(|value| value.part == Lifetime::Secret.part())?;
    let (data, _) = masked_data(event)?;
    shown_as(event, data.to_string())
}

/// The record without the digest of its user, against which a reader could test guesses at a password. `None` if it has none.
pub fn without_user(event: &Event) -> Option<Event> {
    let text = event.data.as_str();
    let digest = text.contains(USER_HASH).then(|| fields::find(text, USER_HASH))??;
    shown_as(event, fields::spliced(text, [(digest, Kind::String.placeholder())]))
}

/// The record with another shown form, and the same stored one.
fn shown_as(event: &Event, text: String) -> Option<Event> {
    let SplitData { stored, parts, .. } = event.data.separated()?;
    let shown = RawValue::from_string(text).ok()?;
    Some(Event {
        data: Data::of_separated(SplitData { shown, stored: stored.clone(), parts: parts.clone() }),
        ..event.clone()
    })
}

/// A text about a record, such as the message of a rule, without the secrets of the record's request and response.
pub fn without_secrets(text: &str, record: &Event) -> String {
    /// A shorter value would be found in other words and numbers.
    const BYTES_MIN: usize = 4;
    let values = masked_data(record).map_or_default(|(_, values)| values);
    let long_values = values.iter().filter(|value| value.len() >= BYTES_MIN);
    long_values.fold(text.to_owned(), |text, value| text.replace(value, secrets::PLACEHOLDER))
}

/// The data of a record without its secrets, and those secrets.
fn masked_data(record: &Event) -> Option<(Value, Vec<String>)> {
    let declared = Answered::of(record)?.request.unwrap_or_default().secret_fields;
    let (mut data, mut mask) = (record.data.to::<Value>().ok()?, Mask::for_output(&declared));
    for digest in DIGESTS {
        if let Some(digest) = data.get_mut(digest) {
            *digest = secrets::PLACEHOLDER.into();
        }
    }
    let is_text = data[ENCODING] == "text";
    if let Some(body) = data["body"].as_str().and_then(|body| masked_response(&mut mask, body, is_text)) {
        data["body"] = body.into();
    }
    if let Some(headers) = data.get_mut("headers") {
        mask.headers(headers);
    }
    for member in ["/request/parameters", "/request/body"] {
        if let Some(value) = data.pointer_mut(member) {
            mask.field("", value);
        }
    }
    Some((data, mask.values))
}

/// A record from an export that lacks its contents, marked as expired. `None` for any other event.
pub fn expired_if_withheld(event: &Event) -> Option<Event> {
    let is_withheld = event.attributes.get(ABSENCE) == Some(WITHHELD);
    is_withheld.then(|| Event { attributes: event.attributes.set(ABSENCE, Some(EXPIRED)), ..event.clone() })
}

/// The record after its annex has expired. `None` if it has none, or that has expired before.
pub(super) fn expired(event: &Event) -> Option<Event> {
    let SplitData { stored, parts, .. } = event.data.separated()?;
    let part = parts.first()?;
    let annex = Annex { is_expired: true, ..part.annex.clone().filter(|annex| !annex.is_expired)? };
    assemble(event, stored.clone(), Part::of_annex(annex, part.about.clone(), None))
}

/// Moves a record's contents into a new annex, which is also about `persons`. `None` if it has no contents.
pub(super) fn separated(record: &Event, mut persons: BTreeSet<Key>, salts: &mut Salts) -> Option<Event> {
    if record.attributes.get(FORGOTTEN).is_some() {
        return None;
    }
    let Contents { text, ranges, has_secret } = Contents::of(record.data.as_str())?;
    // The annex is a list of the values, each with the byte at which its placeholder begins in the stored text.
    let (mut stored, mut pieces, mut end) = (String::with_capacity(text.len()), Vec::new(), 0);
    for range in ranges {
        stored.push_str(&text[end..range.start]);
        end = range.end;
        let value = &text[range];
        pieces.push(format!("[{},{value}]", stored.len()));
        stored.push_str(Kind::of(value).placeholder());
    }
    stored.push_str(&text[end..]);
    let salted = format!("{}[{}]", salts.draw(), pieces.join(","));
    persons.extend(parts::parts(record).iter().flat_map(|part| &part.about).cloned());
    let about = persons.into_iter().filter(|name| !copies::is_handle(name)).collect();
    let label = Label { hash: hash(&salted), secret: has_secret, about };
    let label_text = serde_json::to_string(&label).expect("names are always JSON");
    let parts = vec![label.into_part(label_text, record, Some(salted), false)];
    let (shown, stored) = RawValue::from_string(text).ok().zip(Data::from_text(stored).ok())?;
    Some(Event { data: Data::of_separated(SplitData { shown, stored, parts }), ..record.clone() })
}

/// Builds the shown form of a stored record. Without a row its annex has expired, and with an empty one it was forgotten.
/// The error ends a sentence about the event.
pub(super) fn shown(stored: &Event, label_text: &str, row: Option<String>) -> Result<Event, &'static str> {
    const UNREADABLE: &str = "has a request that cannot be decoded";
    let label: Label = serde_json::from_str(label_text).map_err(|_| UNREADABLE)?;
    let (is_expired, salted) = (row.is_none(), row.filter(|salted| !salted.is_empty()));
    if salted.as_ref().is_some_and(|salted| hash(salted) != label.hash) {
        return Err("has a request that does not match its hash");
    }
    let part = label.into_part(label_text.to_owned(), stored, salted, is_expired);
    assemble(stored, stored.data.clone(), part).ok_or(UNREADABLE)
}

/// Builds the shown form from the stored text and the annex. `None` if that would not be JSON.
pub(super) fn assemble(record: &Event, stored: Data, part: Part) -> Option<Event> {
    let pieces: Vec<(usize, &RawValue)> = part.value().map_or(Ok(Vec::new()), serde_json::from_str).ok()?;
    let pieces = pieces.iter().map(|(at, value)| (*at..at + Kind::of(value.get()).placeholder().len(), value.get()));
    let shown = RawValue::from_string(fields::spliced(stored.as_str(), pieces)).ok()?;
    let attributes = record
        .attributes
        .set(LABEL, None)
        .set(FORGOTTEN, part.value().is_none().then_some(FIELDS))
        .set(ABSENCE, part.annex.as_ref()?.is_expired.then_some(EXPIRED));
    let data = Data::of_separated(SplitData { shown, stored, parts: vec![part] });
    Some(Event { data, attributes, ..record.clone() })
}

/// The data of a published event as the log will show it. `None` unless it is a record with contents.
pub(super) fn as_recorded(event_type: &EventType, data: &Data) -> Option<String> {
    (event_type.as_str() == REQUEST_ANSWERED).then(|| Some(Contents::of(data.as_str())?.text)).flatten()
}

fn hash(salted: &str) -> String {
    hex(&Sha256::digest(salted)[..HASH_BYTES])
}

/// Where a record has its contents.
struct Contents {
    /// The record, without any secret that its client has left in the request.
    text: String,
    /// Those of [`paths`], in the order of the text.
    ranges: Vec<Range<usize>>,
    has_secret: bool,
}

impl Contents {
    /// `None` for the record of a tick, and for data that has none of the fields.
    fn of(text: &str) -> Option<Self> {
        let outer = fields::members(text);
        let request = outer.iter().filter(|(name, _)| name == "request");
        let inner: Vec<_> = request.flat_map(|(_, request)| fields::members(request.get())).collect();
        let (mut ranges, mut has_secret) = (Vec::new(), false);
        let is_text = outer.iter().any(|(name, value)| name == ENCODING && value.get() == "\"text\"");
        for (name, value) in outer.iter().map(|(name, value)| (name.as_str(), value.get())) {
            if (matches!(name, "body" | "headers") || DIGESTS.contains(&name)) && value != "null" {
                ranges.push(fields::range_of(text, value));
            }
            has_secret |= match name {
                "body" => is_response_with_secret(value, is_text),
                "headers" => has_secret_header(value),
                name => name == "secret_hash",
            };
        }
        let mut masked = Vec::new();
        for (name, value) in inner.iter().map(|(name, value)| (name.as_str(), value.get())) {
            match name {
                "route" if value.starts_with("\"timer ") => return None,
                "left_out" => has_secret |= lists_a_secret(value),
                "parameters" | "body" | "caller" | "key" if value != "null" => {
                    ranges.push(fields::range_of(text, value));
                    if matches!(name, "parameters" | "body") && Mask::for_output(&[]).body(value).is_some() {
                        has_secret = true;
                        masked.extend(MaskedMember::of(name, value));
                    }
                }
                _ => {}
            }
        }
        if let Some(rewritten) = MaskedMember::put_into(text, masked) {
            return Some(Self { has_secret: true, ..Self::of(&rewritten)? });
        }
        ranges.sort_by_key(|range| range.start);
        (!ranges.is_empty()).then(|| Self { text: text.to_owned(), ranges, has_secret })
    }
}

fn is_response_with_secret(member: &str, is_text: bool) -> bool {
    let body = serde_json::from_str::<String>(member);
    masked_response(&mut Mask::for_output(&[]), body.as_deref().unwrap_or(member), is_text).is_some()
}

/// The `body` of a record without its secrets. `None` if it has none. If the response `is_text`, the body is a JSON string of it.
fn masked_response(mask: &mut Mask<'_>, body: &str, is_text: bool) -> Option<String> {
    match is_text.then(|| serde_json::from_str::<String>(body)) {
        Some(Ok(text)) => Some(Value::from(mask.body(&text)?).to_string()),
        _ => mask.body(body),
    }
}

fn has_secret_header(member: &str) -> bool {
    let mut mask = Mask::for_output(&[]);
    mask.headers(&mut serde_json::from_str(member).unwrap_or_default());
    !mask.values.is_empty()
}

fn lists_a_secret(left_out: &str) -> bool {
    serde_json::from_str::<Vec<String>>(left_out).is_ok_and(|names| names.iter().any(|name| name != Recorded::BODY))
}

/// The parameters or the body of a request, in which the bus has found secrets that are never stored.
struct MaskedMember {
    member: String,
    value: Value,
    /// The names of the fields that had them.
    found: Vec<String>,
}

impl MaskedMember {
    /// `None` if nothing has to change.
    fn of(member: &str, text: &str) -> Option<Self> {
        let (mut value, mut mask) = (serde_json::from_str(text).ok()?, Mask::for_store());
        mask.field(member, &mut value);
        let has_changed = mask.values.iter().any(|replaced| replaced != secrets::PLACEHOLDER);
        has_changed.then(|| Self { member: member.to_owned(), value, found: mask.fields })
    }

    /// The record with these members, and with their fields in `left_out`. `None` if there are none.
    fn put_into(record: &str, members: Vec<Self>) -> Option<String> {
        let mut record: Value = (!members.is_empty()).then(|| serde_json::from_str(record).ok()).flatten()?;
        let request = record["request"].as_object_mut()?;
        let mut left_out: Vec<String> =
            request.remove("left_out").and_then(|it| serde_json::from_value(it).ok()).unwrap_or_default();
        for Self { member, value, mut found } in members {
            found.retain(|name| !left_out.contains(name));
            left_out.append(&mut found);
            request.insert(member, value);
        }
        request.insert("left_out".to_owned(), left_out.into());
        Some(record.to_string())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{EventId, NewEvent, Position, Source, Version, WallTime, personal};

    fn record(response: &str, request: &Value) -> Event {
        let data = json!({"hash": "h-1", "status": 201, "body": response, "request": request});
        let new =
            NewEvent::new(EventId::of("e"), EventType::of(REQUEST_ANSWERED), Key::of("request-1"), Data::of(&data));
        new.with_source(Source::of("shop")).accepted(Position(1), Version(1), WallTime(1))
    }

    fn with_annex(record: &Event) -> Event {
        separated(record, BTreeSet::new(), &mut Salts::default()).unwrap()
    }

    #[test]
    fn a_record_reads_as_it_was_sent_and_without_its_row_as_expired_or_forgotten() {
        let sent = record("made", &json!({"route": "/a", "body": {"street": "Elm"}, "caller": "ann", "key": "k-7"}));
        let event = with_annex(&sent);
        let stored = personal::stored(&event).into_owned();
        assert!(["made", "Elm", "ann\"", "k-7", "h-1"].iter().all(|it| !stored.data.as_str().contains(it)));
        let row = personal::values(&event).next().unwrap();
        let read = |row: Option<&str>| personal::shown(stored.clone(), row.map(|it| (u16::MAX, it.to_owned())));
        assert_eq!(read(Some(row.salted)).unwrap().data.as_str(), sent.data.as_str());
        assert!(read(Some(&row.salted.replace("Elm", "Oak"))).is_err());
        for (row, absence) in [(None, Some(EXPIRED)), (Some(""), None)] {
            let erased = read(row).unwrap();
            assert_eq!((erased.attributes.get(FORGOTTEN), erased.attributes.get(ABSENCE)), (Some(FIELDS), absence));
            assert_eq!(*personal::stored(&erased), stored);
            assert!(personal::is_repeated(&erased, &sent.data) && personal::is_shown_by(&event, &erased));
        }
    }

    #[test]
    fn a_secret_in_the_request_or_the_response_shortens_the_lifetime() {
        for (response, request, lifetime) in [
            ("{}", json!({"body": {"to": "Ann"}, "left_out": ["the body"]}), Lifetime::Request),
            (r#"{"access_token":"t"}"#, json!({}), Lifetime::Secret),
            (r#"{"account":"DE02120300000000202051"}"#, json!({}), Lifetime::Secret),
            ("{}", json!({"body": {"ssn": "(secret)"}, "left_out": ["ssn"]}), Lifetime::Secret),
            ("{}", json!({"parameters": {"card": "4111111111111111"}}), Lifetime::Secret),
        ] {
            assert_eq!(Lifetime::of(&with_annex(&record(response, &request))), Some(lifetime), "{response} {request}");
        }
    }

    #[test]
    fn a_card_number_is_not_recorded_and_its_request_is_still_a_duplicate() {
        let sent = record("{}", &json!({"route": "/pay", "body": {"card": "4111111111111111", "cents": 5}}));
        let event = with_annex(&sent);
        let request = &event.data.to::<Value>().unwrap()["request"];
        assert_eq!(
            (&request["body"], &request["left_out"]),
            (&json!({"card": "(secret)", "cents": 5}), &json!(["card"]))
        );
        assert!(personal::is_repeated(&event, &sent.data) && personal::has_data(&event, &sent.data));
    }

    #[test]
    fn an_iban_is_recorded_for_rules_and_masked_in_output() {
        const IBAN: &str = "DE02120300000000202051";
        let request = json!({"body": {"to": IBAN, "order": 4_000_000_000_000_002_u64}, "secret_fields": ["ssn"]});
        let sent = record(r#"{"ssn":"078-05-1120"}"#, &request);
        let event = with_annex(&sent);
        assert_eq!((event.data.as_str(), Lifetime::of(&event)), (sent.data.as_str(), Some(Lifetime::Secret)));
        let shown = masked(&event).unwrap();
        assert!(!shown.data.as_str().contains(IBAN) && !shown.data.as_str().contains("1120"));
        assert_eq!(without_secrets(&format!("078-05-1120 pays {IBAN}"), &event), "(secret) pays (secret)");
    }

    fn record_with(members: &Value) -> Event {
        let plain = record("{}", &json!({"route": "/a"}));
        let mut data: Value = plain.data.to().unwrap();
        data.as_object_mut().unwrap().extend(members.as_object().unwrap().clone());
        Event { data: Data::of(&data), ..plain }
    }

    #[test]
    fn headers_and_the_digests_of_user_and_contents_last_as_long_as_the_response() {
        let members = json!({"user_hash": "u-1", "sent_hash": "s-1", "headers": [["location", "/tokens/7"]]});
        let sent = record_with(&members);
        let event = with_annex(&sent);
        assert_eq!((event.data.as_str(), Lifetime::of(&event)), (sent.data.as_str(), Some(Lifetime::Request)));
        let stored = personal::stored(&event);
        assert!(["u-1", "s-1", "/tokens"].iter().all(|it| !stored.data.as_str().contains(it)));
        assert_eq!(without_user(&event).unwrap().data.as_str(), sent.data.as_str().replace("u-1", "(forgotten)"));
    }

    #[test]
    fn a_cookie_or_a_token_in_a_header_is_a_secret() {
        for header in [["set-cookie", "id=s3same"], ["x-auth", "s3same"], ["location", "/welcome?token=s3same"]] {
            let event = with_annex(&record_with(&json!({"headers": [["vary", "cookie"], header]})));
            assert_eq!(Lifetime::of(&event), Some(Lifetime::Secret), "{header:?}");
            let shown: Value = masked(&event).unwrap().data.to().unwrap();
            assert_eq!(shown["headers"], json!([["vary", "cookie"], [header[0], "(secret)"]]));
        }
    }

    #[test]
    fn a_token_in_a_response_of_plain_text_is_a_secret() {
        let event = with_annex(&record_with(&json!({"body": "\"access_token=s3same\"", "body_encoding": "text"})));
        assert_eq!(masked(&event).unwrap().data.to::<Value>().unwrap()["body"], "\"(secret)\"");
    }

    #[test]
    fn a_tick_gets_no_annex() {
        let tick = record("null", &json!({"route": "timer sweep", "key": "7"}));
        assert!(separated(&tick, BTreeSet::new(), &mut Salts::default()).is_none());
    }
}
