//! Typed views: in-memory indexes over many keys, whose rows are Rust values.

use dacapo_core::{Data, Event, Key};
use serde::{Serialize, de::DeserializeOwned};

use super::Events;
use crate::{
    Contribution,
    instance::ids::{hex, wide},
};

/// A row of an index over many keys, such as the orders of each customer. Each instance keeps it in memory.
///
/// Add it by [`Typed::view`](super::Typed::view), and read it by [`Step::view`](super::Step::view).
pub trait View: Serialize + DeserializeOwned + 'static {
    /// The events that feed it.
    type Event: Events;

    /// The group and the row that the event's key has from now on. `None` leaves both as they are.
    fn row(event: Self::Event) -> Option<(String, Self)>;
}

pub(super) fn contribute<W: View>(stored: &Event) -> Option<Contribution> {
    let (_, event) = W::Event::read(stored).expect("`form` has read the event")?;
    let (group, row) = W::row(event)?;
    Some(Contribution { gather: group_key::<W>(&group), value: Data::of(&row).as_str().to_owned() })
}

/// The key under which a group's rows are gathered. It is a hash, since a group may be any text, and a key may not.
pub(super) fn group_key<W: View>(group: &str) -> Key {
    Key::of(hex(wide(&(W::Event::PREFIX, group))))
}
