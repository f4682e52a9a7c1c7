//! Chooses the *places* at which a request is held (paused) while its rival runs. A place is the index of an access.
//!
//! A hold matters only between two accesses that conflict with the rival; elsewhere it equals a baseline order. Two reads in a row
//! need no hold between them, unless the second may take a lock that comes too late for the first.
//! The likeliest places are before the first write of something that was read, before the first write
//! of all, and before the commits of those. The work before the response and the work after it each have such places.
//! Writes of what the rival uses come first, since every transaction of SQLite conflicts by its reads.

use dacapo_core::NodeName;
use dacapo_harness::plans::plan::Hold;

use super::{conflicts::Usage, races::LATER_HOLDS_MAX};
use crate::script::{Access, AccessKind, AccessSet, Resource, databases::Clarity};

/// In a long request, the first writes to this many things that it has read are likely places.
const LIKELY_CHECKS_MAX: usize = 3;

/// The earliest point of the held request at which a rival can be served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Earliest {
    Start,
    /// It is refused until the held request has changed something.
    FirstEffect,
    /// It uses a value of the response.
    Response,
}

/// The holds of a request for one rival.
#[derive(Debug, Default)]
pub(super) struct Holds {
    pub(super) likely: Vec<Hold>,
    pub(super) later: Vec<Hold>,
}

/// The accesses of a request before its response, or those of its background work.
pub(super) struct Phase {
    pub(super) accesses: Vec<Access>,
    is_background: bool,
}

/// Where a request with this access set is held for a rival with this usage.
pub(super) fn against(access_set: &AccessSet, rival: &Usage, earliest: Earliest) -> Holds {
    let mut holds = Holds::default();
    for phase in Phase::both(access_set) {
        let mut places = phase.places(rival);
        let first_effect = phase.accesses.iter().position(Access::has_lasting_effect);
        match earliest {
            Earliest::Response if !phase.is_background => continue,
            Earliest::FirstEffect if !phase.is_background => {
                places.retain(|place| first_effect.is_some_and(|effect| effect < *place));
            }
            // The rival can be served at every place of this phase.
            _ => {}
        }
        for place in phase.likeliest(&places, rival) {
            holds.add(phase.hold(&phase.accesses[place]), true);
        }
        // Not all places of a long request get a hold, and its first write may be that of a rate limiter.
        if places.len() > LATER_HOLDS_MAX {
            for (nth, &place) in places.iter().filter(|place| phase.acts_on_a_read(**place)).enumerate() {
                holds.add(phase.hold(&phase.accesses[place]), nth < LIKELY_CHECKS_MAX);
            }
        }
        // The later a place is, the more the request has read by then.
        for place in places.into_iter().rev() {
            holds.add(phase.hold(&phase.accesses[place]), false);
        }
    }
    holds
}

/// Whether one statement may read and then write what the rival writes, as a procedure does. No hold can come in between.
pub(super) fn has_inner_race(access_set: &AccessSet, rival: &Usage) -> bool {
    let mut statements = access_set.accesses.iter().filter(|access| access.unseen.is_sql && !is_guessed_write(access));
    statements.any(|access| {
        let Usage { reads, writes } = Usage::of_access(access);
        reads.intersection(&writes).any(|table| rival.writes.contains(table))
    })
}

/// The holds without a rival. Once a request has called a queue or a provider, its job or webhook may overtake its next write.
/// That is unlikely to matter for a job that uses nothing of the rest of the request, such as one that only sends a mail.
pub(super) fn alone(access_set: &AccessSet) -> Holds {
    let [foreground, background] = Phase::both(access_set);
    let has_job = !background.accesses.is_empty();
    let job = usage_of(&background.accesses);
    let mut holds = Holds::default();
    for phase in [foreground, background] {
        for (place, access) in phase.accesses.iter().enumerate() {
            let may_start_job = has_job && !phase.is_background;
            if access.has_lasting_effect() && (may_start_job || access.is_call_to_provider()) {
                let rest = &phase.accesses[place + 1..];
                let is_likely = access.is_call_to_provider() || job.conflicts_with(&usage_of(rest));
                let next_write = rest.iter().find(|next| host(next) == host(access) && !next.writes.is_empty());
                holds.add(next_write.and_then(|next| phase.hold(next)), is_likely);
            }
        }
    }
    holds
}

impl Holds {
    fn add(&mut self, hold: Option<Hold>, is_likely: bool) {
        let new = hold.filter(|hold| !self.likely.contains(hold) && !self.later.contains(hold));
        if is_likely { &mut self.likely } else { &mut self.later }.extend(new);
    }
}

