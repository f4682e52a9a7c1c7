//! Names an event type by its enum variant, without a string and without a value.

use std::{fmt, marker::PhantomData, sync::OnceLock};

use dacapo_core::{EventType, details::AwaitedEvent, personal::Rule};

use super::{Events, TypeName, events::encode, naming, probe, type_name::types_of};

/// Names a [`Variant`](crate::typed::Variant), whatever its content: `variant!(OrderEvent::Placed)`.
///
/// # Panics
/// If the variant's serde name cannot be determined. That happens only if several variants each hold one unnamed value whose type
/// validates its content in an unusual way, and this one has a `rename` that is unlike its identifier. Give that value a name.
#[macro_export]
macro_rules! variant {
    ($variant:path) => {{
        static NAME: ::std::sync::OnceLock<&str> = ::std::sync::OnceLock::new();
        $crate::typed::Variant::find(&NAME, ::std::stringify!($variant), |event| {
            ::std::matches!(event, $variant { .. })
        })
    }};
}

/// The types of variants, of one enum or several, as an array of [`&TypeName`](crate::typed::TypeName):
/// `types![OrderEvent::Paid, TicketEvent::Expired]`.
///
/// A [workflow or invariant](crate::invariants) takes each of these variants only on the keys of its enum, and also under its
/// aliases.
#[macro_export]
macro_rules! types {
    ($($variant:path),+ $(,)?) => {
        [$($crate::variant!($variant).name()),+]
    };
}

/// One type of the events `V`. [`variant!`](crate::variant) makes it, and so does `into` from an event.
pub struct Variant<V> {
    name: &'static str,
    events: PhantomData<fn(V)>,
}

impl<V: Events> Variant<V> {
    /// The type, as the log has it. For invariants it stands for this variant, as with [`types!`](crate::types).
    pub fn name(self) -> &'static TypeName {
        TypeName::of_variant::<V>(self.name)
    }

    /// This event on the key of an id, for a simulated request that waits for it: `variant!(Accepted).of("{order}")`.
    pub fn of(self, id: &str) -> AwaitedEvent {
        AwaitedEvent::of(self.name).key(format!("{}{id}", V::PREFIX))
    }

    /// Declares fields as personal, for [`Typed::personal`](super::Typed::personal). A dot leads into an object.
    ///
    /// There is a rule for its type, and one for each `alias` of that. So the service needs the right to publish them all.
    /// They cover the aliases of the fields too. Aliases and misspelt names are noticed only as far as plain structs lead:
    /// not in a struct with `flatten`, nor below a map or an inner enum.
    ///
    /// They hold only on keys that begin with the prefix of `V`. A forgotten field reads as its placeholder, such as `"(forgotten)"`. Where its type
    /// cannot hold that, an `Option` reads as `None`, and a struct field by field. Any other such type, as a date or an enum,
    /// makes the event unreadable; see [`Typed::strict`](super::Typed::strict).
    ///
    /// # Panics
    /// If the variant, or a struct in it, has no such field. For one that serde does not read, as in an old form, use [`Rule::new`].
    #[track_caller]
    pub fn personal<'a>(self, fields: impl IntoIterator<Item = &'a str>) -> Vec<Rule> {
        let mut paths = Vec::new();
        for field in fields {
            self.assert_has_field(field);
            for path in self.spellings(field) {
                if !paths.contains(&path) {
                    paths.push(path);
                }
            }
        }
        self.types().into_iter().map(|event_type| Rule::new(event_type, &paths).on_prefix(V::PREFIX)).collect()
    }

    /// Declares fields as personal values of the person whom the field `about` names. Otherwise the person is the key.
    /// That also holds for an event that has only an `alias` of `about`.
    #[track_caller]
    pub fn personal_about<'a>(self, about: &str, fields: impl IntoIterator<Item = &'a str>) -> Vec<Rule> {
        self.assert_has_field(about);
        self.personal(fields).into_iter().map(|rule| rule.about(about)).collect()
    }

    /// Returns the path, and every other path that serde reads into the same field through aliases.
    fn spellings(self, path: &str) -> Vec<String> {
        let fields: Vec<&str> = path.split('.').collect();
        let mut paths = vec![Vec::new()];
        for (depth, field) in fields.iter().copied().enumerate() {
            let mut names = vec![field];
            names.extend(probe::aliases::<V>(self.name, &fields[..depth], field));
            // Each spelling of the path so far is continued by each name of this field.
            paths = paths.iter().flat_map(|outer| names.iter().map(|name| [&outer[..], &[*name]].concat())).collect();
        }
        paths.iter().map(|path| path.join(".")).collect()
    }

    /// Its type and its aliases.
    pub(super) fn types(self) -> Vec<EventType> {
        types_of::<V>(self.name)
    }

    #[track_caller]
    fn assert_has_field(self, path: &str) {
        let fields: Vec<&str> = path.split('.').collect();
        for (depth, field) in fields.iter().enumerate() {
            let Some(known) = probe::fields::<V>(self.name, &fields[..depth]) else { return };
            let owner = [&[self.name], &fields[..depth]].concat().join(".");
            assert!(known.contains(field), "{owner} has no field `{field}`; name one of {known:?}, or use `Rule::new`");
        }
    }

    /// The implementation of `variant!`.
    #[doc(hidden)]
    #[track_caller]
    pub fn find(found: &OnceLock<&'static str>, path: &str, matches: fn(V) -> bool) -> Self {
        let search = || naming::type_of(path.rsplit(':').next()?.trim(), matches);
        let Some(name) = found.get().copied().or_else(search) else {
            panic!(
                "the type of {path} is not known, since serde renames it; name its field, or use `Variant::from` with a value"
            )
        };
        Self { name: found.get_or_init(|| name), events: PhantomData }
    }
}

impl<V: Events> From<V> for Variant<V> {
    fn from(event: V) -> Self {
        let (event_type, _) = encode(&event);
        let name = probe::names::<V>().iter().find(|name| **name == event_type.as_str());
        Self { name: name.expect("`encode` has checked it"), events: PhantomData }
    }
}

impl<V> From<Variant<V>> for EventType {
    fn from(variant: Variant<V>) -> Self {
        Self::of(variant.name)
    }
}

impl<V> Clone for Variant<V> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<V> Copy for Variant<V> {}

impl<V> fmt::Debug for Variant<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}
