//! Promises 8 and 9 for programs that report what they fold. `service/REPORTS.md` describes the reports.

use std::collections::{BTreeMap, BTreeSet, btree_map::Entry};

use dacapo_core::{
    EventType, InstanceName, Key, NodeName, Position, ServiceName, Timestamp, Version,
    personal::{self, Change},
    trace::{How, Record, What},
};
use serde::{Deserialize, Deserializer, de::Error as _};

use crate::{
    Judged,
    always::{
        NoDuplicateProcessing, no_duplicate_processing,
        rebuild_equals_live::{self, excerpts},
    },
    known::Known,
    log::Log,
    observer::Observer as _,
    property::{Moment, Promise, Verdict, Violation},
};

/// What a program reports about one of its caches of states.
#[derive(Debug, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[non_exhaustive]
pub enum Report {
    /// The cache is new and empty.
    Begun { cache: u64, service: ServiceName, instance: InstanceName, types: BTreeSet<EventType> },
    /// An event went into a state.
    Applied(Applied),
    /// The state of a key was dropped, or those of all keys.
    Dropped { cache: u64, key: Option<Key> },
}

/// An event that was applied, and the resulting state.
#[derive(Debug, Deserialize)]
pub struct Applied {
    cache: u64,
    key: Key,
    position: Position,
    version: Version,
    /// The state's version before the event.
    after: Version,
    #[serde(deserialize_with = "how")]
    how: How,
    /// The position of the latest `$Forgotten` that the instance knows, or 0.
    forgetting: Position,
    #[serde(deserialize_with = "digest")]
    digest: u64,
    state: String,
}

impl Report {
    /// The number of its cache.
    pub fn cache(&self) -> u64 {
        match self {
            Self::Begun { cache, .. } | Self::Applied(Applied { cache, .. }) | Self::Dropped { cache, .. } => *cache,
        }
    }
}

/// Judges the reports of a run.
#[derive(Debug, Default)]
pub struct Folds {
    caches: BTreeMap<(NodeName, u64), Cache>,
    /// The first state that was seen, by code, latest forgetting, key and version.
    states: BTreeMap<(Code, Position, Key, Version), ObservedFold>,
    /// The hosts that run a previous release.
    old_release_hosts: BTreeSet<NodeName>,
    applied: u64,
    compared: u64,
}

/// Identifies the code of a fold. Only states of the same code are comparable: other languages and releases have other digests.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Code {
    program: ServiceName,
    service: ServiceName,
    types: Vec<EventType>,
    is_former: bool,
    /// How many restores came before the log that is folded.
    log: usize,
}

#[derive(Debug)]
struct Cache {
    code: Code,
    instance: InstanceName,
    /// Checks the order of versions. For this observer, the cache's number stands for an incarnation.
    versions: NoDuplicateProcessing,
}

#[derive(Debug)]
struct ObservedFold {
    host: NodeName,
    at: Timestamp,
    fold: Applied,
}

impl Folds {
    /// Sets the release of the caches that `host` creates from now on.
    pub fn set_release(&mut self, host: &NodeName, is_former: bool) {
        if is_former {
            self.old_release_hosts.insert(host.clone());
        } else {
            self.old_release_hosts.remove(host);
        }
    }