impl Phase {
    /// The foreground and the background phase. Accesses of the same step are merged, since no hold can come between them.
    pub(super) fn both(access_set: &AccessSet) -> [Self; 2] {
        let mut merged: Vec<Access> = Vec::new();
        for access in access_set.accesses.iter().filter(|access| access.kind != AccessKind::Control) {
            // An access without a step is one that no hold can stop.
            let Some(last) = merged.last_mut().filter(|last| last.step == access.step) else {
                merged.push(access.clone());
                continue;
            };
            // The merged access takes the kind of its first lasting write, or else of its last write.
            if !access.writes.is_empty() && !last.has_lasting_effect() {
                last.kind = access.kind;
            }
            last.reads.extend(access.reads.iter().cloned());
            last.writes.extend(access.writes.iter().cloned());
            last.unseen.add(&access.unseen);
        }
        let (background, foreground) = merged.into_iter().partition(|access| access.late_us.is_some());
        [Self { accesses: foreground, is_background: false }, Self { accesses: background, is_background: true }]
    }

    /// The hold before one of its accesses, if that can be held.
    pub(super) fn hold(&self, access: &Access) -> Option<Hold> {
        let mut hold = Hold::of(access.step.clone()?);
        if self.is_background {
            hold.is_in_background = true;
            hold.start_of_work = self.accesses.iter().find_map(|first| first.step.clone());
        }
        Some(hold)
    }

    /// Whether the access at this position is the first write of something that was read before.
    fn acts_on_a_read(&self, place: usize) -> bool {
        let earlier = &self.accesses[..place];
        self.accesses[place].writes.iter().any(|written| {
            earlier.iter().any(|it| it.reads.contains(written)) && !earlier.iter().any(|it| it.writes.contains(written))
        })
    }

    /// Whether the access at this position opens a file or selects from a table once more, right before it is written.
    fn may_lock_late(&self, place: usize) -> bool {
        let access = &self.accesses[place];
        let mut resources = access.reads.iter().filter(|resource| is_file(resource) || access.statement.is_some());
        resources.any(|resource| {
            let mut later = self.accesses[place + 1..].iter().filter(|it| it.step.is_some());
            let next_use = later.find(|it| it.resources().any(|other| other == resource));
            let was_read_before = self.accesses[..place].iter().any(|earlier| earlier.reads.contains(resource));
            was_read_before && next_use.is_some_and(|next| next.writes.contains(resource))
        })
    }

    /// The positions of the accesses before which a hold can matter.
    fn places(&self, rival: &Usage) -> Vec<usize> {
        let (mut places, mut last_conflict) = (Vec::new(), None::<&Access>);
        for (place, access) in self.accesses.iter().enumerate() {
            let conflicts = Usage::of_access(access).conflicts_with(rival);
            let writes = !access.writes.is_empty();
            let matters = match last_conflict {
                Some(_) if access.is_call_to_provider() => true,
                Some(previous) => conflicts && (writes || previous.has_lasting_effect() || self.may_lock_late(place)),
                // A job may write what its request has read, and a file may get what was read from memory.
                None => conflicts && writes && (self.is_background || access.writes.iter().any(is_file)),
            };
            if matters && access.step.is_some() {
                places.push(place);
            }
            if conflicts {
                last_conflict = Some(access);
            }
        }
        places
    }

    /// Of `places`: the first write of something that was read, the first write of all, and the commits of those two.
    fn likeliest(&self, places: &[usize], rival: &Usage) -> Vec<usize> {
        let mut writing: Vec<usize> =
            places.iter().copied().filter(|place| !self.accesses[*place].writes.is_empty()).collect();
        // Guessed writes go last: of encrypted messages, only the commit is certain to follow the reads.
        writing.sort_by_key(|place| is_guessed_write(&self.accesses[*place]));
        // Writes of what the rival does not use go even after those.
        writing.sort_by_key(|place| writes_elsewhere(&self.accesses[*place], rival));
        let writes = || writing.iter().copied();
        let after_read = writes().find(|place| self.writes_what_was_read(*place));
        let mut likeliest: Vec<usize> = after_read.into_iter().chain(writes().next()).collect();
        for write in likeliest.clone() {
            if self.accesses[write].kind == AccessKind::PendingWrite {
                likeliest.extend(writes().find(|it| *it > write && self.accesses[*it].kind == AccessKind::Commit));
            }
        }
        likeliest
    }

    fn writes_what_was_read(&self, place: usize) -> bool {
        let mut reads = self.accesses[..place].iter().filter(|access| access.kind == AccessKind::Read);
        reads.any(|read| !read.reads.is_disjoint(&self.accesses[place].writes))
    }
}

fn usage_of(accesses: &[Access]) -> Usage {
    let mut usage = Usage::default();
    for access in accesses {
        usage.add(Usage::of_access(access));
    }
    usage
}

/// Whether it writes only state that the rival does not use.
fn writes_elsewhere(access: &Access, rival: &Usage) -> bool {
    let written = Usage::of_access(access).writes;
    !written.is_empty() && written.is_disjoint(&rival.reads) && written.is_disjoint(&rival.writes)
}

/// Whether it is a message that cannot be read, and is only assumed to write.
fn is_guessed_write(access: &Access) -> bool {
    access.unseen.clarity == Clarity::Unreadable && access.kind == AccessKind::PendingWrite
}

fn host(access: &Access) -> Option<&NodeName> {
    access.step.as_ref().map(|step| &step.host)
}

const fn is_file(resource: &Resource) -> bool {
    matches!(resource, Resource::File(_))
}
