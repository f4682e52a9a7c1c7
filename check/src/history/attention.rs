//! Groups what needs attention by cause: the stuck ids, and problems of services that have not made an id stuck yet.
//!
//! * Each stuck id has one cause. Parked keys have the same one if their errors differ only in keys and numbers.
//! * Of many stuck ids, only a sample is examined, and of each only its newest events.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use dacapo_backends::{
    Standing,
    overview::{Overview, ServiceOverview},
};
use dacapo_core::{EventType, Key, WallTime, digest::digest_of, store::StoreError};
use dacapo_picture::words::{count, grouped};

use super::{History, Limits, LogReader, Reason, Subject, Wait, WaitingKeys, parked_reasons, progress::is_failing};
use crate::{Error, Problem, Snapshot, State, grouping::wording};

/// At most this many stuck ids are examined. Each costs a few reads.
const EXAMINED_MAX: usize = 200;
/// Once this many events have been read, no further id is examined.
const EVENTS_MAX: usize = 40_000;
/// At most this many parked and failing keys of a service are grouped. The error of each may cost two reads.
const KEYS_MAX: usize = 200;

/// Finds out why ids are stuck.
pub struct Inquiry<'a> {
    log: &'a mut dyn LogReader,
    standing: &'a Standing,
    overview: &'a Overview,
    /// How many events have been read for histories.
    events_read: usize,
    stuck_in_run: Option<&'a Problem>,
}

#[derive(Default)]
#[non_exhaustive]
pub struct Attention {
    /// The causes with the most stuck ids come first.
    pub causes: Vec<Cause>,
    /// The number of stuck ids. One that is stuck in several declarations counts once.
    pub stuck: usize,
    pub examined: usize,
    /// Whether a service has more failing keys than were grouped.
    pub lacks_keys: bool,
    /// The keys of calls of unknown effect whose workflows have ended, by the external service and the ending.
    pub ended_calls: BTreeMap<(String, EventType), BTreeSet<Key>>,
}

#[non_exhaustive]
pub struct Cause {
    /// The reason as it was first found. `None` for ids whose cause is not known.
    pub reason: Option<Reason>,
    /// The id of this cause in URLs.
    pub digest: u64,
    /// The examined ids that this cause holds up, the oldest first.
    pub ids: Vec<String>,
    /// The indexes of the declarations in which those ids are stuck.
    pub declarations: BTreeSet<usize>,
    /// The keys at which work has stopped.
    pub keys: BTreeSet<Key>,
    /// Whether more keys may wait than were read.
    pub lacks_keys: bool,
    pub since: Option<WallTime>,
    /// Where the oldest id has stopped.
    pub example: Option<Wait>,
    /// The keys that those ids wait behind, other than their own.
    blockers: BTreeSet<Key>,
}

#[derive(Default)]
struct Causes(BTreeMap<Option<Reason>, Cause>);

impl<'a> Inquiry<'a> {
    pub fn new(log: &'a mut dyn LogReader, standing: &'a Standing, overview: &'a Overview) -> Self {
        Self { log, standing, overview, events_read: 0, stuck_in_run: None }
    }

    /// Adds the stuck id of a simulated run. There an id is stuck as soon as nothing more can happen, which the log does not show.
    #[must_use]
    pub fn knowing(self, stuck_in_run: Option<&'a Problem>) -> Self {
        Self { stuck_in_run, ..self }
    }

    /// Why an id is stuck. Returns `None` if that is not known, or if this inquiry has already read too many events.
    pub fn cause_of(&mut self, snapshot: &Snapshot<'_>, id: &str) -> Result<Option<Wait>, Error> {
        if self.events_read >= EVENTS_MAX {
            return Ok(None);
        }
        let mut subject = Subject { limits: Limits::BRIEF, ..Subject::new(id, Key::new(id.to_owned()).ok()) };
        subject.describe(self.log, snapshot, &snapshot.dossier(id)?.unwrap_or_default(), &[])?;
        let mut history = History::read(self.log, self.standing, &subject)?;
        self.events_read += history.events_read;
        history.consult(self.overview);
        Ok(history.cause(self.log)?)
    }

