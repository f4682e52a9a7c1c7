//! What calm runs of a whole recording show: that it can be repeated, which values flow, and what is noise.

use std::collections::BTreeSet;

use dacapo_harness::{
    Plan,
    plan::{Piece, Trial, TrialRequest},
};
use dacapo_picture::words::{clipped, count};

use super::{
    compare::Rules,
    exchange::{Answer, Exchange},
    flows,
    footprint::{Footprint, Resource},
    places::{COOKIE, decoded},
    routes,
    runs::{Runs, calm},
    script::{Heard, Move, Part, Played, Script},
};
use crate::protocols::secrets::masked;

/// The seed of all trials and their calm runs.
const SEED: u64 = 1;

/// The least pause after a change, for what it does in the background, and the grain and the limit of recorded pauses.
const PAUSE_US: u64 = 500_000;
const PAUSE_GRAIN_US: u64 = 100_000;
const PAUSE_MAX_US: u64 = 600_000_000;

/// The reads of a look while noise is learned.
const LOOK_MAX: usize = 8;

/// A recording, ready for trials.
pub(super) struct Learned {
    /// All requests, and the noise.
    pub(super) whole: Trial,
    pub(super) steps: Vec<Step>,
    /// The requests that are tried: one of each route and shape.
    pub(super) targets: Vec<u32>,
    /// What comparisons leave out: labels and lines.
    left_out: Vec<(&'static str, String)>,
    /// What requests write whatever they ask for, such as an access log.
    pub(super) housekeeping: BTreeSet<Resource>,
}

/// What is known of a request.
#[expect(clippy::struct_excessive_bools, reason = "they are separate facts")]
pub(super) struct Step {
    pub(super) route: String,
    /// It is no read, and succeeds.
    pub(super) changes: bool,
    /// It would change something, and was refused in the test.
    pub(super) is_refused: bool,
    /// Waiting for its late work changes what the test sees, as when a reservation expires.
    pub(super) must_not_wait: bool,
    /// In the recording, and in a replay.
    pub(super) recorded: u16,
    pub(super) status: u16,
    /// Whether its answer in the replay has found something.
    pub(super) has_content: bool,
    /// Why it is not tried, although it has changed something in the recording.
    pub(super) unrepeatable: Option<String>,
    /// The texts in its fields, and the segments of its path that are not those of its route.
    pub(super) names: BTreeSet<String>,
    /// In the replay of the whole test.
    pub(super) footprint: Footprint,
}

impl Step {
    /// Whether the request has fared as in the replay of the whole test.
    pub(super) fn is_like(&self, answer: &Answer) -> bool {
        answer.status == self.status && (answer.has_content() || !self.has_content)
    }
}

impl Learned {
    pub(super) fn of(mut exchanges: Vec<Exchange>, runs: &Runs, blank: &mut Plan) -> Result<Self, String> {
        // Of a read that is repeated until something is done, the last counts.
        exchanges.dedup_by(|later, earlier| {
            let is_again = later.request.method == "GET"
                && later.request == earlier.request
                && earlier.answer.header("set-cookie").is_none();
            if is_again {
                std::mem::swap(later, earlier);
            }
            is_again
        });
        let mut learned = Self::as_recorded(&exchanges, &runs.test.reads)?;
        let has_cookies =
            exchanges.iter().any(|it| it.request.header("cookie").or(it.answer.header("set-cookie")).is_some());
        learned.whole.keeps_cookies = !has_cookies && runs.test.har().is_some();
        let failed = |why| format!("a calm replay of the test has failed: {why}");
        let replay = learned.replay(runs, blank).map_err(failed)?;
        learned.take_replay(&replay, runs.test.har().is_some())?;
        learned.choose_targets(&exchanges);
        if learned.targets.is_empty() {
            return Ok(learned);
        }
        learned.whole.log_ins = learned.lost_log_ins(runs, blank, &replay).unwrap_or_default();
        // What a read changes itself, such as a count of views, is noise too. So one run looks twice.
        let varied = |nth| runs.play(&runs.varied(blank, &learned.whole, nth), learned.script(nth + 1)).map_err(failed);
        let (one, other) = (varied(0)?, varied(1)?);
        let mut rules = Rules::of(&learned.whole, &runs.test.ignored);
        rules.learn([&one, &other]);
        rules.store_in(&mut learned.whole);
        learned.left_out = rules.summary(&one);
        Ok(learned)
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
        let is_read = |(it, route): (&Exchange, &String)| {
            routes::is_read(it, route) || named.iter().any(|name| routes::is_named(name, &it.request, route))
        };
        let (reads, mut whole): (Vec<bool>, _) = (pairs().map(is_read).collect(), Trial::default());
        (whole.seed, whole.requests) = (SEED, flows::requests(exchanges, &reads));
        whole.revision = Trial::REVISION;
        for (n, request) in whole.requests.iter_mut().enumerate() {
            request.route.clone_from(&routes[n]);
            let before = n.checked_sub(1);
            let waited_us = exchanges[n].sent_us.saturating_sub(before.map_or(0, |it| exchanges[it].answered_us));
            let least_us = if before.is_some_and(|before| reads[before]) { 0 } else { PAUSE_US };
            request.pause_us =
                ((waited_us + PAUSE_GRAIN_US / 2) / PAUSE_GRAIN_US * PAUSE_GRAIN_US).clamp(least_us, PAUSE_MAX_US);
        }
        let step = |((it, route), is_read): ((&Exchange, &String), bool)| {
            let segments = routes::path(&it.request).split('/');
            let segments =
                segments.filter(|segment| it.request.method == "PUT" || !route.contains(segment)).map(decoded);
            let names = routes::fields(&it.request).into_iter().map(|(_, value)| value).chain(segments);
            let names = names.filter(|name| (3..100).contains(&name.len())).collect();
            let status = it.answer.status;
            let changes = !is_read && Answer::of(&it.answer).is_good() && !Answer::is_detour(status);
            Step {
                route: route.clone(),
                changes,
                is_refused: !is_read && !Answer::of(&it.answer).is_good(),
                must_not_wait: false,
                recorded: status,
                status,
                has_content: false,
                unrepeatable: None,
                names,
                footprint: Footprint::default(),
            }
        };
        Ok(Self {
            steps: pairs().zip(reads).map(step).collect(),
            whole,
            targets: Vec::new(),
            left_out: Vec::new(),
            housekeeping: BTreeSet::new(),
        })
    }