    /// Checks a report from a host of a program. Reports are not in the trace, so one that breaks a promise is returned as a
    /// record for the step of `now`, together with the violation.
    pub fn see(
        &mut self,
        known: &Known,
        program: &ServiceName,
        host: &NodeName,
        now: Moment,
        report: Report,
    ) -> Option<(What, Violation)> {
        let incarnation = report.cache();
        let cache_id = (host.clone(), incarnation);
        let record = |what| Record { step: now.step, at: now.at, node: host.clone(), what };
        let (record, verdict) = match report {
            Report::Begun { service, instance, types, .. } => {
                let (is_former, log) = (self.old_release_hosts.contains(host), known.replacements());
                let code =
                    Code { program: program.clone(), service, types: types.into_iter().collect(), is_former, log };
                self.caches.insert(cache_id, Cache { code, instance, versions: NoDuplicateProcessing::default() });
                return None;
            }
            Report::Dropped { key, .. } => {
                let Cache { code, instance, versions } = self.caches.get_mut(&cache_id).expect("has begun");
                // A cache that drops all states, on a host that knows the present log, folds that log from now on.
                if key.is_none() && known.shared_with(host).is_none() {
                    code.log = known.replacements();
                }
                let (service, instance) = (code.service.clone(), instance.clone());
                let record = record(What::Forgotten { service, instance, incarnation, key });
                let verdict = versions.observe(known, &record);
                (record, verdict)
            }
            Report::Applied(fold) => {
                let Cache { code, instance, versions } = self.caches.get_mut(&cache_id).expect("has begun");
                // A host has several connections, so only the cache can tell that it has noticed a restore.
                if code.log != known.replacements() || known.shared_with(host).is_some() {
                    return None;
                }
                let code = code.clone();
                let record = record(fold.to_record(&code.service, instance));
                self.applied += 1;
                let verdict = versions.check_applied(known, &record, Some(&code.types));
                let verdict = verdict.and_then(|()| self.compare(known.log(), code, &record, fold));
                (record, verdict)
            }
        };
        // The steps of earlier reports belong to other records.
        verdict.err().map(|violation| (record.what, Violation { steps: Vec::new(), ..*violation }))
    }

    /// The promises that were checked at least once.
    pub fn judged(&self) -> impl Iterator<Item = Judged> {
        let all = [(no_duplicate_processing::PROMISE, self.applied), (rebuild_equals_live::PROMISE, self.compared)];
        all.into_iter().filter(|(_, checks)| *checks > 0).map(|(Promise { name, sentence, source }, checks)| Judged {
            name,
            sentence,
            source,
            checks,
            sometimes: Vec::new(),
        })
    }

    fn compare(&mut self, log: &Log, code: Code, record: &Record, fold: Applied) -> Verdict {
        // An instance that does not know of a forgetting yet may already have read placeholders on another connection.
        if fold.forgetting < latest_forgetting(log) {
            return Ok(());
        }
        let service = code.service.clone();
        let place = (code, fold.forgetting, fold.key.clone(), fold.version);
        let now = ObservedFold { host: record.node.clone(), at: record.at, fold };
        let first = match self.states.entry(place) {
            Entry::Occupied(first) => &*first.into_mut(),
            Entry::Vacant(place) => {
                place.insert(now);
                return Ok(());
            }
        };
        self.compared += 1;
        if first.fold.digest == now.fold.digest {
            return Ok(());
        }
        let [is, was] = excerpts([&now.fold.state, &first.fold.state]);
        let describe = |state: &str, ObservedFold { host, at, fold }: &ObservedFold| {
            // The texts are truncated, and may end before the difference.
            let digest = if is == was { format!(" with the digest {:016x}", fold.digest) } else { String::new() };
            // Quoted text does not affect the kind of a failure, so different states give the same kind.
            let state = state.trim_matches('"').replace('"', "'");
            format!("\"{state}{digest}\" at {host} ({:?}, {at})", fold.how)
        };
        let message = format!(
            "the state of {} at version {} of {service} is {}, but was {}; a fold may depend only on its state and its \
             event, and nothing else may change a state",
            now.fold.key,
            now.fold.version,
            describe(&is, &now),
            describe(&was, first)
        );
        rebuild_equals_live::PROMISE.broken(record, message, &[])
    }
}

impl Applied {
    fn to_record(&self, service: &ServiceName, instance: &InstanceName) -> What {
        let Self { cache, position, version, after, how, digest, .. } = *self;
        let (service, instance, key) = (service.clone(), instance.clone(), self.key.clone());
        What::Applied { service, instance, incarnation: cache, code: 0, key, position, version, after, digest, how }
    }
}

