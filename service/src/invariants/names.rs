//! Decides which events a declaration in Rust receives. It names their types by plain strings or by variants of enums.
//!
//! * A plain string names its type on all keys.
//! * A variant names its type and its aliases, but only on the keys of its enum. An alias that is also named by a plain
//!   string counts as that string.
//! * Among the enums of a declaration, a key belongs to those with the longest prefix. An enum without a prefix owns all keys.
//! * If a workflow names variants of several prefixes that share a type, each is a step of its own.

use std::collections::BTreeSet;

use dacapo_core::{Event, EventType, Key};

use crate::typed::{Events, TypeName, naming};

/// An event type, as a declaration has named it.
#[derive(Debug, Clone)]
pub(super) struct NamedType {
    pub(super) name: EventType,
    /// The key prefix of the enum, if the type was named by a variant.
    prefix: Option<&'static str>,
    /// The stored types that count as this one.
    types: Vec<EventType>,
}

impl NamedType {
    #[track_caller]
    pub(super) fn new(given: impl Into<TypeName>) -> Self {
        let given = given.into();
        let name = EventType::of(&*given);
        match given.origin {
            Some(origin) => Self { name, prefix: Some(origin.prefix), types: origin.types },
            None => Self { types: vec![name.clone()], name, prefix: None },
        }
    }

    pub(super) fn variants_of<V: Events>() -> impl Iterator<Item = Self> {
        Self::variants(V::PREFIX, naming::variants::<V>())
    }

    /// Each variant comes with the stored types that count as it.
    pub(super) fn variants(prefix: &'static str, all: Vec<(EventType, Vec<EventType>)>) -> impl Iterator<Item = Self> {
        all.into_iter().map(move |(name, types)| Self { name, prefix: Some(prefix), types })
    }

    pub(super) fn prefix(&self) -> Option<&'static str> {
        self.prefix
    }

    pub(super) fn stored_types(&self) -> &[EventType] {
        &self.types
    }

    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.name == other.name && self.shares_keys_with(other)
    }

    /// Removes the stored types that `other` covers. Returns whether this type's own name remains.
    pub(super) fn subtract(&mut self, other: &Self) -> bool {
        if self.shares_keys_with(other) {
            self.types.retain(|event_type| !other.types.contains(event_type));
        }
        self.types.contains(&self.name)
    }

    fn shares_keys_with(&self, other: &Self) -> bool {
        self.prefix.zip(other.prefix).is_none_or(|(own, other)| own == other)
    }
}

/// All types that a declaration has named. It is empty for a declaration in a script.
#[derive(Debug, Clone, Default)]
pub(crate) struct Names {
    named: Vec<NamedType>,
    prefixes: BTreeSet<&'static str>,
}

impl Names {
    /// `prefixes` are those of the further enums that the declaration knows.
    pub(super) fn new(named: Vec<NamedType>, prefixes: impl Iterator<Item = &'static str>) -> Self {
        Self { prefixes: named.iter().filter_map(|named| named.prefix).chain(prefixes).collect(), named }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.named.is_empty()
    }

    pub(super) fn types(&self) -> BTreeSet<EventType> {
        self.named.iter().map(|named| named.name.clone()).collect()
    }

    pub(super) fn aliases(&self) -> impl Iterator<Item = &EventType> {
        self.named.iter().flat_map(|named| named.types.iter().filter(|event_type| **event_type != named.name))
    }

    /// Returns the named type that an event counts as.
    pub(super) fn find(&self, event: &Event) -> Option<&NamedType> {
        self.named.iter().find(|named| self.covers(named, event))
    }

    pub(super) fn covers(&self, named: &NamedType, event: &Event) -> bool {
        if !named.types.contains(&event.event_type) {
            return false;
        }
        let Some(prefix) = named.prefix else { return true };
        let is_own_name = named.name == event.event_type;
        self.owns_key(prefix, &event.key) && (is_own_name || !self.has_plain_name(&event.event_type))
    }

    pub(super) fn owns_key(&self, prefix: &str, key: &Key) -> bool {
        let is_longer = |other: &&str| other.len() > prefix.len() && key.as_str().starts_with(other);
        prefix.is_empty() || (key.as_str().starts_with(prefix) && !self.prefixes.iter().any(is_longer))
    }

    /// Returns a type's name as a step of a workflow: `Cancelled`, or `Cancelled (order-)` if another enum has that name too.
    pub(super) fn step_name(&self, named: &NamedType) -> EventType {
        let is_namesake = |other: &NamedType| other.name == named.name && other.prefix != named.prefix;
        match named.prefix {
            Some(prefix) if !self.has_plain_name(&named.name) && self.named.iter().any(is_namesake) => {
                EventType::new(format!("{} ({prefix})", named.name)).unwrap_or_else(|_| named.name.clone())
            }
            _ => named.name.clone(),
        }
    }

    fn has_plain_name(&self, event_type: &EventType) -> bool {
        self.named.iter().any(|named| named.prefix.is_none() && named.name == *event_type)
    }
}
