//! Promise 21: releases of a service that take other types work side by side.
//!
//! Other promises say that what a service takes is completed once and in order. This one says that it takes the types
//! of all its releases, and that each event goes to a release that knows what to do with it.
//!
//! Every service is judged. A check is counted only if an instance's types differ from its service's, or if those change.

use std::collections::BTreeMap;

use dacapo_core::{
    EventType, ServiceName, Timestamp,
    digest::StableHasher,
    store::{Commit, Taken, service_key},
    trace::{Frame, Record, What},
    wire::{Deliver, ErrorCode, FromBus},
};

use crate::{
    connections::Introduced,
    kinds::Kinds,
    known::Known,
    log::Log,
    observer::Observer,
    property::{Promise, Verdict},
};

/// What is promised.
pub(crate) const PROMISE: Promise = Promise {
    name: "releases_work_side_by_side",
    sentence: "a service takes the types of all its releases until an administrator gives one up, and an instance gets \
               only the types that it has declared",
    source: "ARCHITECTURE.md, promise 21",
};

/// Judges [`PROMISE`].
#[derive(Debug, Clone, Default)]
pub(crate) struct ReleasesWorkSideBySide {
    /// The types that each service took before the commit that is being judged.
    types: BTreeMap<ServiceName, Vec<Taken>>,
    checks: u64,
}

impl Observer for ReleasesWorkSideBySide {
    fn promise(&self) -> &'static Promise {
        &PROMISE
    }

    fn looks_at(&self) -> Kinds {
        Kinds::DELIVER.and(Kinds::WELCOME).and(Kinds::ERROR).and(Kinds::COMMIT_DURABLE).and(Kinds::LOG_REPLACED)
    }

    fn observe(&mut self, known: &Known, record: &Record) -> Verdict {
        let flaw = match &record.what {
            What::FrameSent { connection, frame: Frame::FromBus(frame) } => {
                known.connections().introduced(&record.node, *connection).and_then(|who| self.sent(known, who, frame))
            }
            What::CommitDurable { commit } => self.commit_flaw(commit),
            What::LogReplaced { .. } => {
                self.types = known.log().services().map(|(name, it)| (name.clone(), it.types().to_vec())).collect();
                None
            }
            _ => None,
        };
        flaw.map_or(Ok(()), |flaw| PROMISE.broken(record, format!("{} {flaw}", record.node), &[]))
    }

    fn memory(&self, _known: &Known, _now: Timestamp, _to: &mut StableHasher) {} // The store holds the same.

    fn checks(&self) -> u64 {
        self.checks
    }
}

impl ReleasesWorkSideBySide {
    /// Describes what is wrong with a frame that the bus has sent to the instance `who`, if anything.
    fn sent(&mut self, known: &Known, who: &Introduced, frame: &FromBus) -> Option<String> {
        let Introduced { service, instance, .. } = who;
        let log = known.log();
        let declared = known.declared.declared_by(service, instance, who.incarnation)?;
        self.checks += u64::from(lacks_a_type(log, service, declared));
        match frame {
            FromBus::Deliver(deliver) => delivery_flaw(log, who, declared, deliver),
            FromBus::Welcome(_) => {
                let taken = log.service(service)?;
                let missing =
                    declared.iter().find(|it| taken.since(it).is_none() && !was_given_up(log, service, it))?;
                Some(format!("welcomed {instance}, but {service} does not take its type {missing}"))
            }
            FromBus::Error(error) if error.code == ErrorCode::TypesDiffer => {
                let is_justified = declared.iter().any(|it| was_given_up(log, service, it));
                (!is_justified)
                    .then(|| format!("refused {instance}, though none of its types was given up: {}", error.message))
            }
            _ => None,
        }
    }

    /// Describes a type that a service has lost in this commit without an administrator's request, if there is one.
    fn commit_flaw(&mut self, commit: &Commit) -> Option<String> {
        commit.services.iter().find_map(|record| {
            let before = self.types.insert(record.name.clone(), record.types.clone())?;
            self.checks += u64::from(!before.is_empty() && before != record.types);
            let lost = before.iter().find(|taken| !record.types.contains(taken))?;
            let key = service_key(&record.name);
            let asked = commit.events.iter().any(|event| event.key == key && admin_change(event).is_some());
            (!asked)
                .then(|| format!("changed which {} {} takes, and no administrator asked", lost.event_type, record.name))
        })
    }
}