fn latest_forgetting(log: &Log) -> Position {
    let forgets = |at: &Position| {
        log.at(*at).is_some_and(|it| Change::of(&it.event).is_some_and(|change| change.is_forgetting()))
    };
    log.positions_of(&personal::key()).iter().copied().rfind(forgets).unwrap_or_default()
}

fn how<'de, D: Deserializer<'de>>(from: D) -> Result<How, D::Error> {
    match String::deserialize(from)?.as_str() {
        "live" => Ok(How::Delivered),
        "hydrated" => Ok(How::Hydrated),
        "rebuilt" => Ok(How::Rebuilt),
        other => Err(D::Error::unknown_variant(other, &["live", "hydrated", "rebuilt"])),
    }
}

fn digest<'de, D: Deserializer<'de>>(from: D) -> Result<u64, D::Error> {
    let text = String::deserialize(from)?;
    u64::from_str_radix(&text, 16).map_err(|_| D::Error::custom(format!("the digest {text:?} is not 16 hex digits")))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::{Run, event};

    /// What is broken by reports of these programs, each of which has the caches 1 and 2. The key has the versions 1 to 3, of
    /// which the second is not folded; with `forgets`, a person is forgotten at position 4.
    fn broken(forgets: bool, reports: &[(&str, Value)]) -> Option<&'static str> {
        let mut events = [1, 2, 3].map(|n| event(&format!("e{n}"), "k", n, n)).to_vec();
        let types = [events[0].event_type.clone()];
        events[1].event_type = EventType::of("OnlyHandled");
        if forgets {
            let (mut last, said) = (event("f", "$personal", 4, 1), Change::Forgotten(vec![Key::of("k")]).event(None));
            (last.event_type, last.data) = (said.event_type, said.data);
            events.push(last);
        }
        let (mut run, mut known, mut folds) = (Run::new(), Known::default(), Folds::default());
        run.register("s", &["OnlyHandled"]);
        run.commit_events(events);
        run.records().iter().for_each(|record| known.observe(record));
        let begun = |cache| json!({ "kind": "begun", "cache": cache, "service": "s", "instance": "i", "types": types });
        [("a", begun(1)), ("a", begun(2)), ("b", begun(1))].iter().chain(reports).find_map(|(program, report)| {
            let report = Report::deserialize(report).expect("is a report");
            let seen =
                folds.see(&known, &ServiceName::of(*program), &NodeName::of(*program), Moment::default(), report);
            Some(seen?.1.property)
        })
    }

    fn applied(cache: u64, [after, version]: [u64; 2], forgetting: u64, digest: &str) -> Value {
        json!({ "kind": "applied", "cache": cache, "key": "k", "position": version, "version": version, "after": after,
            "how": "live", "forgetting": forgetting, "digest": digest, "state": "" })
    }

    #[test]
    fn a_cache_takes_each_event_of_its_folded_types_once_until_it_drops_the_state() {
        let fold = |versions| ("a", applied(1, versions, 0, "1"));
        let dropped = ("a", json!({ "kind": "dropped", "cache": 1 }));
        assert_eq!(broken(false, &[fold([0, 1]), fold([1, 3]), dropped, fold([0, 1])]), None);
        assert_eq!(broken(false, &[fold([0, 1]), fold([0, 1])]), Some("no_duplicate_processing"));
        assert_eq!(broken(false, &[fold([2, 3])]), Some("no_duplicate_processing"));
    }

    #[test]
    fn states_are_compared_within_a_program_and_under_the_latest_forgetting() {
        let differing = |forgets, (program, cache), [one, other]: [u64; 2]| {
            broken(forgets, &[("a", applied(1, [0, 1], one, "1")), (program, applied(cache, [0, 1], other, "2"))])
        };
        assert_eq!(differing(false, ("a", 2), [0, 0]), Some("rebuild_equals_live"));
        assert_eq!(differing(false, ("b", 1), [0, 0]), None);
        let after_forgetting = [[0, 0], [0, 4], [4, 4]].map(|known| differing(true, ("a", 2), known));
        assert_eq!(after_forgetting, [None, None, Some("rebuild_equals_live")]);
    }
}