    /// Finds all causes. Without a snapshot, the result has only the problems of services.
    pub fn attention(&mut self, snapshot: Option<&Snapshot<'_>>) -> Result<Attention, Error> {
        let (mut attention, mut causes) = (Attention::default(), Causes::default());
        if let Some(snapshot) = snapshot {
            let mut stuck = stuck_ids(snapshot)?;
            if let Some(problem) = self.stuck_in_run.filter(|problem| stuck.iter().all(|(id, _)| *id != problem.id)) {
                let declaration = snapshot.rules.list().iter().position(|declared| declared.name == problem.invariant);
                stuck.insert(0, (problem.id.clone(), Vec::from_iter(declaration)));
            }
            attention.stuck = stuck.len();
            for (id, declarations) in sample(stuck.len()).map(|index| &stuck[index]) {
                if self.events_read >= EVENTS_MAX {
                    break;
                }
                causes.add_id(id, declarations, self.cause_of(snapshot, id)?);
                attention.examined += 1;
            }
        }
        attention.lacks_keys = self.add_failing_keys(&mut causes)?;
        for service in &self.overview.services {
            self.add_stopped_service(service, &mut causes)?;
            // A courier is named `service.outside`.
            let Some((_, outside)) = service.name.as_str().split_once('.') else { continue };
            causes.add_failing_calls(service, outside);
            for call in &service.unknown_calls {
                if let Some(ending) = ending_of(snapshot, &call.key)? {
                    attention.ended_calls.entry((outside.to_owned(), ending)).or_default().insert(call.key.clone());
                } else {
                    causes.add(
                        Some(Reason::UnknownCall { outside: outside.to_owned() }),
                        Some(&call.key),
                        Some(call.time),
                    );
                }
            }
        }
        attention.causes = causes.0.into_values().collect();
        attention.causes.sort_by_key(|cause| Reverse(cause.ids.len()));
        Ok(attention)
    }

    /// Adds a service that is paused or has no instance, with the keys that wait for it.
    fn add_stopped_service(&mut self, overview: &ServiceOverview, causes: &mut Causes) -> Result<(), StoreError> {
        let (service, oldest) = (overview.name.clone(), overview.oldest.as_ref().map(|oldest| oldest.since));
        // A courier may lack an instance as long as it has no work.
        let is_needed = !service.as_str().contains('.') || oldest.is_some();
        let cause = match &overview.paused {
            Some(pause) => causes.add(Some(Reason::Paused { service }), None, Some(pause.since)),
            None if is_needed && overview.instances.as_ref().is_some_and(Vec::is_empty) => {
                causes.add(Some(Reason::NoInstance { service }), None, oldest)
            }
            None => return Ok(()),
        };
        let waiting = WaitingKeys::of(self.log, self.standing, &overview.name)?;
        cause.keys.extend(waiting.keys);
        cause.lacks_keys = waiting.is_partial;
        Ok(())
    }

    /// Adds the parked and failing keys. Returns whether some were left out.
    fn add_failing_keys(&mut self, causes: &mut Causes) -> Result<bool, StoreError> {
        let mut has_more = false;
        for lanes in self.standing.lanes.chunk_by(|one, next| one.service == next.service) {
            let overview = self.overview.services.iter().find(|service| service.name == lanes[0].service);
            let mut failing = lanes.iter().filter(|lane| is_failing(lane));
            for lane in failing.by_ref().take(KEYS_MAX) {
                let parked = overview.and_then(|service| service.parked.iter().find(|parked| parked.key == lane.key));
                let reason = match parked_reasons::for_lane(self.log, lane)? {
                    Some(error) => Reason::Parked { service: lane.service.clone(), error },
                    None => Reason::Failing { service: lane.service.clone() },
                };
                causes.add(Some(reason), Some(&lane.key), parked.and_then(|parked| parked.since));
            }
            has_more |= failing.next().is_some();
        }
        Ok(has_more)
    }
}

/// Returns the last step of the declared workflows whose id is this key, if all of them have ended.
fn ending_of(snapshot: Option<&Snapshot<'_>>, key: &Key) -> Result<Option<EventType>, Error> {
    let Some(snapshot) = snapshot else { return Ok(None) };
    let mut ending = None;
    for (index, record) in snapshot.dossier(key.as_str())?.unwrap_or_default().records {
        if snapshot.standing(index, &record).0 != State::Satisfied {
            return Ok(None);
        }
        ending = ending.or(record.entry.step);
    }
    Ok(ending)
}

