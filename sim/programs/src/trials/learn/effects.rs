//! Decides which requests change something, which only read, and which were refused. The access set decides, whatever the method.
//!
//! * *Housekeeping* is not an effect: a log that nobody reads, or what the reads of several routes write, such as a session.
//!   A table is not housekeeping if a route that only reads it shows something else without those writes.
//! * A request that changes rows of state before its response is never a read.
//! * An apparent read with another effect is a change if it shows nothing, or if other requests end differently without it. So one
//!   that fills a cache stays a read. So does one that shows what the test has written, although it may count its views.
//! * A POST that shows data from a store and writes none is a read if no request ends differently without it.
//! * A 2xx is a refusal only if it has no effect, and its structure differs from those responses of its route that have one.
//!
//! State in memory is in no access set. There the hints of [`routes::is_read`](super::routes::is_read) and [`Answer::is_good`]
//! decide. A route that the user names as a read is always one.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_harness::plans::plan::{Piece, TrialRequest};

use super::{
    TestModel,
    replay::{Replay, in_order},
    settling::PROMPT_US,
};
use crate::script::{AccessKind, Answer, Resource, ScriptRun, shape};

/// Who uses a resource.
#[derive(Default)]
struct Users<'a> {
    /// Some access reads it.
    is_read: bool,
    /// The reads that use it, and those of them that write it.
    reads: BTreeSet<u32>,
    writing_reads: BTreeSet<u32>,
    routes_of_writing_reads: BTreeSet<&'a str>,
}

impl TestModel {
    pub(super) fn find_housekeeping(&self) -> BTreeSet<Resource> {
        let mut all: BTreeMap<&Resource, Users<'_>> = BTreeMap::new();
        for (step, request) in self.steps.iter().zip(&self.whole.requests) {
            for access in &step.access_set.accesses {
                // `late_us` is `None` before the response, which counts as prompt too.
                let is_of_read = request.is_read && access.late_us <= Some(PROMPT_US);
                for resource in access.reads.union(&access.writes) {
                    let users = all.entry(resource).or_default();
                    users.is_read |= access.reads.contains(resource);
                    users.reads.extend(is_of_read.then_some(request.id));
                    if is_of_read && access.kind != AccessKind::PendingWrite && access.writes.contains(resource) {
                        users.writing_reads.insert(request.id);
                        users.routes_of_writing_reads.insert(&step.route);
                    }
                }
            }
        }
        all.retain(|resource, users| match (resource, users.routes_of_writing_reads.len()) {
            (Resource::Provider(_) | Resource::Opaque(_), _) | (_, 0) => false,
            // The recording has shown that a request changes this table.
            (Resource::Table(name), _) if self.steps.iter().any(|step| step.written.contains(name)) => false,
            // If the reads of only one route write it, it must be a log. Otherwise three quarters of the reads that use it must write it.
            (_, 1) => !users.is_read && matches!(resource, Resource::File(_)),
            _ => 4 * users.writing_reads.len() >= 3 * users.reads.len(),
        });
        all.into_keys().cloned().collect()
    }

    /// Checks each housekeeping table that some route only reads, by one run without the reads that write it.
    fn confirm_housekeeping(&mut self, replay: &Replay<'_>) {
        let sources: BTreeSet<u32> =
            self.whole.requests.iter().flat_map(TrialRequest::pieces).filter_map(Piece::source).collect();
        for table in self.routines.keys().cloned().collect::<Vec<_>>() {
            let reads = self.ids().filter(|id| self.request(*id).is_read);
            let (mut writers, mut readers): (BTreeSet<u32>, BTreeSet<u32>) =
                reads.partition(|id| self.step(*id).access_set.writes().contains(&table));
            let writing_routes: BTreeSet<&String> = writers.iter().map(|id| &self.step(*id).route).collect();
            readers.retain(|id| {
                let step = self.step(*id);
                step.access_set.reads().contains(&table) && !writing_routes.contains(&step.route)
            });
            // Keep sending a page whose values other requests need, such as the token of a form.
            writers.retain(|id| !sources.contains(id) && !self.step(*id).is_named_read);
            // Keep a page that may take a flash message out of a session: omitting it would change others for that reason alone.
            let has_cookie =
                |id| self.whole.keeps_cookies || self.request(id).headers.iter().any(|it| it.0 == "cookie");
            writers.retain(|id| !(has_cookie(*id) && replay.run.answer_to(*id).is_some_and(Answer::is_page)));
            // Keep a request that has another effect too: omitting it would prove nothing about this table.
            writers.retain(|id| self.effects(*id).is_empty());
            if !readers.is_empty()
                && !writers.is_empty()
                && let Ok(without) = replay.play(&self.whole, in_order(self.ids().filter(|id| !writers.contains(id))))
                && replay.deviations(&without).iter().any(|(id, _)| readers.contains(id))
            {
                self.housekeeping.remove(&table);
                self.routines.remove(&table);
            }
        }
    }

