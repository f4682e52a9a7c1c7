//! Checks the events that a typed step emits. A log is for ever, so these mistakes are caught before an event is written:
//!
//! | an event that | fails the step |
//! |---|---|
//! | is not JSON, or that an enum which the service reads cannot read back | always |
//! | is on a key of another enum, whose prefix is longer | if the service is strict. Otherwise it warns, once for each prefix |
//! | would stop its key, as a type that the key's entity has dropped | if the service is strict |
//! | is only emitted for others, and that its own enum cannot read back | if it is strict. Otherwise it warns, once for each type |
//! | could not be read once its personal fields are forgotten | always |

use std::{fmt::Debug, sync::PoisonError};

use dacapo_core::{Data, EventType, Key, personal::Rule};

use super::{
    Events, Id, InvalidId, Stop, Typed,
    events::{Content, try_encode},
    forgotten,
    schema::Schema,
    subscriptions::AnyEnum,
};

const UNFORGETTABLE_ADVICE: &str = "make it an `Option`, or give it a type that reads its placeholder";

impl<E, C> Typed<E, C> {
    /// Returns the key of an id. A strict service refuses a key that belongs to another entity.
    pub(super) fn checked_key<'i, V: Events>(&self, id: &'i Id<V>) -> Result<&'i Key, InvalidId> {
        self.schema.check_key(V::PREFIX, id.key(), id).map(|()| id.key())
    }

    /// Encodes an event as its type and data, and checks that it may be written.
    pub(super) fn encode_checked<V: Events>(&self, id: &Id<V>, event: &V) -> Result<(EventType, Data), Stop> {
        let key = self.checked_key(id)?;
        self.schema.check_event(AnyEnum::of::<V>(), key, try_encode(event))
    }
}

impl Schema {
    fn check_key(&self, prefix: &'static str, key: &Key, id: &dyn Debug) -> Result<(), InvalidId> {
        let Some(longer) = self.known.longer_prefix(prefix, key.as_str()) else { return Ok(()) };
        let why = format!("{id:?} is one of the keys `{longer}…`");
        if self.known.is_strict {
            return Err(InvalidId(format!("{why}; choose another id")));
        }
        if self.warned_of.lock().unwrap_or_else(PoisonError::into_inner).insert(format!("{longer}…")) {
            tracing::warn!("{why}, which are another enum's; `Typed::strict` refuses such an id");
        }
        Ok(())
    }

    /// Applies the table in this file's head, apart from the row about keys. `own` is the enum that emits the event.
    fn check_event(
        &self,
        own: AnyEnum,
        key: &Key,
        encoded: Result<(EventType, Data), String>,
    ) -> Result<(EventType, Data), Stop> {
        let (event_type, data) = encoded?;
        let content = Content { event_type: &event_type, data: &data, forgotten: None, stored: None };
        if let Some(why) = self.read_error(own, key, content) {
            let why = format!("it could not be read back: {why}; check the value, and serde's attributes of its field");
            let is_unreadable_for_service =
                self.readers(&event_type, key).any(|reader| (reader.check)(content).is_err());
            if is_unreadable_for_service {
                return Err(format!("{event_type} is not written, since {why}").into());
            }
            self.refuse_or_warn(&event_type, &why)?;
            return Ok((event_type, data));
        }
        // A type is *dropped* if another release takes it, and the key's entity lacks it.
        if self.known.is_strict && self.taken.has(&event_type) && self.known.has_dropped(&event_type, key.as_str()) {
            return Err(format!(
                "{event_type} is not written, since the entity of {key} would count it as dropped; take its enum by \
                 `Typed::on`"
            )
            .into());
        }
        self.check_readable_once_forgotten(own, key, content)?;
        Ok((event_type, data))
    }

    /// Returns a sentence for each personal field whose type accepts no placeholder.
    pub(super) fn unforgettable_fields(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        for rule in &self.personal {
            let event_type = &rule.event_type;
            let enums = self.enums_with(event_type).into_iter().filter(|it| rule.applies_to(event_type, it.prefix));
            for reader in enums {
                let is_hopeless = |field: &&String| {
                    forgotten::accepts_no_placeholder(field, |it| (reader.try_read)(event_type, it))
                        && !is_upgraded_once_forgotten(reader, rule)
                };
                sentences.extend(rule.fields.iter().filter(is_hopeless).map(|field| {
                    format!(
                        "the personal field `{field}` of {event_type} cannot be read once it is forgotten, which may \
                         stop its key; {UNFORGETTABLE_ADVICE}"
                    )
                }));
            }
        }
        sentences
    }

    fn check_readable_once_forgotten(&self, own: AnyEnum, key: &Key, content: Content<'_>) -> Result<(), String> {
        let event_type = content.event_type;
        let rules = self.personal.iter().filter(|rule| rule.applies_to(event_type, key.as_str()));
        let fields: Vec<&str> = rules.flat_map(|rule| &rule.fields).map(String::as_str).collect();
        if fields.is_empty() {
            return Ok(());
        }
        let unreadable_without = |fields: &[&str]| {
            let data = forgotten::with_placeholders(content.data, fields);
            self.read_error(
                own,
                key,
                Content { event_type, data: &data, forgotten: Some(&fields.join(",")), stored: None },
            )
        };
        if unreadable_without(&fields).is_none() {
            return Ok(());
        }
        let culprit = fields.iter().find(|field| unreadable_without(&[**field]).is_some());
        let field = culprit.map_or_else(|| fields.join("`, `"), |field| (*field).to_owned());
        Err(format!(
            "{event_type} is not written, since its personal field `{field}` cannot be read once it is forgotten; \
             {UNFORGETTABLE_ADVICE}"
        ))
    }

    fn refuse_or_warn(&self, event_type: &EventType, why: &str) -> Result<(), String> {
        if self.known.is_strict {
            return Err(format!("{event_type} is not written, since {why}"));
        }
        if self.warned_of.lock().unwrap_or_else(PoisonError::into_inner).insert(event_type.to_string()) {
            tracing::warn!("{event_type} may stop its key where it is read, since {why}");
        }
        Ok(())
    }

    /// Why `own`, or another enum that reads this type on this key, cannot read the event. It names the field if it can.
    fn read_error(&self, own: AnyEnum, key: &Key, content: Content<'_>) -> Option<String> {
        let others = self.readers(content.event_type, key).filter(|other| other.id != own.id);
        std::iter::once(own).chain(others).find_map(|reader| {
            let why = (reader.check)(content).err()?;
            let flaw = (reader.try_read)(content.event_type, content.data.as_str()).err();
            Some(flaw.map_or(why, |flaw| flaw.to_string()))
        })
    }
}

/// Whether the enum's `upgrade` reads a sample of the variant without the rule's fields.
fn is_upgraded_once_forgotten(reader: AnyEnum, Rule { event_type, fields, .. }: &Rule) -> bool {
    let Some(sample) = (reader.sample)(event_type) else { return false };
    let data = forgotten::with_placeholders(&sample, &fields.iter().map(String::as_str).collect::<Vec<_>>());
    matches!((reader.check)(Content { event_type, data: &data, forgotten: None, stored: None }), Ok(Some(_)))
}