/// Whether the service takes a type that only another release has declared. A client without types is no release.
fn lacks_a_type(log: &Log, service: &ServiceName, declared: &[EventType]) -> bool {
    let Some(service) = log.service(service) else { return false };
    !declared.is_empty() && service.types().iter().any(|taken| !declared.contains(&taken.event_type))
}

fn delivery_flaw(log: &Log, who: &Introduced, declared: &[EventType], deliver: &Deliver) -> Option<String> {
    let event = &deliver.event;
    let describe =
        || format!("delivered {} (version {} of {}) to {}", event.event_type, event.version, event.key, who.instance);
    if !declared.contains(&event.event_type) {
        return Some(format!("{}, whose release does not take that type", describe()));
    }
    // The versions between `previous` and the event, both exclusive. The release must take none of them.
    let between =
        log.positions_of(&event.key).get(deliver.previous.0 as usize..event.version.0.saturating_sub(1) as usize)?;
    let hidden =
        between.iter().filter_map(|position| log.at(*position)).find(|it| declared.contains(&it.event.event_type))?;
    Some(format!(
        "{} as the next after version {}, but its release also takes version {}",
        describe(),
        deliver.previous,
        hidden.event.version
    ))
}

/// Returns the data of `event` if it records an administrator's change of types.
fn admin_change(event: &dacapo_core::Event) -> Option<serde_json::Value> {
    let data: serde_json::Value = event.data.to().ok()?;
    // A change that names no instance is an administrator's.
    (event.event_type.as_str() == "$TypesChanged" && data["instance"].is_null()).then_some(data)
}

/// Whether an administrator has ever given up this type for the service.
fn was_given_up(log: &Log, service: &ServiceName, event_type: &EventType) -> bool {
    let mut changes = log.positions_of(&service_key(service)).iter().filter_map(|at| admin_change(&log.at(*at)?.event));
    changes
        .any(|data| data["given_up"].as_array().is_some_and(|types| types.iter().any(|it| it == event_type.as_str())))
}

#[cfg(test)]
mod tests {
    use dacapo_core::Event;

    use super::*;
    use crate::testing::{Run, event};

    /// An instance that takes `Debit` alone gets the second event of a key.
    fn run(second: &str, previous: u64) -> Run {
        let second = Event { event_type: EventType::of(second), ..event("b", "acc-1", 2, 2) };
        let mut run = Run::new();
        run.register("bank", &["Debit"]);
        run.register("bank", &["Credit", "Debit"]);
        run.commit_events([event("a", "acc-1", 1, 1), second.clone()]);
        run.hello(1, "bank", "bank-0", 1);
        run.deliver_event(1, second, 1, 1, previous);
        run
    }

    #[test]
    fn an_instance_gets_its_own_types_and_is_shown_its_gaps() {
        run("Debit", 1).holds(ReleasesWorkSideBySide::default());
        run("Credit", 1).fails(ReleasesWorkSideBySide::default(), "does not take that type");
        run("Debit", 0).fails(ReleasesWorkSideBySide::default(), "also takes version 1");
    }

    #[test]
    fn one_release_is_no_check() {
        let mut run = Run::new();
        run.register("bank", &["Debit"]);
        run.hello(1, "bank", "bank-0", 1);
        assert_eq!(run.checks(ReleasesWorkSideBySide::default()), 0);
    }

    #[test]
    fn a_type_that_is_dropped_unasked_is_seen() {
        let mut run = run("Debit", 1);
        run.register("bank", &["Debit"]);
        run.fails(ReleasesWorkSideBySide::default(), "no administrator asked");
    }

    #[test]
    fn a_type_that_is_not_added_is_seen() {
        let mut run = Run::new();
        run.register("bank", &["Credit"]);
        run.hello(1, "bank", "bank-0", 1);
        run.fails(ReleasesWorkSideBySide::default(), "does not take its type Debit");
    }
}
