//! Judges races of two requests (the *racers*), and webhooks.
//!
//! The state must equal that of some serial order. Only then do the racers' own responses matter.

use dacapo_harness::plans::plan::{Piece, TrialRequest};

use super::{
    Anomaly, Conditions, IN_ORDER, Judge, Judgement, Mismatch, ONLY_FIRST, REVERSED, Severity, TrialKind, Verdict,
    repeats, severity_of,
    weight::{Fit, excess_of, is_of_response},
};
use crate::{
    script::{Answer, Part, RunResponse, ScriptRun, SendMode, shape},
    trials::compare::{CallExcess, Difference},
};

const ONLY_SECOND: SendMode = SendMode::InTurn(&[1]);

/// What the baselines that have been checked so far say about a race.
#[derive(Default)]
struct Search {
    /// Some baseline explains the state and the racers' responses, apart from `warning`.
    is_explained: bool,
    warning: Option<Anomaly>,
    /// The baselines whose state differs, and those in which only the responses to the racers differ.
    of_state: Vec<Mismatch>,
    of_responses: Vec<Mismatch>,
}

impl Judge<'_> {
    pub(super) fn race(&self, run: &ScriptRun) -> Judgement {
        let (Some(first), Some(second)) = (racer(run, 0), racer(run, 1)) else { return Ok(None) };
        let is_slow_call = self.hold().is_some_and(|hold| hold.lead_us > 0);
        // The call has timed out. The trial with a silent provider judges that, with a retry.
        if is_slow_call && first.answer.has_failed() {
            return Ok(None);
        }
        let (racers, mut search) = ([first, second], Search::default());
        self.search(&mut search, run, racers, &self.orders())?;
        if !search.is_over() {
            self.search(&mut search, run, racers, self.without_refused(racers)?)?;
        }
        if !search.is_over() && self.may_come_before_work()? {
            self.search(&mut search, run, racers, &[SendMode::BeforeWork])?;
            search.is_explained |= self.was_cut_short(&search.of_state)?;
        }
        // A guessed value may be valid only from a certain time, like a signed cookie. A race reaches its reads sooner than the serial
        // orders do, so compare with orders that are hurried by as much.
        if !search.explains_state() && run.of(Part::Look).any(|response| response.is_guessed) {
            for mode in self.orders() {
                let lag_us = end_of_racers_us(&*self.baseline(mode)?).saturating_sub(end_of_racers_us(run));
                let hurried = (self.play)(Conditions::Hurried(lag_us), mode, self.rest_us)?;
                if let Fit::Explains(warning) = self.fit(run, &hurried, mode) {
                    self.take_fit(&mut search, [run, &hurried], racers, (mode, warning));
                    break;
                }
            }
        }
        if !search.explains_state() {
            let verdict = self.verdict_on_state(racers, &search.of_state)?;
            return Ok(Some(Anomaly { verdict, mismatches: search.of_state }));
        }
        if !is_slow_call && self.has_error_of_race(racers)? {
            return Ok(Some(Anomaly::bare(Verdict::NoErrorInRace)));
        }
        if search.is_explained {
            return Ok(search.warning);
        }
        let verdict = self.verdict_on_responses(racers)?;
        let modes: Vec<SendMode> = search.of_responses.iter().map(|mismatch| mismatch.mode).collect();
        // A warning about rows or calls says more.
        if verdict == Verdict::AnswersOnly
            && let Fit::Explains(Some(warning)) = self.best_fit(run, &modes)?
        {
            return Ok(Some(warning));
        }
        Ok(Some(Anomaly { verdict, mismatches: search.of_responses }))
    }

    pub(super) fn webhook(&self, run: &ScriptRun) -> Judgement {
        let is_refused = |n| racer(run, n).is_some_and(|it| !it.answer.is_success());
        let (verdict, modes): (_, &[SendMode]) = match self.trial.kind() {
            TrialKind::Twice => (Verdict::TwiceAsOnce, &[ONLY_FIRST]),
            // The sender will repeat an event that was refused for coming too early.
            _ if is_refused(1) => (Verdict::InAnyOrder, &[IN_ORDER, ONLY_FIRST]),
            _ => (Verdict::InAnyOrder, &[IN_ORDER]),
        };
        Ok(match self.best_fit(run, modes)? {
            Fit::Explains(warning) => self.lost_early_webhook(run)?.or(warning),
            // An event that is out of date may be dropped, with the mails that it would have caused.
            Fit::Fails(mismatches) if verdict == Verdict::InAnyOrder && mismatches.iter().any(only_lacks_calls) => None,
            Fit::Fails(mismatches) if severity_of(verdict, self.trial) == Severity::Warning => {
                self.lost_early_webhook(run)?.or(Some(Anomaly { verdict, mismatches }))
            }
            Fit::Fails(mismatches) => Some(Anomaly { verdict, mismatches }),
        })
    }

    fn search(
        &self,
        search: &mut Search,
        run: &ScriptRun,
        racers: [&RunResponse; 2],
        modes: &[SendMode],
    ) -> Result<(), String> {
        for &mode in modes {
            if search.is_over() {
                break;
            }
            let baseline = self.baseline(mode)?;
            match self.fit(run, &baseline, mode) {
                Fit::Fails(mismatch) => search.of_state.push(mismatch),
                Fit::Explains(warning) => self.take_fit(search, [run, &baseline], racers, (mode, warning)),
            }
        }
        Ok(())
    }

    /// Records a baseline that explains the state, apart from the warning. The racers' responses then decide.
    fn take_fit(
        &self,
        search: &mut Search,
        runs: [&ScriptRun; 2],
        racers: [&RunResponse; 2],
        (mode, warning): (SendMode, Option<Anomaly>),
    ) {
        match self.between_racers(runs, racers) {
            none if none.is_empty() => (search.is_explained, search.warning) = (true, warning),
            differences => search.of_responses.push(Mismatch { mode, differences }),
        }
    }

    /// The orders in which both racers can be sent, and that can end differently.
    pub(super) fn orders(&self) -> Vec<SendMode> {
        let first = self.trial.tried[0];
        // Later requests use the values of the first of two copies, which may have been served last.
        // A cookie that the first request only renews counts too: a session may hold a message for the next page.
        let is_of_first = |piece: &Piece| matches!(piece, Piece::Flow { from, .. } if from.contains(&first));
        let is_used = self.trial.requests.iter().flat_map(TrialRequest::pieces).any(is_of_first);
        let rival = self.trial.request(self.trial.tried[1]);
        let needs_first = rival.is_some_and(|rival| rival.pieces().any(|it| it.source() == Some(first)));
        let are_interchangeable = self.trial.races_copy() && !is_used;
        if needs_first || are_interchangeable { vec![IN_ORDER] } else { vec![IN_ORDER, REVERSED] }
    }

    /// The baselines that omit the refused racers, since a refused request may count as not sent.
    fn without_refused(&self, [first, second]: [&RunResponse; 2]) -> Result<&'static [SendMode], String> {
        Ok(match [self.is_confirmed(first)?, self.is_confirmed(second)?] {
            [true, true] => &[],
            [true, false] => &[ONLY_FIRST],
            [false, true] => &[ONLY_SECOND],
            [false, false] => &[SendMode::InTurn(&[]), ONLY_FIRST, ONLY_SECOND],
        })
    }

    /// Whether a racer's response is good, and has a structure that it has in some order. A tried refusal needs only the latter.
    fn is_confirmed(&self, racer: &RunResponse) -> Result<bool, String> {
        let own = shape(&racer.answer);
        let is_carried_out = racer.answer.is_success() || self.trial.tries_refusal;
        Ok(is_carried_out && self.in_some_order(racer.id, |baseline| shape(&baseline.answer) == own)?)
    }

    fn has_error_of_race(&self, racers: [&RunResponse; 2]) -> Result<bool, String> {
        let is_error = |response: &RunResponse| response.answer.is_unhandled();
        for racer in racers {
            if is_error(racer) && !self.in_some_order(racer.id, is_error)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether a racer gets such a response in some baseline order.
    fn in_some_order(&self, id: u32, is_such: impl Fn(&RunResponse) -> bool) -> Result<bool, String> {
        for mode in self.orders() {
            let is_match = |it: &RunResponse| it.id == id && matches!(it.part, Part::Tried(_)) && is_such(it);
            if self.baseline(mode)?.responses.iter().any(is_match) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether sending the rival before the job is a valid baseline. The rival may change what the job does. It is not valid if the
    /// job does everything as usual, and only undoes what the rival did.
    fn may_come_before_work(&self) -> Result<bool, String> {
        if self.hold().is_none_or(|hold| hold.start_of_work.is_none()) {
            return Ok(false);
        }
        let in_order = self.baseline(IN_ORDER)?;
        let Fit::Fails(early) = self.fit(&*self.baseline(SendMode::BeforeWork)?, &in_order, IN_ORDER) else {
            return Ok(true);
        };
        let of_rival = self.rules.between(&*self.baseline(ONLY_FIRST)?, &in_order);
        // Jobs may be merged: two changes cause one mail.
        Ok(only_lacks_calls(&early) || !early.differences.iter().all(|it| of_rival.contains(it)))
    }

    /// Whether a job has made its calls, and then left the state alone because of a rival that may also come after it.
    fn was_cut_short(&self, mismatches: &[Mismatch]) -> Result<bool, String> {
        let differs_only = |mode, in_calls: bool| {
            let mismatch = mismatches.iter().find(|it| it.mode == mode);
            mismatch.is_some_and(|it| it.differences.iter().all(|it| excess_of(it).is_some() == in_calls))
        };
        let may_come_after = racer(&*self.baseline(IN_ORDER)?, 1).is_some_and(|rival| rival.answer.is_success());
        // It has the calls of the order in which the job comes first, and the state of that in which the rival does.
        Ok(may_come_after && differs_only(IN_ORDER, false) && differs_only(SendMode::BeforeWork, true))
    }

    /// How the successful responses to the racers differ from the baseline's. Two copies may have swapped theirs.
    fn between_racers(&self, [run, baseline]: [&ScriptRun; 2], racers: [&RunResponse; 2]) -> Vec<Difference> {
        let paired_with = |places: [usize; 2]| {
            let mut differences = Vec::new();
            for (own, place) in racers.into_iter().zip(places) {
                if let Some(other) = racer(baseline, place).filter(|_| own.answer.is_success() && !own.is_read) {
                    differences.extend(self.rules.between_responses([run, baseline], [own, other]));
                }
            }
            differences
        };
        let straight = paired_with([0, 1]);
        if self.trial.races_copy() && !straight.is_empty() {
            return std::cmp::min_by_key(straight, paired_with([1, 0]), Vec::len);
        }
        straight
    }

    /// Keeps the verdict `created_twice` if the responses alone give it, although rows or calls show the damage too.
    fn verdict_on_state(&self, racers: [&RunResponse; 2], mismatches: &[Mismatch]) -> Result<Verdict, String> {
        let reads_agree = mismatches.iter().any(|it| !it.differences.iter().any(is_of_response));
        if reads_agree && self.trial.races_copy() && self.verdict_on_responses(racers)? == Verdict::CreatedTwice {
            return Ok(Verdict::CreatedTwice);
        }
        Ok(Verdict::AsIfInTurn)
    }

    fn verdict_on_responses(&self, racers: [&RunResponse; 2]) -> Result<Verdict, String> {
        if self.trial.races_copy() {
            // A second PUT may also fail because the first has used something up, such as an upload.
            let is_refusal = |it: &RunResponse| {
                if it.line.starts_with("POST ") { !it.answer.is_good() } else { matches!(it.answer.status, 409 | 412) }
            };
            if racers.iter().all(|it| it.answer.status == 201)
                && racer(&*self.baseline(IN_ORDER)?, 1).is_some_and(is_refusal)
            {
                return Ok(Verdict::CreatedTwice);
            }
            if self.should_refuse_a_copy(racers)? {
                return Ok(Verdict::OneIsRefused);
            }
        } else if self.orders().len() == 2
            && self.is_refused_when_last(racers[1], [IN_ORDER, REVERSED, ONLY_FIRST])?
            && self.is_refused_when_last(racers[0], [REVERSED, IN_ORDER, ONLY_SECOND])?
        {
            return Ok(Verdict::OneIsRefused);
        }
        Ok(Verdict::AnswersOnly)
    }

    /// Whether both copies were confirmed, although the second is refused when they are sent one after the other.
    fn should_refuse_a_copy(&self, racers: [&RunResponse; 2]) -> Result<bool, String> {
        let in_turn = self.baseline(IN_ORDER)?;
        let (Some(first), Some(second)) = (racer(&in_turn, 0), racer(&in_turn, 1)) else { return Ok(false) };
        let (confirmation, repeat) = (&first.answer, &second.answer);
        let confirms =
            |own: &Answer| own.is_good() && own.has_shape_of(confirmation) && !repeats::is_refused(own, confirmation);
        let are_confirmed = racers.iter().all(|it| confirms(&it.answer));
        // A 404 for deleting what is already gone is not a real refusal.
        let is_gone = second.line.starts_with("DELETE ") && matches!(repeat.status, 404 | 410);
        if !are_confirmed || is_gone || repeat.has_failed() {
            return Ok(false);
        }
        if !repeat.is_good() {
            return Ok(true);
        }
        Ok(repeats::is_refused(repeat, confirmation)
            && matches!(self.best_fit(&in_turn, &[ONLY_FIRST])?, Fit::Explains(_)))
    }

    /// Whether a racer was confirmed as when it comes first, although it is refused when it comes last. The modes are the baselines
    /// in which it comes last, comes first, and is not sent. A good status is a refusal only if the request then changes nothing.
    fn is_refused_when_last(&self, own: &RunResponse, [last, first, without]: [SendMode; 3]) -> Result<bool, String> {
        let (as_last, as_first) = (self.baseline(last)?, self.baseline(first)?);
        let Some((refusal, confirmation)) = as_last.of(own.part).zip(as_first.of(own.part)).next() else {
            return Ok(false);
        };
        let [own_shape, refused, confirmed] = [own, refusal, confirmation].map(|it| shape(&it.answer));
        if !own.answer.is_success() || own_shape != confirmed || refused == confirmed {
            return Ok(false);
        }
        let is_repeat = self.are_racers_equal() && refusal.answer.is_good();
        if is_repeat && !repeats::is_refused(&refusal.answer, &confirmation.answer) {
            return Ok(false);
        }
        Ok(!refusal.answer.is_success() || matches!(self.best_fit(&as_last, &[without])?, Fit::Explains(_)))
    }

    /// Whether the test itself sends one request twice, and these two race.
    fn are_racers_equal(&self) -> bool {
        let [first, second] = [0, 1].map(|place| {
            let request = self.trial.request(self.trial.tried[place])?;
            Some((&request.method, &request.path, &request.headers, &request.body))
        });
        first == second
    }
}

impl Search {
    const fn explains_state(&self) -> bool {
        self.is_explained || !self.of_responses.is_empty()
    }

    const fn is_over(&self) -> bool {
        self.is_explained && self.warning.is_none()
    }
}

pub(super) fn racer(run: &ScriptRun, place: usize) -> Option<&RunResponse> {
    run.of(Part::Tried(place)).next()
}

/// When the later of the racers has got its response.
fn end_of_racers_us(run: &ScriptRun) -> u64 {
    let times = [0, 1].map(|place| run.answered_us.get(&racer(run, place)?.operation).copied());
    times.into_iter().flatten().max().unwrap_or_default()
}

pub(super) fn only_lacks_calls(mismatch: &Mismatch) -> bool {
    mismatch.differences.iter().all(|it| excess_of(it) == Some(CallExcess::Missing))
}
