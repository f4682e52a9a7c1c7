//! Builds the `TestModel` of a recording by replaying it. Three runs are always made, and each further one only on some evidence.
//!
//! | step | finds | further runs if |
//! |---|---|---|
//! | `replay` | that the test can be repeated, and its access sets | a request fares otherwise than recorded |
//! | `settling` | how long background work goes on | some comes late |
//! | `stores` | the tables behind views, functions and TLS | a statement is not understood |
//! | `effects` | what changes, reads, or was refused | an access set contradicts the method |
//! | `fixtures` | ids that only seem to flow | an id does not name its source |
//! | `looks` | noise, and reads that disturb | the test notices Dacapo's reads |
//! | `session_stores` | the tables, keys and files that hold sessions | never |
//! | `sessions` | log-ins to repeat after a restart | the test logs in |

mod effects;
mod fixtures;
pub(super) mod flows;
pub(super) mod gist;
mod looks;
pub(super) mod replay;
pub(super) mod routes;
mod routine;
mod session_stores;
mod sessions;
mod settling;
pub(super) mod stores;
mod summary;
pub(super) mod test_cases;
pub(super) mod variation;

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::ServiceName;
use dacapo_harness::{
    Plan,
    plans::plan::{Trial, TrialRequest},
};
use dacapo_picture::words::clipped;

use self::{gist::Deviation, replay::Replay};
use super::{
    record::{Exchange, Resizes, contrast, polls},
    runs::Runs,
};
use crate::{
    observe::protocols::secrets::masked,
    script::{
        AccessSet, Answer, HostReport, Part, RequestFrames, Resource, SETTLE_US, ScriptRun, places::decoded, request,
    },
};

/// The seed of all trials and their baselines, unless requests are signed.
pub(super) const SEED: u64 = 1;

/// Recorded pauses are rounded to this grain, and capped at the limit below.
const PAUSE_GRAIN_US: u64 = 100_000;
const PAUSE_MAX_US: u64 = 600_000_000;