/// Picks one index from each of several equal ranges of `0..total`. The offset varies, since causes may alternate regularly.
fn sample(total: usize) -> impl Iterator<Item = usize> {
    let ranges = total.min(EXAMINED_MAX);
    (0..ranges).map(move |number| {
        let (first, end) = (number * total / ranges, (number + 1) * total / ranges);
        // The oldest id is always examined.
        let offset = if number == 0 { 0 } else { digest_of(0, &number) % (end - first) as u64 };
        first + offset as usize
    })
}

/// Each stuck id with the indexes of its declarations, ordered by its first declaration and then oldest first.
fn stuck_ids(snapshot: &Snapshot<'_>) -> Result<Vec<(String, Vec<usize>)>, Error> {
    let (mut all, mut index_by_id) = (Vec::<(String, Vec<usize>)>::new(), BTreeMap::new());
    for declaration in 0..snapshot.rules.list().len() {
        for listed in snapshot.list_ids(declaration, State::Stuck)? {
            let index = *index_by_id.entry(listed.id.clone()).or_insert(all.len());
            if index == all.len() {
                all.push((listed.id, Vec::new()));
            }
            all[index].1.push(declaration);
        }
    }
    Ok(all)
}

impl Causes {
    fn add_id(&mut self, id: &str, declarations: &[usize], wait: Option<Wait>) {
        let event = wait.as_ref().map(|wait| &wait.event);
        let cause =
            self.add(wait.as_ref().map(|wait| wait.reason.clone()), event.map(|it| &it.key), event.map(|it| it.time));
        cause.ids.push(id.to_owned());
        cause.declarations.extend(declarations);
        cause.blockers.extend(event.map(|event| event.key.clone()).filter(|key| key.as_str() != id));
        cause.example = cause.example.take().or(wait);
    }

    fn add_failing_calls(&mut self, overview: &ServiceOverview, outside: &str) {
        for call in &overview.calls {
            if let Some(ending) = call.last_status.clone() {
                self.add(
                    Some(Reason::FailingCall { outside: outside.to_owned(), ending }),
                    Some(&call.key),
                    call.since,
                );
            }
        }
    }

    fn add(&mut self, reason: Option<Reason>, key: Option<&Key>, since: Option<WallTime>) -> &mut Cause {
        let mut group_key = reason.clone();
        if let (Some(Reason::Parked { error, .. }), Some(key)) = (&mut group_key, key) {
            *error = wording(error, key.as_str());
        }
        let cause = self.0.entry(group_key).or_insert_with_key(|group_key| {
            let (ids, declarations, keys, blockers) = Default::default();
            Cause {
                reason,
                digest: digest_of(0, group_key),
                ids,
                declarations,
                keys,
                lacks_keys: false,
                since,
                example: None,
                blockers,
            }
        });
        cause.keys.extend(key.cloned());
        cause.since = cause.since.into_iter().chain(since).min();
        cause
    }
}

impl Attention {
    /// How many ids a cause holds up, such as `4 ids`. For a sample, this is an estimate.
    pub fn share_of(&self, cause: &Cause) -> String {
        let ids = count((cause.ids.len() * self.stuck / self.examined.max(1)) as u64, "id", "ids");
        if self.examined < self.stuck { format!("about {ids}") } else { ids }
    }

    /// A note for the reader, if only a sample was examined.
    pub fn note(&self) -> Option<String> {
        let [examined, stuck] = [self.examined, self.stuck].map(|number| grouped(number as u64));
        (self.examined < self.stuck)
            .then(|| format!("These are the causes of a sample: {examined} of the {stuck} stuck ids."))
    }
}

impl Cause {
    pub const UNKNOWN: &str = "no cause was found";

    /// Describes the cause as [`Wait::words`] does, but gives only the number of keys if its ids wait behind several.
    pub fn words(&self) -> String {
        let keys = match self.blockers.len() {
            0 | 1 => self.blockers.first().map(Key::to_string),
            several => Some(format!("{several} keys")),
        };
        self.reason.as_ref().map_or_else(|| Self::UNKNOWN.to_owned(), |reason| reason.describe_behind(keys.as_deref()))
    }
}
