//! Handles sessions that a restart loses. After a kill, all reads would be refused and show nothing, so trials log in again.
//!
//! A login is a request that hands out credentials, or that sends a password in an existing session. One whose repetition changes
//! what reads show, such as a sign-up, is not repeated. If the session cannot be restored without it, logins are repeated only in
//! runs with a restart.

use std::collections::BTreeSet;

use dacapo_harness::{
    Fault,
    plans::plan::{Piece, TrialRequest},
};

use super::{
    TestModel,
    gist::UsualResponse,
    looks::LOOK_MAX,
    replay::{Replay, in_order},
};
use crate::{
    observe::protocols::secrets::{self, is_secret},
    script::{Move, Part, REST_US, RunResponse, Stage, request::filled},
    trials::choose::crashes,
};

impl TestModel {
    /// Finds the log-ins of the test, if a run shows that a restart makes them necessary again.
    pub(super) fn find_lost_log_ins(&mut self, replay: &Replay<'_>) {
        let all = self.log_ins();
        let Some(first) = all.iter().find(|id| self.request(**id).method != "GET") else { return };
        let needs_session = |id: &u32| {
            id > first && self.step(*id).changes && !all.contains(id) && credentials(self.request(*id)).next().is_some()
        };
        // The first change that needs a session. Its id serves to test what restores one.
        let Some(user) = self.ids().find(needs_session).filter(|id| self.restores(replay, &all, *id)) else { return };
        let intrusive = self.intrusive_routes(replay, &all, user);
        let (harmful, harmless): (BTreeSet<u32>, _) =
            all.iter().partition(|id| intrusive.contains(&self.step(**id).route));
        if harmful.is_empty() || self.restores(replay, &harmless, user) {
            self.whole.log_ins = harmless;
            return;
        }
        for id in harmful {
            self.request_mut(id).is_intrusive = true;
        }
        self.whole.log_ins = all;
    }

    /// The log-ins, and the pages from which they take values.
    pub(crate) fn log_ins(&self) -> BTreeSet<u32> {
        let mut own: BTreeSet<u32> = self.whole.requests.iter().flat_map(credentials).collect();
        for request in self.whole.requests.iter().filter(|it| self.step(it.id).status < 400) {
            let chosen = filled(&request.body, &mut |_, _| Some(String::new()));
            // Flows are left out of the body, so a secret in it is one that the test has chosen.
            let has_password = !secrets::find(&String::from_utf8_lossy(&chosen)).is_empty();
            let sources: Vec<u32> = credentials(request).collect();
            if has_password && !sources.is_empty() && sources.iter().all(|id| self.request(*id).is_read) {
                own.insert(request.id);
            }
        }
        let sources = own.iter().flat_map(|id| self.request(*id).pieces()).filter_map(Piece::source);
        sources.filter(|id| self.request(*id).is_read).chain(own.clone()).collect()
    }

    /// Whether a request fails after a restart, and succeeds once these log-ins were repeated.
    fn restores(&self, replay: &Replay<'_>, log_ins: &BTreeSet<u32>, id: u32) -> bool {
        let mut script = in_order(1..id);
        script.0.extend([
            Move::Rest(REST_US),
            Move::Reach(Stage::Idle),
            Move::Rest(REST_US),
            Move::Send(Part::Look, id),
        ]);
        script.0.extend(log_ins.range(..id).map(|id| Move::Send(Part::LogIn, *id)));
        script.0.push(Move::Send(Part::Retry, id));
        let hosts = replay.runs.hosts.iter().filter(|host| !host.is_spared && !host.is_client);
        let faults = (1..).zip(hosts).map(|(id, host)| Fault { id, ..crashes::when_idle(&host.name) }).collect();
        let Ok(run) = replay.runs.replay(&replay.blank, &self.whole, script, faults) else {
            return false;
        };
        let usual = replay.answer(id);
        let is_usual = |part| run.of(part).any(|it| it.answer.repeats(usual) && it.answer.outline() == usual.outline());
        !is_usual(Part::Look) && is_usual(Part::Retry)
    }

    /// The routes of the log-ins whose repetition after this change alters what reads show.
    fn intrusive_routes(&self, replay: &Replay<'_>, log_ins: &BTreeSet<u32>, id: u32) -> BTreeSet<String> {
        let mut reads = self.follow_ups(id, &|done| done <= id, &[], LOOK_MAX);
        reads.retain(|read| !log_ins.contains(read));
        let look: Vec<Move> = reads.iter().map(|read| Move::Send(Part::Look, *read)).collect();
        let (mut script, mut repeated) = (in_order(1..=id), Vec::new());
        // Send the reads twice, to learn what differs anyway.
        for _ in 0..2 {
            script.0.push(Move::Rest(REST_US + self.request(id).work_us));
            script.0.extend_from_slice(&look);
        }
        for log_in in log_ins.range(..id) {
            script.0.push(Move::Send(Part::LogIn, *log_in));
            if !self.request(*log_in).is_read {
                script.0.extend_from_slice(&look);
                repeated.push(&self.step(*log_in).route);
            }
        }
        let mut routes = BTreeSet::new();
        if reads.is_empty() || repeated.is_empty() {
            return routes;
        }
        let run = replay.play(&self.whole, script).unwrap_or_default();
        let responses: Vec<&RunResponse> = run.of(Part::Look).collect();
        let looks: Vec<&[&RunResponse]> = responses.chunks_exact(reads.len()).collect();
        // Whether the last look deviates from what the two before it have in common.
        let differs = |[one, other, last]: [&[&RunResponse]; 3]| {
            (0..reads.len())
                .any(|n| UsualResponse::of(&one[n].answer, &other[n].answer).deviation(&last[n].answer).is_some())
        };
        // Between the steps of one log-in, reads may be refused.
        if matches!(looks[..], [first, second, .., last] if differs([first, second, last])) {
            for (route, three) in repeated.into_iter().zip(looks.windows(3)) {
                routes.extend(differs([three[0], three[1], three[2]]).then(|| route.clone()));
            }
        }
        routes
    }
}

/// The requests that first issued the tokens and cookies which `request` sends.
pub(crate) fn credentials(request: &TrialRequest) -> impl Iterator<Item = u32> {
    request.headers.iter().filter(|(name, _)| is_secret(name)).flat_map(|(_, value)| value).filter_map(Piece::source)
}