/// A recording, ready for trials.
#[derive(Default)]
pub(super) struct TestModel {
    /// A trial with all requests of the test, and the learned noise.
    pub(super) whole: Trial,
    pub(super) steps: Vec<Step>,
    /// The requests that are tried: one for each route and access set.
    pub(super) targets: Vec<u32>,
    /// The reports of the hosts in a replay of the whole test.
    pub(super) hosts: Vec<HostReport>,
    /// The bus, if the programs run on one.
    pub(super) bus: Option<ServiceName>,
    /// The stack frames of each request in that replay.
    pub(super) frames: Vec<RequestFrames>,
    /// The services that mock external ones.
    pub(super) providers: BTreeSet<ServiceName>,
    /// The resources that requests write whatever they ask for, such as an access log.
    pub(super) housekeeping: BTreeSet<Resource>,
    pub(super) routines: BTreeMap<Resource, routine::Routine>,
    /// The resources that are used by those reads of a suite which are not among `steps`.
    pub(super) read_elsewhere: BTreeSet<Resource>,
    pub(super) possibly_read_elsewhere: BTreeSet<Resource>,
    /// The routes of the reads that disturb the test if they are sent more often, each with how it does so.
    pub(super) intrusions: BTreeMap<String, Deviation>,
    /// For the summary: labelled items, and (`left_out`) whole lines on what comparisons leave out.
    pub(super) remarks: BTreeSet<(&'static str, String)>,
    pub(super) left_out: Vec<(&'static str, String)>,
}

/// What is known about one request of the recording.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are separate facts")]
pub(super) struct Step {
    /// Its index in the whole recording. If it polls, `polls` has the indices of its later repetitions.
    pub(super) number: usize,
    pub(super) polls: Vec<usize>,
    pub(super) route: String,
    /// The user has named it as a read.
    pub(super) is_named_read: bool,
    /// It is a *change*: it is not a read, and it is confirmed.
    pub(super) changes: bool,
    /// It would change something, and was refused in the test.
    pub(super) is_refused: bool,
    /// Waiting for its background work changes what the test sees, as when a reservation expires.
    pub(super) must_not_wait: bool,
    /// Its status in the recording (`recorded`), and in a replay (`status`).
    pub(super) recorded: u16,
    pub(super) status: u16,
    /// Whether its response in the replay has found something.
    pub(super) has_content: bool,
    /// Whether its response in the recording has a body.
    pub(super) has_body: bool,
    /// Why it is not tried, although it has changed something in the recording.
    pub(super) unrepeatable: Option<String>,
    /// The lines that show how its replay differs, if it does.
    pub(super) contrast: String,
    /// The texts in its fields, and the segments of its path that are not those of its route.
    pub(super) names: BTreeSet<String>,
    /// The tables that a hook has seen it change in the recording.
    pub(super) written: BTreeSet<String>,
    pub(super) resized: Resizes,
    /// Its access set in the replay of the whole test.
    pub(super) access_set: AccessSet,
}

impl Step {
    fn as_recorded(Exchange { request, answer, context, .. }: &Exchange, route: String, is_read: bool) -> Self {
        let segments = request::path(request).split('/');
        let segments = segments.filter(|segment| request.method == "PUT" || !route.contains(segment)).map(decoded);
        let names = request::fields(request).into_iter().map(|(_, value)| value).chain(segments);
        let names = names.filter(|name| (3..100).contains(&name.len())).collect();
        let (status, is_good) = (answer.status, Answer::of(answer).is_good());
        let changes = !is_read && is_good && !Answer::is_detour(status);
        let is_refused = !is_read && !is_good;
        Self {
            number: context.number,
            polls: context.polls.clone(),
            route,
            changes,
            is_refused,
            recorded: status,
            status,
            has_body: !answer.body.is_empty(),
            names,
            written: context.written(),
            resized: context.client.as_ref().map_or_default(|client| client.resized.clone()),
            ..Self::default()
        }
    }

    /// Whether `answer` matches the replay of the whole test, or else has the recorded status. A rate limit may refuse a request in
    /// the whole test that it allows in a part.
    pub(super) fn is_like(&self, answer: &Answer) -> bool {
        if answer.status == self.status {
            answer.has_content() || !self.has_content
        } else {
            answer.status == self.recorded
        }
    }
}

impl TestModel {
    pub(super) fn of(
        exchanges: Vec<Exchange>,
        read_elsewhere: BTreeSet<Resource>,
        runs: &Runs,
        blank: &mut Plan,
    ) -> Result<Self, String> {
        if exchanges.is_empty() {
            return Ok(Self::default());
        }
        let (mut model, exchanges) = Self::with_polls_as_waits(exchanges, &runs.test.reads)?;
        model.bus = runs.hosts.iter().find(|host| host.is_bus).map(|host| host.service.clone());
        model.read_elsewhere = read_elsewhere;
        let has_cookies =
            exchanges.iter().any(|it| it.request.header("cookie").or(it.answer.header("set-cookie")).is_some());
        // A HAR file may have been saved without its cookies. Then all that services set are sent back.
        model.whole.keeps_cookies = !has_cookies && runs.test.har().is_some() && model.whole.tables.is_empty();
        let failed = |why| format!("a baseline run of the test has failed: {why}");
        let recorded: Vec<Answer> = exchanges.iter().map(|exchange| Answer::of(&exchange.answer)).collect();
        let mut replay = Replay::of(&mut model.whole, &recorded, runs, blank).map_err(failed)?;
        blank.clone_from(&replay.blank);
        model.take_replay(&replay, &recorded)?;
        model.learn_waits(&mut replay).map_err(failed)?;
        model.frames = std::mem::take(&mut replay.run.frames);
        flows::take_fallbacks(&mut model.whole.requests, &replay.run);
        model.probe_stores(&mut replay);
        model.find_effects(&replay).map_err(failed)?;
        model.find_fixtures(&replay, &recorded);
        model.choose_targets(&runs.hosts);
        if model.targets.is_empty() {
            return Ok(model);
        }
        let (rules, run) = model.learn_noise(&replay).map_err(failed)?;
        model.left_out = rules.summary(&run);
        model.find_session_stores(&replay.run, &run);
        model.remark_on_evidence(&run, &runs.test.ignored);
        model.find_lost_log_ins(&replay);
        Ok(model)
    }

    /// Builds the model with each poll collapsed into a wait. Also returns the exchanges that remain.
    pub(super) fn with_polls_as_waits(all: Vec<Exchange>, named: &[String]) -> Result<(Self, Vec<Exchange>), String> {
        let reads = seeming_reads(&all, &routes::of(&all), named);
        let (exchanges, waits): (Vec<Exchange>, Vec<u64>) = polls::as_waits(all, &reads).into_iter().unzip();
        let mut model = Self::as_recorded(&exchanges, named)?;
        for (request, wait_us) in model.whole.requests.iter_mut().zip(waits) {
            request.work_us = wait_us.min(PAUSE_MAX_US);
        }
        Ok((model, exchanges))
    }

    pub(super) fn as_recorded(exchanges: &[Exchange], named: &[String]) -> Result<Self, String> {
        let routes = routes::of(exchanges);
        let pairs = || exchanges.iter().zip(&routes);
        if let Some(pattern) =
            named.iter().find(|name| !pairs().any(|(it, route)| routes::is_named(name, &it.request, route)))
        {
            let others = routes.iter().filter(|route| !route.starts_with("GET ")).cloned().collect();
            return Err(format!(
                "{pattern:?} is named as a read, but the test sends no such request; it has {}",
                listed(others)
            ));
        }
        let (reads, mut whole) = (seeming_reads(exchanges, &routes, named), Trial::default());
        whole.seed = SEED;
        whole.requests = flows::requests(exchanges, &reads);
        whole.revision = Trial::REVISION;
        for (n, request) in whole.requests.iter_mut().enumerate() {
            request.route.clone_from(&routes[n]);
            let before = n.checked_sub(1);
            let waited_us = exchanges[n].sent_us.saturating_sub(before.map_or(0, |it| exchanges[it].answered_us));
            // After a change, the system gets time to settle.
            let least_us = if before.is_some_and(|before| reads[before]) { 0 } else { SETTLE_US };
            request.pause_us =
                ((waited_us + PAUSE_GRAIN_US / 2) / PAUSE_GRAIN_US * PAUSE_GRAIN_US).clamp(least_us, PAUSE_MAX_US);
        }
        test_cases::attach(&mut whole, exchanges);
        let mut steps = Vec::new();
        for ((exchange, route), is_read) in pairs().zip(reads) {
            let is_named_read = is_named(exchange, route, named);
            steps.push(Step { is_named_read, ..Step::as_recorded(exchange, route.clone(), is_read) });
        }
        Ok(Self { whole, steps, ..Self::default() })
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = u32> + use<> {
        1..=self.steps.len() as u32
    }

    pub(super) fn step(&self, id: u32) -> &Step {
        &self.steps[id as usize - 1]
    }

    pub(super) fn request(&self, id: u32) -> &TrialRequest {
        &self.whole.requests[id as usize - 1]
    }

    pub(super) fn step_mut(&mut self, id: u32) -> &mut Step {
        &mut self.steps[id as usize - 1]
    }

    pub(super) fn request_mut(&mut self, id: u32) -> &mut TrialRequest {
        &mut self.whole.requests[id as usize - 1]
    }

    pub(super) fn take_access_sets(&mut self, replay: &ScriptRun) {
        for (id, step) in (1..).zip(&mut self.steps) {
            step.access_set = AccessSet::of(replay, Part::Before, id);
        }
        self.hosts.clone_from(&replay.hosts);
        self.housekeeping = self.find_housekeeping();
        self.routines = self.find_routines();
    }

    /// Leaves out the requests whose replay ends differently from the recording. Fails if that leaves no change to try.
    fn take_replay(&mut self, replay: &Replay<'_>, recorded: &[Answer]) -> Result<(), String> {
        let (is_har, secrets) = (replay.runs.test.har().is_some(), replay.runs.secrets(&replay.blank, &self.whole));
        let replay = &replay.run;
        for ((step, response), recorded) in self.steps.iter_mut().zip(&replay.responses).zip(recorded) {
            if !response.answer.repeats(recorded) {
                step.contrast =
                    contrast::lines(recorded, &response.answer, replay.output.of(response.operation), &secrets);
            }
            (step.status, step.has_content) = (response.answer.status, response.answer.has_content());
            if step.changes && (step.status != step.recorded || !response.answer.is_good()) {
                let got = if step.status == step.recorded { "an error".to_owned() } else { step.status.to_string() };
                step.changes = false;
                step.unrepeatable = Some(format!("it got {}, and {got} in a replay", step.recorded));
            }
        }
        let mut lost = self
            .steps
            .iter()
            .zip(&replay.responses)
            .filter_map(|(step, response)| Some((step.unrepeatable.as_ref()?, response)));
        let are_most_lost = lost.clone().count() > self.steps.iter().filter(|step| step.changes).count();
        if are_most_lost && let Some((how, response)) = lost.next() {
            let advice = if is_har {
                "Record against services that have just started, from the log-in on, and save the file with its contents and \
                 sensitive data"
            } else {
                "Only requests of HTTP are repeated, with the values that they copy from responses. What the test computes from \
                 a response, or writes to a cache or a file, is not; put such data into a `prepare` step"
            };
            let advice = replay.unloaded.values().next().map_or(advice, |unloaded| &unloaded.why);
            let (line, contrast) = (clipped(&masked(&response.line, &secrets), 300), &self.step(response.id).contrast);
            if !self.steps.iter().any(|step| step.changes) {
                return Err(format!(
                    "the test cannot be repeated from its request {} on, {line}: {how}{contrast}\n{advice}",
                    response.id
                ));
            }
            self.remark("note", format!("most writes cannot be repeated, from {line} on. {advice}"));
        }
        for unloaded in replay.unloaded.values() {
            self.remark("note", format!("a fixture is not whole: {}", unloaded.why));
        }
        self.take_access_sets(replay);
        Ok(())
    }
}

/// For each request, whether it seems to only read, as far as can be known without a run.
fn seeming_reads(exchanges: &[Exchange], routes: &[String], named: &[String]) -> Vec<bool> {
    let is_read = |it: &Exchange, route| routes::is_read(it, route) && it.context.written().is_empty();
    exchanges.iter().zip(routes).map(|(it, route)| is_read(it, route) || is_named(it, route, named)).collect()
}

fn is_named(exchange: &Exchange, route: &str, named: &[String]) -> bool {
    named.iter().any(|name| routes::is_named(name, &exchange.request, route))
}

pub(super) fn listed(items: BTreeSet<String>) -> String {
    const SHOWN_MAX: usize = 8;
    let (all, shown) = (items.len(), items.into_iter().take(SHOWN_MAX).collect::<Vec<_>>().join(" · "));
    match all {
        0 => "none".to_owned(),
        1..=SHOWN_MAX => shown,
        _ => format!("{shown} and {} more", all - SHOWN_MAX),
    }
}

#[cfg(test)]
mod tests;
