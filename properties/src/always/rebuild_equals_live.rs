//! Promise 9: a state depends only on its events, not on how they arrived.
//!
//! Forgetting a person changes events. So two instances are compared only if the last forgetting that they obeyed is the same.
//!
//! A rebuild must deliver the same events as the live stream, so its pages are compared with the log, too.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    fmt,
};

use dacapo_core::{
    InstanceName, Key, Position, ServiceName, Timestamp, Version,
    digest::StableHasher,
    trace::{Check, How, Record, What},
    underway,
    unordered::Unordered,
};
use std::hash::Hash as _;

use crate::{
    kinds::Kinds,
    known::Known,
    log::Log,
    observer::Observer,
    property::{Moment, Promise, Verdict},
    releases::is_old_release,
    sometimes,
    streams::Streams,
};

/// What is promised.
pub const PROMISE: Promise = Promise {
    name: "rebuild_equals_live",
    sentence: "states of one service, code, key and version are the same, whether reached live, rebuilt, hydrated \
               or after a restart; so are views at one position, and a rebuild delivers each event exactly once",
    source: "ARCHITECTURE.md, promise 9",
};

/// A message shows at most this many characters of a state.
const VALUE_CHARS_MAX: usize = 150;

/// A service, whether this is its previous release, and the position of the last forgetting that it has obeyed.
type Release = (ServiceName, bool, Position);

/// A digest, and where it was seen.
#[derive(Debug, Clone)]
struct Sample {
    digest: u64,
    instance: InstanceName,
    incarnation: u64,
    /// How the state was reached. `None` for a view.
    how: Option<How>,
    when: Moment,
}

/// Judges [`PROMISE`]. Later digests are compared with the first one that was seen.
#[derive(Debug, Clone, Default)]
pub(crate) struct RebuildEqualsLive {
    /// The first sample of each state: by release and version of the service's code, then by key and version.
    states: BTreeMap<(Release, u32), Unordered<Key, BTreeMap<Version, Sample>>>,
    /// The first sample of each view, by release and position.
    views: BTreeMap<Release, BTreeMap<Position, Sample>>,
    /// The position of the last forgetting that each instance and incarnation has obeyed.
    obeyed: BTreeMap<(InstanceName, u64), Position>,
    streams: Streams,
    rebuilds: u64,
    checks: u64,
}

