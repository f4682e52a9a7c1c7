//! Checks the rules for releases of a service that take different types: what a `hello` and an administrator may change,
//! and which events may wait for a release.

use std::collections::BTreeSet;

use dacapo_core::{
    Event, EventType, InstanceName, Key, Position, ServiceName,
    bus::{ConnId, TypesEdit},
    store::{ServiceRecord, Taken, service_key},
    wire::{Deliver, Hello},
};
use serde::Deserialize;

use super::{Judged, Model, must};

/// What a `$TypesChanged` says.
#[derive(Debug, Deserialize)]
pub(super) struct Change {
    types: Vec<EventType>,
    given_up: Vec<EventType>,
    /// None if an administrator made it.
    instance: Option<InstanceName>,
}

impl Model {
    /// The changes of a service's types in the log, oldest first.
    pub(super) fn type_changes(&self, service: &ServiceName) -> impl Iterator<Item = (&Event, Change)> {
        let key = service_key(service);
        let events =
            self.log.events().iter().filter(move |it| it.key == key && it.event_type.as_str() == "$TypesChanged");
        events.map(|event| (&**event, event.data.to().expect("a change names its types")))
    }

    /// Returns whether `record` differs from `former` only in that a `hello` has added its types, starting at that time.
    pub(super) fn is_widened(&self, former: &ServiceRecord, record: &ServiceRecord) -> bool {
        self.connections.values().any(|connection| {
            connection.hello.as_ref().is_some_and(|hello| {
                let edit = TypesEdit { add: hello.types.clone(), ..TypesEdit::default() };
                hello.service == record.name && is_edited(former, record, &edit, connection.since)
            })
        })
    }

    pub(super) fn check_edit(&self, service: &ServiceName, edit: &TypesEdit, position: Position) -> Judged {
        let made = self.type_changes(service).any(|(event, change)| {
            event.position == position
                && edit.add.iter().chain(&edit.from_beginning).all(|it| change.types.contains(it))
                && edit.give_up.iter().all(|it| change.given_up.contains(it) && !change.types.contains(it))
        });
        must!(made, "types", "{edit:?} is done at {position}, where the log holds {:?}", self.log.event(position));
        Ok(())
    }

    /// Checks that only an administrator adds a type back that was given up, even after a restart.
    pub(super) fn check_given_up(&self) -> Judged {
        for service in self.log.services().keys() {
            // `ever` has the types that any change so far has named, and `gone` those of them that the last change lacks.
            let (mut ever, mut gone) = (BTreeSet::new(), BTreeSet::new());
            for (_, change) in self.type_changes(service) {
                let is_readded = change.instance.is_some() && change.types.iter().any(|it| gone.contains(it));
                must!(!is_readded, "types", "{service} had given up {gone:?} before {change:?}");
                ever.extend(change.types.iter().chain(&change.given_up).cloned());
                gone = ever.iter().filter(|it| !change.types.contains(it)).cloned().collect();
            }
        }
        Ok(())
    }

    /// Checks that a `hello` is refused for its types only if one of them was given up.
    pub(super) fn check_types_refusal(&self, conn: ConnId) -> Judged {
        let hello = self.connections[&conn].hello.as_ref();
        let given_up = hello.is_some_and(|hello| {
            self.type_changes(&hello.service)
                .any(|(_, change)| change.given_up.iter().any(|it| hello.types.contains(it)))
        });
        must!(given_up, "types", "{hello:?} is refused, and none of its types was given up");
        Ok(())
    }

    /// For an event from before a `hello` added types, `previous` need not be exact. It must still show the instance
    /// every gap in the types that it takes.
    pub(super) fn previous_suffices(&self, hello: &Hello, types: &[Taken], deliver: &Deliver) -> bool {
        let event = &deliver.event;
        let own: Vec<Taken> = types.iter().filter(|taken| hello.types.contains(&taken.event_type)).cloned().collect();
        let was_widened_later = self
            .type_changes(&hello.service)
            .any(|(changed, change)| change.instance.is_some() && changed.position > event.position);
        was_widened_later && (self.log.previous(&own, event)..event.version).contains(&deliver.previous)
    }

    /// Whether no living instance takes the first event of a lane.
    pub(super) fn waits_for_a_release(&self, service: &ServiceName, key: &Key) -> bool {
        let living = self.connections.values().filter(|it| it.lives() && it.is_of_service(service));
        let mut taken = living.flat_map(|it| &it.hello).flat_map(|hello| &hello.types);
        let first = self.log.undone(service).find(|event| event.key == *key);
        first.is_some_and(|first| !taken.any(|it| *it == first.event_type))
    }
}

/// Returns whether `edit`, requested when the log ended at `asked_at`, turns `former` into `record`.
pub(super) fn is_edited(former: &ServiceRecord, record: &ServiceRecord, edit: &TypesEdit, asked_at: Position) -> bool {
    let kept = former.types.iter().map(|taken| &taken.event_type).filter(|it| !edit.give_up.contains(it));
    let wanted: BTreeSet<&EventType> = kept.chain(&edit.add).collect();
    let begins_right = |taken: &Taken| match former.types.iter().find(|it| it.event_type == taken.event_type) {
        _ if edit.from_beginning.contains(&taken.event_type) => taken.since == Position::ZERO,
        Some(former) => taken.since == former.since,
        None => taken.since >= asked_at,
    };
    record.types.iter().map(|taken| &taken.event_type).eq(wanted) && record.types.iter().all(begins_right)
}