    pub(super) fn step(&self, id: u32) -> &Step {
        &self.steps[id as usize - 1]
    }

    pub(super) fn request(&self, id: u32) -> &TrialRequest {
        &self.whole.requests[id as usize - 1]
    }

    /// What was learned, in short: labels and lines.
    pub(super) fn summary(&self) -> Vec<(&'static str, String)> {
        let requests = &self.whole.requests;
        let (all, reads) =
            (count(requests.len() as u64, "request", "requests"), requests.iter().filter(|it| it.is_read));
        let (changing, tried) = (self.steps.iter().filter(|step| step.changes).count(), self.targets.len());
        let alike =
            if tried < changing { format!(", of which {tried} differ in route or shape") } else { String::new() };
        let flow = |piece: &Piece| {
            let Piece::Flow { place, .. } = piece else { return None };
            let field = || place.rsplit('.').find(|part| part.parse::<u32>().is_err()).unwrap_or_default().to_owned();
            let name = place.split_once(COOKIE).map_or_else(field, |(_, name)| format!("cookie {name}"));
            Some(format!("{name} of {}", self.step(piece.source()?).route))
        };
        let mut lines = vec![("test", format!("{all}: {} reading, {changing} changing{alike}", reads.clone().count()))];
        let flows = requests.iter().flat_map(TrialRequest::pieces).filter_map(flow).collect();
        let by_post = reads.filter(|it| it.method == "POST").map(|it| self.step(it.id).route.clone()).collect();
        let differing = self.steps.iter().filter(|it| it.status != it.recorded && it.recorded != 304);
        let differing =
            differing.map(|it| format!("{} got {}, and {} in a replay", it.route, it.recorded, it.status)).collect();
        let log_ins = self.whole.log_ins.iter().filter(|id| self.request(**id).method != "GET");
        let log_ins =
            log_ins.map(|id| format!("a restart ends them, so {} is repeated", self.step(*id).route)).collect();
        let more: [(_, BTreeSet<String>); 4] =
            [("flows", flows), ("reads", by_post), ("differs", differing), ("sessions", log_ins)];
        lines.extend(
            more.into_iter().filter(|(_, items)| !items.is_empty()).map(|(label, items)| (label, listed(items))),
        );
        lines.extend_from_slice(&self.left_out);
        lines
    }

