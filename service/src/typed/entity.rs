//! Entities, and the state of a key in a service that has several.

use std::{
    collections::BTreeMap,
    fmt::Debug,
    hash::{Hash, Hasher},
};

use dacapo_core::{
    Data, Event, EventType,
    invocation::{self, Kind},
};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, de::DeserializeOwned};

use super::{Events, Seal, Subscriptions, naming};
use crate::known_types::KnownTypes;

/// The state that a service computes from the events of one key. A key without events has the default value.
///
/// Derive `Debug`, `Clone`, `Default`, `Hash`, `Serialize` and `Deserialize`. The simulator compares the hashes of instances,
/// so use `BTreeMap` and whole numbers.
pub trait Entity: Clone + Default + Debug + Hash + Serialize + DeserializeOwned + Send + Sync + 'static {
    /// The events that it folds. Its service subscribes to all of them.
    type Event: Events;

    /// Folds one event. An entity changes nowhere else.
    fn apply(&mut self, event: Self::Event);
}

/// The entities of a service: one [`Entity`], a tuple of up to twelve, or `()`. It is sealed.
pub trait Entities: Clone + Default + Debug + Hash + Send + Sync + 'static {
    /// Visits each entity with its index in the tuple.
    #[doc(hidden)]
    fn each(&mut self, visit: &mut dyn FnMut(usize, &mut dyn AnyEntity));
}

/// Says that one of these [`Entities`] folds the events `V`. The compiler infers that entity's index `AT`. It is sealed.
#[diagnostic::on_unimplemented(message = "none of the entities `{Self}` folds `{V}`; add one that does")]
pub trait Folds<V, const AT: usize> {
    /// That entity.
    type Entity: Entity;

    #[doc(hidden)]
    fn entity(&self, _: Seal) -> &Self::Entity;
}

/// An entity of any type. Other crates cannot name it, which seals [`Entities`].
#[doc(hidden)]
pub trait AnyEntity {
    fn name(&self) -> &'static str;
    fn prefix(&self) -> &'static str;
    fn subscribe(&self, subscriptions: &mut Subscriptions);
    /// Each variant of its events, with the stored types that count as it.
    fn variants(&self) -> Vec<(EventType, Vec<EventType>)>;
    /// Returns whether the event was one of its own, or why it cannot be read.
    fn fold(&mut self, stored: &Event) -> Result<bool, String>;
    fn save(&self) -> serde_json::Result<Data>;
    fn load(&mut self, saved: &Data) -> serde_json::Result<()>;
}

/// The name of a type without its module. A saved state has its entities under these names.
pub(crate) fn short_name<T>() -> &'static str {
    let path = std::any::type_name::<T>();
    if path.contains('<') { path } else { path.rsplit(':').next().unwrap_or(path) }
}

/// Records which entity the running fold belongs to, so that a story can find the fold's source line.
fn record_fold(entity: &'static str) {
    invocation::note(|open| {
        if open.kind == Kind::Fold {
            open.rust_type = entity;
        }
    });
}

impl<E: Entity> AnyEntity for E {
    fn name(&self) -> &'static str {
        short_name::<E>()
    }

    fn prefix(&self) -> &'static str {
        E::Event::PREFIX
    }

    fn subscribe(&self, subscriptions: &mut Subscriptions) {
        subscriptions.add::<E::Event>();
    }

    fn variants(&self) -> Vec<(EventType, Vec<EventType>)> {
        naming::variants::<E::Event>()
    }

    fn fold(&mut self, stored: &Event) -> Result<bool, String> {
        let Some((_, event)) = E::Event::read(stored)? else { return Ok(false) };
        record_fold(std::any::type_name::<E>());
        self.apply(event);
        Ok(true)
    }

    fn save(&self) -> serde_json::Result<Data> {
        Data::from_text(serde_json::to_string(self)?)
    }

    fn load(&mut self, saved: &Data) -> serde_json::Result<()> {
        *self = serde_json::from_str(saved.as_str())?;
        Ok(())
    }
}

impl Entities for () {
    fn each(&mut self, _: &mut dyn FnMut(usize, &mut dyn AnyEntity)) {}
}

impl<E: Entity> Entities for E {
    fn each(&mut self, visit: &mut dyn FnMut(usize, &mut dyn AnyEntity)) {
        visit(0, self);
    }
}

impl<V, E: Entity<Event = V>> Folds<V, 0> for E {
    type Entity = E;

    fn entity(&self, _: Seal) -> &E {
        self
    }
}

