//! What needs attention, grouped by cause: the stuck ids, and the troubles of services that hold up no such id yet.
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
use dacapo_core::{Key, WallTime, digest::digest_of, store::StoreError};
use dacapo_picture::words::{count, grouped};

use super::{History, Limits, LogReader, Reason, Subject, Wait, parked_reasons, progress::is_failing};
use crate::{Error, Problem, Snapshot, State, grouping::wording};

/// Stuck ids that are examined. Each costs a few reads.
const EXAMINED_MAX: usize = 200;
/// After so many of their events, no further id is.
const EVENTS_MAX: usize = 40_000;
/// Parked and failing keys that are grouped. The error of each may cost two reads.
const KEYS_MAX: usize = 200;

/// Finds out why ids are stuck.
pub struct Inquiry<'a> {
    log: &'a mut dyn LogReader,
    standing: &'a Standing,
    overview: &'a Overview,
    /// The events of the histories that it has read.
    events: usize,
    stuck_in_run: Option<&'a Problem>,
}

#[derive(Default)]
#[non_exhaustive]
pub struct Attention {
    /// Those with the most stuck ids come first.
    pub causes: Vec<Cause>,
    /// The stuck ids. One that is stuck in several declarations counts once.
    pub stuck: usize,
    pub examined: usize,
    /// A service has more failing keys than were grouped.
    pub lacks_keys: bool,
}

#[non_exhaustive]
pub struct Cause {
    /// As it was first found. None for ids whose cause is not known.
    pub reason: Option<Reason>,
    /// Its name in addresses.
    pub digest: u64,
    /// The examined ids that it holds up, the oldest first.
    pub ids: Vec<String>,
    /// The places of the declarations in which they are stuck.
    pub declarations: BTreeSet<usize>,
    /// The keys at which work has stopped.
    pub keys: BTreeSet<Key>,
    pub since: Option<WallTime>,
    /// Where the oldest id has stopped.
    pub example: Option<Wait>,
    /// The keys of others, behind which ids wait.
    blockers: BTreeSet<Key>,
}

#[derive(Default)]
struct Causes(BTreeMap<Option<Reason>, Cause>);

impl<'a> Inquiry<'a> {
    pub fn new(log: &'a mut dyn LogReader, standing: &'a Standing, overview: &'a Overview) -> Self {
        Self { log, standing, overview, events: 0, stuck_in_run: None }
    }

    /// Adds the stuck id of a simulated run. It is stuck as soon as nothing can come, which its log does not show.
    #[must_use]
    pub fn knowing(self, stuck_in_run: Option<&'a Problem>) -> Self {
        Self { stuck_in_run, ..self }
    }

    /// None if it is not known, or if this inquiry has read too much.
    pub fn cause_of(&mut self, snapshot: &Snapshot<'_>, id: &str) -> Result<Option<Wait>, Error> {
        if self.events >= EVENTS_MAX {
            return Ok(None);
        }
        let mut subject = Subject { limits: Limits::BRIEF, ..Subject::new(id, Key::new(id.to_owned()).ok()) };
        subject.describe(self.log, snapshot, &snapshot.dossier(id)?.unwrap_or_default(), &[])?;
        let mut history = History::read(self.log, self.standing, &subject)?;
        self.events += history.events_read;
        history.consult(self.overview);
        Ok(history.cause(self.log)?)
    }