    /// Corrects the guess that was based on method and path. That takes one run if an access set contradicts the guess.
    pub(super) fn find_effects(&mut self, replay: &Replay<'_>) -> Result<(), String> {
        self.confirm_housekeeping(replay);
        let (doubtful, mut victims) = (self.doubtful(&replay.run), Vec::new());
        if !doubtful.is_empty() {
            let without = replay.play(&self.whole, in_order(self.ids().filter(|id| !doubtful.contains(id))))?;
            victims.extend(replay.deviations(&without).into_iter().map(|(id, _)| id));
        }
        self.classify(&replay.run, &doubtful, &victims);
        Ok(())
    }

    /// The requests for which only a run without them can show whether they change something.
    pub(super) fn doubtful(&self, replay: &ScriptRun) -> BTreeSet<u32> {
        let pieces = self.whole.requests.iter().flat_map(TrialRequest::pieces);
        let sources: BTreeSet<u32> = pieces.filter_map(Piece::source).collect();
        let (mut doubtful, mut certain_routes) = (BTreeSet::new(), BTreeSet::new());
        for (request, response) in self.whole.requests.iter().zip(&replay.responses) {
            let (id, answer) = (request.id, &response.answer);
            let is_contradicted =
                if request.is_read { self.is_writing_read(id) } else { self.is_reading_post(id, answer) };
            // A request whose values others need cannot be omitted, and a read that shows what the test has written stays a read.
            let is_doubtful =
                is_contradicted && !sources.contains(&id) && !(request.is_read && self.shows_written(id, answer));
            let is_confirmed_change = !request.is_read && answer.is_success();
            if is_doubtful {
                doubtful.insert(id);
            } else if is_contradicted || is_confirmed_change {
                certain_routes.insert(&request.route);
            }
        }
        doubtful.retain(|id| !certain_routes.contains(&self.step(*id).route));
        doubtful
    }

    /// Classifies each request as a read or not. `victims` have ended differently in a run without the `doubtful` requests.
    pub(crate) fn classify(&mut self, replay: &ScriptRun, doubtful: &BTreeSet<u32>, victims: &[u32]) {
        let (mut changing, mut reading) = (BTreeSet::new(), BTreeSet::new());
        for response in &replay.responses {
            let (id, route) = (response.id, self.step(response.id).route.clone());
            if doubtful.contains(&id) && victims.iter().any(|victim| self.may_miss(*victim, id)) {
                changing.insert(route);
            } else if doubtful.contains(&id) {
                reading.insert(route);
            }
        }
        let state = &self.state_tables(&self.whole) - &self.doubtful_tables(&self.whole);
        for response in &replay.responses {
            let (id, route) = (response.id, &self.step(response.id).route);
            let shows_nothing = response.answer.location().is_some() || response.answer.status == 204;
            let has_written_in_recording = !self.request(id).is_read && !self.step(id).written.is_empty();
            let changes = changing.contains(route)
                || has_written_in_recording
                || self.changes_rows(id, &state)
                || (shows_nothing && self.is_writing_read(id));
            let is_read = !changes && (reading.contains(route) || self.request(id).is_read);
            self.request_mut(id).is_read = is_read;
        }
        self.find_refusals(replay);
    }

