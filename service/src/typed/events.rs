//! Enums as events. A variant's name is the type, and its content is the data, so the log shows nothing of this layer.

use std::{collections::BTreeMap, marker::PhantomData};

use dacapo_core::{Data, Event, EventId, EventType, NewEvent};
use serde::{Serialize, de::DeserializeOwned};

use super::{Id, Variant, probe};
use crate::form::in_words;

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
/// Give it [`PREFIX`](Self::PREFIX), and perhaps [`upgrade`](Self::upgrade). The other methods are there to be called.
pub trait Events: Serialize + DeserializeOwned + 'static {
    /// How the keys begin, such as `order-`. The rest of a key is its [`Id`]. Events on other keys are passed over.
    const PREFIX: &'static str;

    /// Reads an event that an older release has written. It is called if the data does not fit today's variant.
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
        let event = decode(stored).or_else(|why| upgraded(stored).ok_or(why))?;
        Ok(Some((id, event)))
    }

    /// The event for `Client::publish`.
    fn to_publish(&self, id: &Id<Self>, event_id: EventId) -> NewEvent {
        let (event_type, data) = encode(self);
        NewEvent::new(event_id, event_type, id.key().clone(), data)
    }
}

/// An event whose data does not fit today's variant; see [`Events::upgrade`].
#[derive(Debug)]
pub struct OldForm<'a, V> {
    stored: &'a Event,
    events: PhantomData<fn(V)>,
}

impl<V: Events> OldForm<'_, V> {
    /// The data as a `T`, if the event has this variant's type or an alias of it, and its data fits.
    pub fn data<T: DeserializeOwned>(&self, variant: Variant<V>) -> Option<T> {
        if variant.types().contains(&self.stored.event_type) { self.stored.data.to().ok() } else { None }
    }
}

pub(crate) fn encode<V: Events>(event: &V) -> (EventType, Data) {
    let tagged = Data::of(event);
    let parts = if tagged.as_str().starts_with('"') {
        tagged.to().ok().map(|event_type| (event_type, Data::null()))
    } else {
        tagged.to::<BTreeMap<EventType, Data>>().ok().and_then(|mut only| only.pop_first())
    };
    match parts {
        Some((event_type, data)) if probe::names::<V>().contains(&event_type.as_str()) => (event_type, data),
        _ => panic!("{} writes a variant that it cannot read; give it one name for both", std::any::type_name::<V>()),
    }
}

/// Checks an event against an enum. It returns today's data if that differs from the stored data.
pub(crate) type FormCheck = fn(&Event) -> Result<Option<Data>, String>;

pub(crate) fn check_form<V: Events>(stored: &Event) -> Result<Option<Data>, String> {
    if id_of::<V>(stored).is_none() {
        return Ok(None);
    }
    let Err(why) = decode::<V>(stored) else { return Ok(None) };
    let (event_type, data) = encode(&upgraded::<V>(stored).ok_or(why)?);
    // A form cannot change the type. Such an event stays as it is, and is upgraded whenever it is read.
    Ok((event_type == stored.event_type).then_some(data))
}

fn id_of<V: Events>(stored: &Event) -> Option<Id<V>> {
    Id::from_key(&stored.key).filter(|_| probe::names::<V>().contains(&stored.event_type.as_str()))
}

fn upgraded<V: Events>(stored: &Event) -> Option<V> {
    V::upgrade(&OldForm { stored, events: PhantomData })
}

fn decode<V: Events>(stored: &Event) -> Result<V, String> {
    let name = Data::of(&stored.event_type);
    let tagged = ["{", name.as_str(), ":", stored.data.as_str(), "}"].concat();
    // The name alone is a variant without content.
    if let Ok(event) = serde_json::from_str(&tagged).or_else(|_| serde_json::from_str(name.as_str())) {
        return Ok(event);
    }
    // `Data` also reads what other languages write, such as `100.0` for a whole number.
    Data::from_text(tagged).and_then(|tagged| tagged.to()).map_err(|error| in_words(&error))
}
