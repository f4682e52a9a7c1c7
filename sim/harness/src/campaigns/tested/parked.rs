//! Collects the keys that were parked in runs of programs. The simulator retries them, but in production only a person would.
//! Keys that the bus retries by itself are left out.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{Event, Key, Position, ServiceName, readable::readable};
use dacapo_picture::words::{clipped, grouped};
use serde::{Deserialize, Serialize};

/// At most this many keys of a service are named. Further ones are only counted.
const NAMED_MAX: usize = 10;
const REASON_CHARS_MAX: usize = 200;

/// The parked keys of one run or many. A key counts once in a run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ParkedKeys(BTreeMap<ServiceName, OfService>);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct OfService {
    count: u64,
    /// The parked keys of the lowest seeds, whatever the order in which runs are added.
    named: BTreeSet<Parking>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Parking {
    seed: Option<u64>,
    key: Key,
    event: String,
    reason: String,
}

impl ParkedKeys {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn add(&mut self, other: &Self) {
        for (service, more) in &other.0 {
            self.record(service, more.count, more.named.iter().cloned());
        }
    }

    pub(super) fn set_seed(&mut self, seed: u64) {
        for OfService { named, .. } in self.0.values_mut() {
            *named = std::mem::take(named).into_iter().map(|it| Parking { seed: Some(seed), ..it }).collect();
        }
    }

    pub(super) fn sentences(&self, noun: &str) -> Vec<String> {
        let mut sentences = Vec::new();
        for (service, OfService { count, named }) in &self.0 {
            sentences.extend(named.iter().map(|Parking { seed, key, event, reason }| {
                let seed = seed.map_or_default(|seed| format!("{noun} {seed}: "));
                readable(&format!("{seed}the key {key} of {service} was parked at {event}: {reason}")).into_owned()
            }));
            let more = count.saturating_sub(named.len() as u64);
            sentences.extend((more > 0).then(|| format!("and {} more of {service}", grouped(more))));
        }
        sentences
    }

    fn record(&mut self, service: &ServiceName, count: u64, named: impl IntoIterator<Item = Parking>) {
        let sum = self.0.entry(service.clone()).or_default();
        sum.count += count;
        sum.named.extend(named);
        while sum.named.len() > NAMED_MAX {
            sum.named.pop_last();
        }
    }
}

/// Finds the parked keys in the log of one run.
#[derive(Debug, Default)]
pub(super) struct Finder {
    log: BTreeMap<Position, Arc<Event>>,
    lanes: BTreeSet<(ServiceName, Key)>,
    pub(super) found: ParkedKeys,
}

impl Finder {
    pub(super) fn observe(&mut self, event: &Arc<Event>) {
        #[derive(Deserialize)]
        struct Said {
            service: ServiceName,
            key: Key,
            position: Option<Position>,
            reason: String,
            #[serde(default)]
            probed: bool,
        }
        self.log.insert(event.position, Arc::clone(event));
        // The bus retries a `probed` key by itself.
        if event.event_type.as_str() == "$Parked"
            && let Ok(Said { service, key, position, reason, probed: false }) = event.data.to()
            && self.lanes.insert((service.clone(), key.clone()))
        {
            let failed = position.and_then(|position| self.log.get(&position));
            let event = failed.map_or_else(
                || "its next event".to_owned(),
                |it| format!("{} (version {})", it.event_type, it.version),
            );
            let reason = clipped(&reason.replace(char::is_control, " "), REASON_CHARS_MAX);
            self.found.record(&service, 1, [Parking { seed: None, key, event, reason }]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_keys_of_the_lowest_seeds_are_named_and_the_others_counted() {
        let mut sum = ParkedKeys::default();
        for seed in (1..=25).rev() {
            let mut run = ParkedKeys::default();
            let parking = Parking { seed: None, key: Key::of("k"), event: "Paid".into(), reason: "no".into() };
            run.record(&ServiceName::of("mails"), 1, [parking]);
            run.set_seed(seed);
            sum.add(&run);
        }
        let last = ["seed 10: the key k of mails was parked at Paid: no", "and 15 more of mails"];
        assert_eq!(sum.sentences("seed")[9..], last);
    }
}