    /// The resources that a request changes lastingly, as far as that is visible.
    pub(crate) fn effects(&self, id: u32) -> BTreeSet<&Resource> {
        let access_set = &self.step(id).access_set;
        let (mut writes, reads) = (access_set.writes(), access_set.reads());
        // Each message in an unknown protocol counts as a read and a write, which says nothing.
        let says_nothing = |it: &Resource| matches!(it, Resource::Opaque(_)) && reads.contains(it);
        writes.retain(|it| !self.housekeeping.contains(it) && !says_nothing(it));
        writes
    }

    fn find_refusals(&mut self, replay: &ScriptRun) {
        let mut confirmations: BTreeMap<String, Vec<_>> = BTreeMap::new();
        for response in replay.responses.iter().filter(|it| it.answer.is_success() && !self.effects(it.id).is_empty()) {
            confirmations.entry(self.step(response.id).route.clone()).or_default().push(shape(&response.answer));
        }
        for response in &replay.responses {
            let (id, answer) = (response.id, &response.answer);
            let would_change = !self.request(id).is_read && !Answer::is_detour(answer.status);
            let step = self.step_mut(id);
            let is_confirmed = match confirmations.get(&step.route) {
                Some(shapes) => shapes.contains(&shape(answer)),
                None => answer.is_good(),
            };
            let counts = would_change && step.unrepeatable.is_none() && step.status == step.recorded;
            (step.changes, step.is_refused) = (counts && is_confirmed, counts && !is_confirmed);
        }
    }

    /// Whether an apparent read has an effect, other than caching in a key or a file what it has read from tables.
    fn is_writing_read(&self, id: u32) -> bool {
        let (step, effects) = (self.step(id), self.effects(id));
        let fills_cache = step.access_set.reads().iter().any(|it| matches!(it, Resource::Table(_)))
            && effects.iter().all(|it| matches!(it, Resource::Key(_) | Resource::File(_)));
        self.request(id).is_read && !step.is_named_read && step.status < 400 && !effects.is_empty() && !fills_cache
    }

    /// Whether a request that the user has not named as a read writes one of these tables before a good response.
    fn changes_rows(&self, id: u32, tables: &BTreeSet<String>) -> bool {
        let (step, effects) = (self.step(id), self.effects(id));
        let prompt = step.access_set.accesses.iter().filter(|access| access.late_us.is_none());
        let mut written = prompt.flat_map(|access| &access.writes).filter(|resource| effects.contains(resource));
        !step.is_named_read
            && step.status < 400
            && written.any(|it| matches!(it, Resource::Table(name) if tables.contains(name)))
    }

    fn is_reading_post(&self, id: u32, answer: &Answer) -> bool {
        let access_set = &self.step(id).access_set;
        // A bare acknowledgement confirms a change, and a form that is shown again refuses one.
        let has_data =
            answer.body.contains(|sign: char| sign == '[' || sign.is_numeric()) || self.shows_written(id, answer);
        let shows = answer.status == 200 && answer.has_content() && has_data && !answer.is_page();
        let housekeeping = self.housekeeping_in(access_set);
        let only_reads = !access_set.reads().is_empty()
            && access_set.accesses.iter().all(|access| access.writes.is_subset(&housekeeping));
        self.request(id).method == "POST" && shows && only_reads
    }

    /// Whether a response contains a text that an earlier change has sent, and its own request has not.
    fn shows_written(&self, id: u32, answer: &Answer) -> bool {
        let earlier = self.steps[..id as usize - 1].iter().filter(|step| step.changes);
        earlier.flat_map(|step| step.names.difference(&self.step(id).names)).any(|name| answer.body.contains(name))
    }

    /// Whether `victim` may have ended differently because request `id` was omitted.
    fn may_miss(&self, victim: u32, id: u32) -> bool {
        let (effects, access_set) = (self.effects(id), &self.step(victim).access_set);
        let is_used = !effects.is_disjoint(&access_set.reads()) || !effects.is_disjoint(&access_set.writes());
        victim > id && self.test_case(id).contains(&victim) && (effects.is_empty() || is_used)
    }
}