/// Implements `Entities` for a tuple, and `Folds` for each member. It takes all type parameters, then each with its index.
macro_rules! tuple {
    (@folds [$($all:ident)+] $one:ident $at:tt) => {
        #[doc(hidden)]
        impl<V, $($all),+> Folds<V, $at> for ($($all,)+) where $one: Entity<Event = V> {
            type Entity = $one;

            fn entity(&self, _: Seal) -> &$one {
                &self.$at
            }
        }
    };
    ($all:tt $($one:ident $at:tt)+) => {
        impl<$($one: Entity),+> Entities for ($($one,)+) {
            fn each(&mut self, visit: &mut dyn FnMut(usize, &mut dyn AnyEntity)) {
                $(visit($at, &mut self.$at);)+
            }
        }
        $(tuple!(@folds $all $one $at);)+
    };
}

tuple!([A B] A 0 B 1);
tuple!([A B C] A 0 B 1 C 2);
tuple!([A B C D] A 0 B 1 C 2 D 3);
tuple!([A B C D E] A 0 B 1 C 2 D 3 E 4);
tuple!([A B C D E F] A 0 B 1 C 2 D 3 E 4 F 5);
tuple!([A B C D E F G] A 0 B 1 C 2 D 3 E 4 F 5 G 6);
tuple!([A B C D E F G H] A 0 B 1 C 2 D 3 E 4 F 5 G 6 H 7);
tuple!([A B C D E F G H I] A 0 B 1 C 2 D 3 E 4 F 5 G 6 H 7 I 8);
tuple!([A B C D E F G H I J] A 0 B 1 C 2 D 3 E 4 F 5 G 6 H 7 I 8 J 9);
tuple!([A B C D E F G H I J K] A 0 B 1 C 2 D 3 E 4 F 5 G 6 H 7 I 8 J 9 K 10);
tuple!([A B C D E F G H I J K L] A 0 B 1 C 2 D 3 E 4 F 5 G 6 H 7 I 8 J 9 K 10 L 11);

/// The state of one key in a [`Typed`](super::Typed) service. As JSON it has the entities that have events, by their names.
#[derive(Debug, Clone, Default)]
pub struct Folded<E> {
    entities: E,
    /// Has a bit for each entity that has folded an event.
    used: u16,
}

/// Hashes `used` as one byte if it fits. Digests of states enter the fingerprints of saved plans, which depend on that.
impl<E: Hash> Hash for Folded<E> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.entities.hash(state);
        match u8::try_from(self.used) {
            Ok(used) => used.hash(state),
            Err(_) => self.used.hash(state),
        }
    }
}

impl<E: Entities> Folded<E> {
    /// All entities. Those of other kinds of keys have their default values.
    pub fn entities(&self) -> &E {
        &self.entities
    }

    pub(super) fn fold(&mut self, stored: &Event, known: &KnownTypes) {
        self.entities.each(&mut |index, entity| {
            let is_own = known.owns(entity.prefix(), stored.key.as_str());
            if is_own && entity.fold(stored).expect("`form` has read the event") {
                self.used |= 1 << index;
            }
        });
    }

    /// Folds an event into the entity at this index. The error says why the event cannot be read.
    pub(crate) fn try_fold(&mut self, index: usize, stored: &Event) -> Result<(), String> {
        let mut is_folded = Ok(false);
        self.entities.each(&mut |own_index, entity| {
            if own_index == index {
                is_folded = entity.fold(stored);
            }
        });
        self.used |= u16::from(is_folded?) << index;
        Ok(())
    }
}

impl<E: Entities> Serialize for Folded<E> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut saved = Vec::new();
        self.entities.clone().each(&mut |index, entity| {
            if self.used & (1 << index) != 0 {
                saved.push(entity.save().map(|data| (entity.name(), data)));
            }
        });
        let saved: serde_json::Result<Vec<_>> = saved.into_iter().collect();
        serializer.collect_map(saved.map_err(serde::ser::Error::custom)?)
    }
}

impl<'de, E: Entities> Deserialize<'de> for Folded<E> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let saved = BTreeMap::<String, Data>::deserialize(deserializer)?;
        let (mut folded, mut errors) = (Self::default(), Vec::new());
        folded.entities.each(&mut |index, entity| {
            if let Some(data) = saved.get(entity.name()) {
                folded.used |= 1 << index;
                errors.extend(entity.load(data).err());
            }
        });
        errors.pop().map_or(Ok(folded), |error| Err(de::Error::custom(error)))
    }
}