impl Observer for RebuildEqualsLive {
    fn promise(&self) -> &'static Promise {
        &PROMISE
    }

    fn looks_at(&self) -> Kinds {
        Streams::KINDS
            .and(Kinds::APPLIED)
            .and(Kinds::VIEWED)
            .and(Kinds::FORGOTTEN)
            .and(Kinds::REBUILD_AT_INSTANCE)
            .and(Kinds::CHECKED)
            .and(Kinds::LOG_REPLACED)
    }

    fn observe(&mut self, known: &Known, record: &Record) -> Verdict {
        if let Some((flaw, moments)) = self.streams.observe(known, record) {
            return PROMISE.broken(record, format!("{}: a rebuild {flaw}", record.node), &moments);
        }
        let when = Moment::from(record);
        // Whether the node still knows a previous log, and the position lies beyond what that shares with the present one.
        let is_gone = |position: &Position| known.shared_with(&record.node).is_some_and(|shared| *position > shared);
        match &record.what {
            // A node that still follows a replaced log has states that no other node will ever have.
            What::Applied { position, .. } | What::Viewed { position, .. } if is_gone(position) => Ok(()),
            What::LogReplaced { .. } => {
                self.truncate_to(known.log());
                Ok(())
            }
            What::Applied { service, instance, incarnation, code, key, version, digest, how, .. } => {
                let how = Some(*how);
                let now = Sample { digest: *digest, instance: instance.clone(), incarnation: *incarnation, how, when };
                let states = self.states.entry((self.release(service, &now), *code)).or_default();
                match states.entry(key.clone()).or_default().entry(*version) {
                    Entry::Occupied(first) => {
                        self.checks += 1;
                        same(record, || format!("the state of {key} at version {version}"), service, first.get(), &now)
                    }
                    Entry::Vacant(slot) => {
                        slot.insert(now);
                        Ok(())
                    }
                }
            }
            What::Viewed { service, instance, incarnation, position, digest } => {
                let now =
                    Sample { digest: *digest, instance: instance.clone(), incarnation: *incarnation, how: None, when };
                match self.views.entry(self.release(service, &now)).or_default().entry(*position) {
                    Entry::Occupied(first) => {
                        self.checks += 1;
                        same(record, || format!("the view at position {position}"), service, first.get(), &now)
                    }
                    Entry::Vacant(slot) => {
                        slot.insert(now);
                        Ok(())
                    }
                }
            }
            What::HandlerChecked { check: Check::RebuildHandler, flaw, .. } => {
                self.checks += 1;
                match flaw {
                    Some(flaw) => PROMISE.broken(record, flaw.clone(), &[]),
                    None => Ok(()),
                }
            }
            What::ForgettingObeyed { instance, incarnation, position, .. } => {
                self.obeyed.insert((instance.clone(), *incarnation), *position);
                Ok(())
            }
            What::RebuildEnded { .. } => {
                self.rebuilds += 1;
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn memory(&self, _known: &Known, _now: Timestamp, to: &mut StableHasher) {
        for (code, states) in &self.states {
            for (key, versions) in states.sorted() {
                (code, key).hash(to);
                for (version, sample) in versions {
                    (version, sample.digest).hash(to);
                }
            }
        }
        for (service, views) in &self.views {
            service.hash(to);
            for (position, sample) in views {
                (position, sample.digest).hash(to);
            }
        }
        self.streams.hash_state(to);
    }

    fn checks(&self) -> u64 {
        self.checks + self.streams.pages()
    }

    fn sometimes(&self) -> Vec<(&'static str, u64)> {
        vec![(sometimes::REBUILD_ENDED, self.rebuilds), (sometimes::DIGEST_COMPARED, self.checks)]
    }
}

impl RebuildEqualsLive {
    fn release(&self, service: &ServiceName, sample: &Sample) -> Release {
        let obeyed = self.obeyed.get(&(sample.instance.clone(), sample.incarnation));
        (service.clone(), is_old_release(sample.incarnation), obeyed.copied().unwrap_or_default())
    }

    /// Drops the samples beyond the end of a replaced log, since those versions and positions will belong to other events.
    fn truncate_to(&mut self, log: &Log) {
        for states in self.states.values_mut() {
            states.change_each(|key, versions| drop(versions.split_off(&log.head(key).next())));
        }
        for views in self.views.values_mut() {
            views.split_off(&log.end().next());
        }
    }
}

impl fmt::Display for Sample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "at {} (incarnation {}", self.instance, self.incarnation)?;
        if let Some(how) = self.how {
            write!(f, ", {how:?}")?;
        }
        write!(f, "; {})", self.when)
    }
}

/// Checks that two samples have the same digest.
fn same(
    record: &Record,
    what: impl FnOnce() -> String,
    service: &ServiceName,
    first: &Sample,
    now: &Sample,
) -> Verdict {
    if now.digest == first.digest {
        return Ok(());
    }
    // The message shows the states themselves if they were kept.
    let message = match (underway::value_of(now.digest), underway::value_of(first.digest)) {
        (Some(is), Some(was)) if is != was => {
            let [is, was] = excerpts([&is, &was]);
            format!("{} of {service} is {is} {now}, but was {was} {first}", what())
        }
        _ => format!(
            "{} of {service} has the digest {:016x} {now}, but had {:016x} {first}",
            what(),
            now.digest,
            first.digest
        ),
    };
    PROMISE.broken(record, message, &[first.when])
}