    /// Without a snapshot, it has only the troubles of services.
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
                if self.events >= EVENTS_MAX {
                    break;
                }
                causes.add_id(id, declarations, self.cause_of(snapshot, id)?);
                attention.examined += 1;
            }
        }
        attention.lacks_keys = self.add_failing_keys(&mut causes)?;
        for service in &self.overview.services {
            causes.add_troubles(service);
        }
        attention.causes = causes.0.into_values().collect();
        attention.causes.sort_by_key(|cause| Reverse(cause.ids.len()));
        Ok(attention)
    }

    /// Returns whether it has left some out.
    fn add_failing_keys(&mut self, causes: &mut Causes) -> Result<bool, StoreError> {
        let mut has_more = false;
        for lanes in self.standing.lanes.chunk_by(|one, next| one.service == next.service) {
            let overview = self.overview.services.iter().find(|service| service.name == lanes[0].service);
            let mut failing = lanes.iter().filter(|lane| is_failing(lane));
            for lane in failing.by_ref().take(KEYS_MAX) {
                let parked = overview.and_then(|service| service.parked.iter().find(|parked| parked.key == lane.key));
                let reason = match parked_reasons::of_lane(self.log, lane)? {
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

/// Picks one index of each of some equal stretches. Its place in the stretch varies, since causes may come in turns.
fn sample(all: usize) -> impl Iterator<Item = usize> {
    let stretches = all.min(EXAMINED_MAX);
    (0..stretches).map(move |number| {
        let (first, end) = (number * all / stretches, (number + 1) * all / stretches);
        // The oldest id is always examined.
        let offset = if number == 0 { 0 } else { digest_of(0, &number) % (end - first) as u64 };
        first + offset as usize
    })
}

/// Each with the places of its declarations. Those of the first declaration come first, the oldest first.
fn stuck_ids(snapshot: &Snapshot<'_>) -> Result<Vec<(String, Vec<usize>)>, Error> {
    let (mut all, mut places) = (Vec::<(String, Vec<usize>)>::new(), BTreeMap::new());
    for declaration in 0..snapshot.rules.list().len() {
        for listed in snapshot.list(declaration, State::Stuck)? {
            let place = *places.entry(listed.id.clone()).or_insert(all.len());
            if place == all.len() {
                all.push((listed.id, Vec::new()));
            }
            all[place].1.push(declaration);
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

    fn add_troubles(&mut self, overview: &ServiceOverview) {
        let (service, oldest) = (overview.name.clone(), overview.oldest.as_ref().map(|oldest| oldest.since));
        let outside = overview.name.as_str().split_once('.').map(|(_, outside)| outside);
        if let Some(pause) = &overview.paused {
            self.add(Some(Reason::Paused { service }), None, Some(pause.since));
        } else if overview.instances.as_ref().is_some_and(Vec::is_empty) && (outside.is_none() || oldest.is_some()) {
            self.add(Some(Reason::NoInstance { service }), None, oldest);
        }
        let Some(outside) = outside else { return };
        for call in &overview.calls {
            if let Some(ending) = call.last_status.clone() {
                self.add(
                    Some(Reason::FailingCall { outside: outside.to_owned(), ending }),
                    Some(&call.key),
                    call.since,
                );
            }
        }
        for call in &overview.unknown_calls {
            self.add(Some(Reason::UnknownCall { outside: outside.to_owned() }), Some(&call.key), Some(call.time));
        }
    }

    fn add(&mut self, reason: Option<Reason>, key: Option<&Key>, since: Option<WallTime>) -> &mut Cause {
        let mut common = reason.clone();
        if let (Some(Reason::Parked { error, .. }), Some(key)) = (&mut common, key) {
            *error = wording(error, key.as_str());
        }
        let cause = self.0.entry(common).or_insert_with_key(|common| {
            let (ids, declarations, keys, blockers) = Default::default();
            Cause { reason, digest: digest_of(0, common), ids, declarations, keys, since, example: None, blockers }
        });
        cause.keys.extend(key.cloned());
        cause.since = cause.since.into_iter().chain(since).min();
        cause
    }
}

impl Attention {
    /// How many ids a cause holds up, such as `4 ids`. That of a sample is an estimate.
    pub fn share_of(&self, cause: &Cause) -> String {
        let ids = count((cause.ids.len() * self.stuck / self.examined.max(1)) as u64, "id", "ids");
        if self.examined < self.stuck { format!("about {ids}") } else { ids }
    }

    /// Says so if only a sample was examined.
    pub fn note(&self) -> Option<String> {
        let [examined, stuck] = [self.examined, self.stuck].map(|number| grouped(number as u64));
        (self.examined < self.stuck)
            .then(|| format!("These are the causes of a sample: {examined} of the {stuck} stuck ids."))
    }
}

impl Cause {
    pub const UNKNOWN: &str = "no cause was found";

    /// Those of [`Wait::words`], unless its ids wait behind several keys.
    pub fn words(&self) -> String {
        let keys = match self.blockers.len() {
            0 | 1 => self.blockers.first().map(Key::to_string),
            several => Some(format!("{several} keys")),
        };
        self.reason.as_ref().map_or_else(|| Self::UNKNOWN.to_owned(), |reason| reason.behind(keys.as_deref()))
    }
}
