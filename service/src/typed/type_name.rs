//! The name of an event type, with the enum that it has come from.

use std::{
    any::TypeId,
    borrow::Cow,
    collections::BTreeMap,
    fmt,
    ops::Deref,
    sync::{Mutex, PoisonError},
};

use dacapo_core::EventType;

use super::{Events, probe};

/// An event type as a [workflow or invariant](crate::invariants) takes it: a plain text, or a variant of an enum.
///
/// [`types!`](crate::types) and [`Variant::name`](super::Variant::name) give references to those of variants. Such a reference
/// also fits where a `&str` is asked for, and then names only the type.
#[derive(Clone)]
pub struct TypeName {
    name: Cow<'static, str>,
    /// A plain text has none.
    pub(crate) origin: Option<Origin>,
}

/// What the enum of a variant adds to its name.
#[derive(Clone)]
pub(crate) struct Origin {
    /// How the keys of the enum begin.
    pub(crate) prefix: &'static str,
    /// The variant's type and its aliases.
    pub(crate) types: Vec<EventType>,
}

impl TypeName {
    /// Returns the name of a variant of `V`. It is made once, so the leak is bounded by the variants that the program names.
    pub(super) fn of_variant<V: Events>(name: &'static str) -> &'static Self {
        static NAMES: Mutex<BTreeMap<(TypeId, &str), &TypeName>> = Mutex::new(BTreeMap::new());
        let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
        names.entry((TypeId::of::<V>(), name)).or_insert_with(|| {
            let origin = Origin { prefix: V::PREFIX, types: types_of::<V>(name) };
            Box::leak(Box::new(Self { name: name.into(), origin: Some(origin) }))
        })
    }
}

impl From<&str> for TypeName {
    fn from(name: &str) -> Self {
        Self { name: name.to_owned().into(), origin: None }
    }
}

impl From<&&str> for TypeName {
    fn from(name: &&str) -> Self {
        Self::from(*name)
    }
}

impl From<&String> for TypeName {
    fn from(name: &String) -> Self {
        Self::from(name.as_str())
    }
}

impl From<&Self> for TypeName {
    fn from(name: &Self) -> Self {
        name.clone()
    }
}

impl Deref for TypeName {
    type Target = str;

    fn deref(&self) -> &str {
        &self.name
    }
}

impl AsRef<str> for TypeName {
    fn as_ref(&self) -> &str {
        &self.name
    }
}

impl PartialEq<str> for TypeName {
    fn eq(&self, text: &str) -> bool {
        self.name == text
    }
}

impl PartialEq<TypeName> for str {
    fn eq(&self, name: &TypeName) -> bool {
        name == self
    }
}

impl fmt::Display for TypeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.name)
    }
}

impl fmt::Debug for TypeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.name)
    }
}

/// Returns all names of the variant that has this name.
pub(super) fn types_of<V: Events>(name: &'static str) -> Vec<EventType> {
    let names = probe::variants::<V>().into_iter().find(|names| names.contains(&name));
    names.into_iter().flatten().map(EventType::of).collect()
}