    /// Folders that appear by themselves would hide what a crash has left undone. So `blank` does without them, if the test can.
    fn replay(&self, runs: &Runs, blank: &mut Plan) -> Result<Played, String> {
        let play = |plan: &Plan| runs.play(&calm(plan, &self.whole), self.script(0).traced());
        let (mut strict, mut details) = (blank.clone(), blank.details());
        details.strict_folders = true;
        strict.set_details(&details);
        let fits = |(step, heard): (&Step, &Heard)| [304, heard.answer.status].contains(&step.recorded);
        match play(&strict) {
            Ok(run) if self.steps.iter().zip(&run.heard).all(fits) => {
                *blank = strict;
                Ok(run)
            }
            _ => play(blank),
        }
    }

    /// The whole recording, with so many looks after each request that is tried.
    fn script(&self, looks: usize) -> Script {
        let mut moves = Vec::new();
        for id in 1..=self.steps.len() as u32 {
            moves.push(Move::Send(Part::Before, id));
            for part in [Part::Look, Part::Unheard].into_iter().take(looks).filter(|_| self.targets.contains(&id)) {
                moves.push(Move::Rest(2 * PAUSE_US));
                moves.extend(self.look(id, &|it| it <= id, &[], LOOK_MAX).into_iter().map(|it| Move::Send(part, it)));
            }
        }
        Script(moves)
    }

    /// A few requests that fare otherwise than in the recording are left untested. If most do, trials would say nothing.
    fn take_replay(&mut self, replay: &Played, is_har: bool) -> Result<(), String> {
        for (step, heard) in self.steps.iter_mut().zip(&replay.heard) {
            (step.status, step.has_content) = (heard.answer.status, heard.answer.has_content());
            step.footprint = Footprint::of(replay, Part::Before, heard.id);
            if step.changes && (step.status != step.recorded || !heard.answer.is_good()) {
                let got = if step.status == step.recorded { "an error".to_owned() } else { step.status.to_string() };
                (step.changes, step.unrepeatable) =
                    (false, Some(format!("it got {}, and {got} in a replay", step.recorded)));
            }
        }
        let mut lost =
            self.steps.iter().zip(&replay.heard).filter_map(|(step, heard)| Some((step.unrepeatable.as_ref()?, heard)));
        if lost.clone().count() > self.steps.iter().filter(|step| step.changes).count()
            && let Some((how, heard)) = lost.next()
        {
            let advice = if is_har {
                "Record against services that have just started, from the log-in on, and save the file with its contents and \
                 sensitive data"
            } else {
                "Only requests of HTTP are repeated, with the values that they copy from responses. What the test computes from \
                 a response, or writes to a database or a file, is not; put such data into a `prepare` step"
            };
            let secrets = flows::secrets_in(&self.whole.requests);
            let [line, said] = [&heard.line, &heard.answer.body].map(|text| clipped(&masked(text, &secrets), 300));
            return Err(format!(
                "the test cannot be repeated from its request {} on, {line}: {how}\n  {said}\n{advice}",
                heard.id
            ));
        }
        flows::drop_constants(&mut self.whole.requests, replay);
        flows::take_fallbacks(&mut self.whole.requests, replay);
        Ok(())
    }
}

fn listed(items: BTreeSet<String>) -> String {
    const SHOWN_MAX: usize = 8;
    let (all, shown) = (items.len(), items.into_iter().take(SHOWN_MAX).collect::<Vec<_>>().join(" · "));
    match all {
        0 => "none".to_owned(),
        1..=SHOWN_MAX => shown,
        _ => format!("{shown} and {} more", all - SHOWN_MAX),
    }
}
