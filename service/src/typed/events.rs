//! Enums as events. A variant's name is the type, and its content is the data, so the log shows nothing of this layer.

use std::{collections::BTreeMap, marker::PhantomData};

use dacapo_core::{Data, Event, EventId, EventType, NewEvent, WallTime, personal::FORGOTTEN};
use serde::{Serialize, de::DeserializeOwned};

use super::{Id, Variant, flaw::Flaw, forgotten, probe};
use crate::form::describe_error;

/// An enum of what happens on one kind of key.
///
/// | variant | type | data |
/// |---|---|---|
/// | `Paid` | `Paid` | `null`; any data is read |
/// | `Placed(500)` | `Placed` | `500` |
/// | `Placed { pence: 500 }` | `Placed` | `{"pence":500}` |
///
/// `#[serde(rename)]` gives a variant another type, and `#[serde(alias)]` reads a former one too. The enum must have no
/// `#[serde(tag)]` and no `untagged`. Several enums may share a prefix, such as one for public events and one for private ones.
///
/// A step that emits an event which its service could not read back fails, and names the field.
///
/// Define [`PREFIX`](Self::PREFIX), and perhaps [`upgrade`](Self::upgrade). Call the other methods, but do not override them.
pub trait Events: Serialize + DeserializeOwned + 'static {
    /// How the keys begin, such as `order-`. The rest of a key is its [`Id`]. Events on other keys are skipped.
    const PREFIX: &'static str;

    /// Reads an event that an older release has written. It is called if the data does not fit the current variant.
    /// If it returns `None`, the event is unreadable, and stops its key.
    ///
    /// ```
    /// use dacapo_service::typed::prelude::*;
    ///
    /// #[derive(Serialize, Deserialize)]
    /// enum OrderEvent {
    ///     Placed { pence: u64, currency: String },
    /// }
    ///
    /// impl Events for OrderEvent {
    ///     const PREFIX: &str = "order-";
    ///
    ///     fn upgrade(old: &OldForm<Self>) -> Option<Self> {
    ///         let pence = old.data(variant!(Self::Placed))?;
    ///         Some(Self::Placed { pence, currency: "GBP".into() })
    ///     }
    /// }
    /// ```
    fn upgrade(old: &OldForm<'_, Self>) -> Option<Self> {
        let _ = old;
        None
    }

    /// The types of all variants.
    fn types() -> Vec<EventType> {
        probe::names::<Self>().iter().map(|name| EventType::of(*name)).collect()
    }

    /// Reads an event of the log. Returns `None` if it has another type or prefix, and an error if no form fits its data.
    fn read(stored: &Event) -> Result<Option<(Id<Self>, Self)>, String> {
        let Some(id) = id_of(stored) else { return Ok(None) };
        let (Reading::AsStored(event) | Reading::Upgraded(event)) = read(Content::of(stored))?;
        Ok(Some((id, event)))
    }

    /// The event for `Client::publish`.
    fn to_publish(&self, id: &Id<Self>, event_id: EventId) -> NewEvent {
        let (event_type, data) = encode(self);
        NewEvent::new(event_id, event_type, id.key().clone(), data)
    }
}

/// An event whose data does not fit the current variant; see [`Events::upgrade`].
#[derive(Debug)]
pub struct OldForm<'a, V> {
    content: Content<'a>,
    events: PhantomData<fn(V)>,
}

impl<V: Events> OldForm<'_, V> {
    /// The data as a `T`, if the event has this variant's type or an alias of it, and its data fits.
    pub fn data<T: DeserializeOwned>(&self, variant: Variant<V>) -> Option<T> {
        let Content { event_type, data, forgotten, .. } = self.content;
        if !variant.types().contains(event_type) {
            return None;
        }
        data.to().ok().or_else(|| forgotten::read(data, forgotten?, Flaw::read))
    }

    /// When the event [happened](Event::happened). For an imported event, that is before the bus accepted it.
    pub fn happened(&self) -> WallTime {
        self.content.stored.map_or_default(Event::happened)
    }
}

/// The parts of a stored event that are needed to decode it into an enum.
#[derive(Debug, Clone, Copy)]
pub(super) struct Content<'a> {
    pub(super) event_type: &'a EventType,
    pub(super) data: &'a Data,
    /// The fields that hold placeholders, with commas between them.
    pub(super) forgotten: Option<&'a str>,
    /// The whole event, unless this is a sample or is yet to be written.
    pub(super) stored: Option<&'a Event>,
}

impl<'a> Content<'a> {
    pub(super) fn of(stored: &'a Event) -> Self {
        Self {
            event_type: &stored.event_type,
            data: &stored.data,
            forgotten: stored.attributes.get(FORGOTTEN),
            stored: Some(stored),
        }
    }

    /// Returns the variant's name as JSON, and the whole variant as serde writes it: `{"Name":data}`.
    fn tagged(self) -> (Data, String) {
        let name = Data::of(self.event_type);
        let tagged = ["{", name.as_str(), ":", self.data.as_str(), "}"].concat();
        (name, tagged)
    }
}

#[track_caller]
pub(crate) fn encode<V: Events>(event: &V) -> (EventType, Data) {
    match try_encode(event) {
        Ok(parts) => parts,
        Err(why) => panic!("{why}"),
    }
}