/// Returns two values for a message. Long ones are cut to a quoted excerpt around their first difference.
pub(crate) fn excerpts(values: [&str; 2]) -> [String; 2] {
    let equal = values[0].chars().zip(values[1].chars()).take_while(|(one, other)| one == other).count();
    // A third of the excerpt precedes the difference.
    let from = equal.saturating_sub(VALUE_CHARS_MAX / 3);
    values.map(|value| {
        if value.chars().count() <= VALUE_CHARS_MAX {
            return value.to_owned();
        }
        let part: String =
            value.chars().skip(from).take(VALUE_CHARS_MAX).map(|c| if c == '"' { '\'' } else { c }).collect();
        format!("\"…{part}…\"")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Run, applied_with, event, viewed};

    #[test]
    fn equal_digests_hold() {
        let mut run = Run::new();
        run.push("accounts-1", applied_with("accounts-1", "acc-1", 1, 77));
        run.push("accounts-2", applied_with("accounts-2", "acc-1", 1, 77));
        run.push("accounts-2", applied_with("accounts-2", "acc-1", 2, 78));
        run.push("accounts-1", viewed("accounts-1", 2, 5));
        run.push("accounts-2", viewed("accounts-2", 2, 5));
        assert_eq!(run.holds(RebuildEqualsLive::default()), [("rebuild ended", 0), ("digest compared", 2)]);
    }

    #[test]
    fn a_state_that_differs_is_seen() {
        let mut run = Run::new();
        run.push("accounts-1", applied_with("accounts-1", "acc-1", 1, 77));
        run.push("accounts-2", applied_with("accounts-2", "acc-1", 1, 78));
        run.fails(
            RebuildEqualsLive::default(),
            "the state of acc-1 at version 1 of accounts has the digest 000000000000004e at accounts-2",
        );
    }

    #[test]
    fn states_that_differ_are_shown_as_values_where_these_were_kept() {
        underway::keeping_values(|| {
            let mut run = Run::new();
            for (instance, digest, seats) in [("accounts-1", 77, [1, 2]), ("accounts-2", 78, [2, 1])] {
                run.push(instance, applied_with(instance, "acc-1", 1, underway::digest_with_value(digest, &seats)));
            }
            run.fails(RebuildEqualsLive::default(), "of accounts is [2,1] at accounts-2");
        });
        let long = |last: u32| format!("{:?}", [vec![7; 200], vec![last]].concat());
        let [one, other] = excerpts([&long(1), &long(2)]);
        assert!(one.ends_with("7, 1]…\"") && other.ends_with("7, 2]…\"") && one.len() < 100, "{one} {other}");
    }

    #[test]
    fn a_view_that_differs_is_seen() {
        let mut run = Run::new();
        run.push("accounts-1", viewed("accounts-1", 2, 5));
        run.push("accounts-2", viewed("accounts-2", 2, 6));
        run.fails(RebuildEqualsLive::default(), "the view at position 2 of accounts has the digest 0000000000000006");
    }

    /// Three events, and an instance that plays them again from the first on.
    fn playing() -> Run {
        let mut run = Run::new();
        run.commit_events([event("a", "acc-1", 1, 1), event("b", "acc-1", 2, 2), event("c", "acc-2", 3, 1)]);
        run.rebuild(7, 1, 0);
        run
    }

    #[test]
    fn a_rebuild_that_meets_the_present_without_gap_holds() {
        let mut run = playing();
        run.page(7, 1, [1, 2], 2);
        run.page(7, 1, [3], 3);
        run.rebuilt(7, 1, 3);
        run.commit_events([event("d", "acc-2", 4, 2)]);
        run.page(7, 1, [4], 4);
        run.holds(RebuildEqualsLive::default());
    }

    #[test]
    fn a_rebuild_that_leaves_one_out_is_seen() {
        let mut run = playing();
        run.page(7, 1, [1, 2], 3);
        run.fails(RebuildEqualsLive::default(), "bus: a rebuild left out position 3 in its page from position 0");
    }

    #[test]
    fn a_rebuild_that_overlaps_is_seen() {
        let mut run = playing();
        run.page(7, 1, [1, 2, 3], 3);
        run.commit_events([event("d", "acc-2", 4, 2)]);
        run.page(7, 1, [3, 4], 4);
        run.fails(RebuildEqualsLive::default(), "brought position 3 twice or out of turn in its page from position 3");
    }

    #[test]
    fn a_rebuilt_that_names_another_end_is_seen() {
        let mut run = playing();
        run.page(7, 1, [1, 2], 2);
        run.rebuilt(7, 1, 3);
        run.fails(RebuildEqualsLive::default(), "played up to position 3, but it has come to 2");
    }
}