pub(crate) fn try_encode<V: Events>(event: &V) -> Result<(EventType, Data), String> {
    let mut written = Vec::new();
    let result = serde_json::to_writer(&mut written, event);
    split_tagged(&written, result, probe::names::<V>(), std::any::type_name::<V>())
}

/// Splits the JSON that serde has written for a variant into the event's type and data. `names` are those that the enum reads.
fn split_tagged(
    written: &[u8],
    result: serde_json::Result<()>,
    names: &[&str],
    enum_name: &str,
) -> Result<(EventType, Data), String> {
    let tagged = String::from_utf8_lossy(written);
    result.map_err(|error| explain_json_error(&tagged, &error))?;
    // A variant without content is written as `"Name"`, and any other as `{"Name":data}`.
    let parts = if tagged.starts_with('"') {
        serde_json::from_str(&tagged).ok().map(|event_type| (event_type, Data::null()))
    } else {
        serde_json::from_str::<BTreeMap<EventType, Data>>(&tagged).ok().and_then(|mut only| only.pop_first())
    };
    let known = parts.filter(|(event_type, _)| names.contains(&event_type.as_str()));
    known.ok_or_else(|| format!("{enum_name} writes a variant that it cannot read; give it one name for both"))
}

/// Explains a serialisation error. The text that was written before the error ends in the field that has caused it.
fn explain_json_error(written: &str, error: &serde_json::Error) -> String {
    let field = written.rsplit_once("\":").and_then(|(before, _)| before.rsplit('"').next()).unwrap_or_default();
    format!("the payload cannot be JSON: in `{field}`, {error}; give that field another type")
}

/// Checks that the enum can read an event. If the event had to be upgraded, returns its data in the current form.
pub(super) fn check_form<V: Events>(content: Content<'_>) -> Result<Option<Data>, String> {
    let Reading::Upgraded(event) = read::<V>(content)? else { return Ok(None) };
    let (event_type, data) = encode(&event);
    // A form cannot change the type. An event that is upgraded to another variant stays as it is, and is upgraded at each read.
    Ok((event_type == *content.event_type).then_some(data))
}

enum Reading<V> {
    /// The stored data needs no rewriting.
    AsStored(V),
    Upgraded(V),
}

/// Decodes an event. The first of these that succeeds counts:
///
/// 1. The data as it is.
/// 2. `upgrade` on the data as it is, since it may read the placeholders of forgotten values in its own way.
/// 3. The data with placeholders that the variant's types can hold, and then `upgrade` with such placeholders.
fn read<V: Events>(content: Content<'_>) -> Result<Reading<V>, String> {
    let why = match decode(content) {
        Ok(event) => return Ok(Reading::AsStored(event)),
        Err(why) => why,
    };
    let upgraded = |content| V::upgrade(&OldForm { content, events: PhantomData });
    if let Some(event) = upgraded(Content { forgotten: None, ..content }) {
        return Ok(Reading::Upgraded(event));
    }
    let Some(fields) = content.forgotten else { return Err(why) };
    let event = forgotten::read(content.data, fields, |data| Flaw::read_variant(content.event_type, data));
    // The changed placeholders must not reach the stored data, so this counts as needing no rewriting.
    event.or_else(|| upgraded(content)).map(Reading::AsStored).ok_or(why)
}

fn id_of<V: Events>(stored: &Event) -> Option<Id<V>> {
    Id::from_key(&stored.key).filter(|_| probe::names::<V>().contains(&stored.event_type.as_str()))
}

fn decode<V: Events>(content: Content<'_>) -> Result<V, String> {
    let (name, tagged) = content.tagged();
    // The name alone is a variant without content.
    if let Ok(event) = serde_json::from_str(&tagged).or_else(|_| serde_json::from_str(name.as_str())) {
        return Ok(event);
    }
    // `Data` also reads what other languages write, such as `100.0` for a whole number.
    Data::from_text(tagged).and_then(|tagged| tagged.to()).map_err(|error| describe_error(&error))
}

#[cfg(test)]
mod tests {
    use dacapo_core::{Attributes, Key, Position, Version};

    use super::*;
    use crate::variant;

    #[derive(Serialize, serde::Deserialize)]
    enum AccountEvent {
        Deposited { pence: u64, at: u64 },
    }

    impl Events for AccountEvent {
        const PREFIX: &str = "acc-";

        fn upgrade(old: &OldForm<'_, Self>) -> Option<Self> {
            Some(Self::Deposited { pence: old.data(variant!(Self::Deposited))?, at: old.happened().0 })
        }
    }

    #[test]
    fn an_upgrade_sees_when_an_imported_event_happened() {
        let attributes = Attributes::default().with("time", "1970-01-01T00:00:01Z").expect("is one");
        let event = NewEvent::new(EventId::of("e"), EventType::of("Deposited"), Key::of("acc-1"), &5);
        let event = event.with_attributes(attributes).accepted(Position(1), Version(1), WallTime(9_000_000));
        let upgraded = check_form::<AccountEvent>(Content::of(&event)).expect("is read").expect("is upgraded");
        assert_eq!(upgraded.as_str(), r#"{"pence":5,"at":1000000}"#);
    }
}
