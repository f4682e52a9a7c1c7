//! Judges the trials of scheduled jobs, hours after the job, when all leases have expired.
//!
//! | the job | must end as if | or else |
//! |---|---|---|
//! | waits for its peer | the two had run in turn | `job_runs_once` |
//! | waits for a request | that had come before it or after it, or not at all if it was refused | `as_if_in_turn` |
//! | is killed | it had not been | `job_is_resumed` |
//!
//! What also changes with a longer wait does not count. After a kill, neither does what any restart changes. A kill that only
//! loses or repeats the last call is a warning: without an idempotency key, a job must risk one or the other.
//!
//! A baseline can be wrong itself: see [`repeated_call`].

use dacapo_harness::{Plan, plans::plan::Trial};

use super::{
    Anomaly, Conditions, IN_ORDER, Judge, Judgement, Mismatch, ONLY_FIRST, Verdict,
    weight::{Fit, excess_of},
};
use crate::{
    script::{
        Access, AccessKind, Call, HOURS_US, LONG_REST_US, Part, Resource, ScriptRun, SendMode, hours::LONG_BEFORE_JOB,
        in_words,
    },
    trials::{
        choose::crashes,
        circumstances::Account,
        compare::{CallExcess, Difference, Rules},
    },
};

/// The reads of one run of a job come within this time before its call.
const ONE_RUN_US: u64 = 500_000;

/// A call that a job makes although it was made already.
pub(in crate::trials) struct Repeat<'a> {
    pub(in crate::trials) access: &'a Access,
    differences: Vec<Difference>,
}

/// Finds, in a trace of timers, a call that the tried request made successfully, and that the very next run of a job repeats.
///
/// The call must occur exactly twice with the same response, so it is neither a heartbeat nor a poll. A call is taken as an intended
/// reminder if the job skipped a run before it, or if it is a mail that comes minutes later.
pub(crate) fn repeated_call<'a>(run: &'a ScriptRun, rules: &Rules) -> Option<Repeat<'a>> {
    let is_call = |it: &&Access| it.reads.iter().chain(&it.writes).any(|it| matches!(it, Resource::Provider(_)));
    let own: Vec<&Access> = run.accesses.iter().filter(|it| it.request.0 == Part::Tried(0)).collect();
    let accesses: Vec<&Access> = own.iter().copied().filter(is_call).collect();
    let calls: Vec<(usize, &Call)> =
        run.calls.iter().enumerate().filter(|it| it.1.request.0 == Part::Tried(0)).collect();
    // Both lists hold the same calls in the same order: one with their times, the other with their contents.
    if accesses.len() != calls.len() {
        return None;
    }
    (0..calls.len()).filter(|first| accesses[*first].late_us.is_none()).find_map(|first| {
        let equal: Vec<usize> = (0..calls.len()).filter(|other| are_equal(calls[first].1, calls[*other].1)).collect();
        let [_, second] = equal[..] else { return None };
        let (access, (position, call)) = (accesses[second], calls[second]);
        let is_reminder = call.method == "MAIL" && access.late_us > Some(LONG_REST_US);
        if is_reminder || !is_of_next_poll(&own, access) {
            return None;
        }
        let differences = rules.surplus_of_call(run, position);
        (!differences.is_empty()).then_some(Repeat { access, differences })
    })
}

/// Whether both have succeeded, and are equal but for the ids in their responses.
fn are_equal(one: &Call, other: &Call) -> bool {
    fn words(call: &Call) -> impl Iterator<Item = &str> {
        call.response.split(|it: char| !it.is_alphanumeric()).filter(|word| !word.contains(char::is_numeric))
    }
    (&one.provider, &one.method, &one.path, &one.body) == (&other.provider, &other.method, &other.path, &other.body)
        && [one, other].iter().all(|call| (200..300).contains(&call.status))
        && words(one).eq(words(other))
}

/// Whether a call follows a read that its host makes for the first time since the response, and again later.
fn is_of_next_poll(all: &[&Access], call: &Access) -> bool {
    let Some(call_us) = call.late_us else { return false };
    let reads = || all.iter().filter(|it| it.kind == AccessKind::Read).filter_map(|it| Some((&it.name, it.late_us?)));
    let began_us = call_us.saturating_sub(ONE_RUN_US);
    reads().filter(|(_, at_us)| (began_us..=call_us).contains(at_us)).any(|(poll, _)| {
        let times = || reads().filter(|(name, _)| *name == poll).map(|(_, at_us)| at_us);
        times().all(|at_us| at_us >= began_us) && times().any(|at_us| at_us > call_us + LONG_REST_US)
    })
}

impl Judge<'_> {
    pub(super) fn scheduled(&mut self, run: &ScriptRun) -> Judgement {
        if run.hit.is_none() && run.fault_step.is_none() {
            return Ok(Some(Anomaly::bare(Verdict::StepIsMissed)));
        }
        match self.hold() {
            None => self.killed_job(run),
            // Such a hold marks a job that has repeated its request's call in the baseline already.
            Some(hold) if hold.start_of_work.is_none() => self.job_after_request(),
            Some(_) if self.trial.tried.len() == 1 => self.job_and_peer(run),
            Some(_) => self.job_and_request(run),
        }
    }

    /// Whether the trial's only anomaly is that it lacks the call which a job repeats in baselines. That repeat has its own trial.
    pub(super) fn only_lacks_repeat_of_job(&self, anomaly: &Anomaly) -> Result<bool, String> {
        let is_repeat = |it: &Difference| excess_of(it).is_some() && it.lacks_only_a_repeat();
        let mismatch = anomaly.mismatches.iter().find(|it| it.differences.iter().all(is_repeat));
        let Some(mismatch) = mismatch else { return Ok(false) };
        let trace = (self.play)(Conditions::Timers, ONLY_FIRST, self.rest_us)?;
        let repeat = repeated_call(&trace, &self.rules);
        Ok(repeat.is_some_and(|repeat| mismatch.differences.iter().all(|it| it.has_place_of(&repeat.differences[0]))))
    }

    fn job_after_request(&self) -> Judgement {
        let trace = (self.play)(Conditions::Timers, ONLY_FIRST, self.rest_us)?;
        let Some(Repeat { differences, .. }) = repeated_call(&trace, &self.rules) else { return Ok(None) };
        // A schedule that is due anyway makes its call without the request too.
        let omitted = self.baseline(SendMode::Omitted)?;
        let caused = self.rules.between(&*self.baseline(ONLY_FIRST)?, &omitted);
        if !caused.iter().any(|it| it.has_place_of(&differences[0]) && it.surplus() >= 2) {
            return Ok(None);
        }
        Ok(Some(Anomaly {
            verdict: Verdict::JobRunsOnce,
            mismatches: vec![Mismatch { mode: ONLY_FIRST, differences }],
        }))
    }

    /// Peers that start together may also race in a baseline. So the trial is compared with the run in which one begins late.
    fn job_and_peer(&mut self, run: &ScriptRun) -> Judgement {
        let anomaly = self.anomaly_of_job(run, &[SendMode::BeforeWork], Verdict::JobRunsOnce)?;
        // A text may only say which of them has done the work.
        Ok(anomaly.filter(|anomaly| !anomaly.mismatches[0].differences.iter().all(Difference::is_of_text)))
    }

    fn job_and_request(&mut self, run: &ScriptRun) -> Judgement {
        let is_confirmed = |run: &ScriptRun| run.of(Part::Tried(1)).all(|rival| rival.answer.is_good());
        let mut modes = vec![SendMode::BeforeWork, IN_ORDER, LONG_BEFORE_JOB];
        if !is_confirmed(run) {
            modes.push(ONLY_FIRST);
        } else if !is_confirmed(&*self.baseline(IN_ORDER)?) {
            // A request that was confirmed has not come too late.
            modes.retain(|mode| *mode != IN_ORDER);
        }
        let Some(mut anomaly) = self.anomaly_of_job(run, &modes, Verdict::AsIfInTurn)? else { return Ok(None) };
        // The job has made its calls, and then left the state alone because of a request that may also come after it.
        let differs_only = |mode, in_calls: bool| {
            let mismatch = anomaly.mismatches.iter().find(|it| it.mode == mode);
            mismatch.is_some_and(|it| it.differences.iter().all(|it| excess_of(it).is_some() == in_calls))
        };
        if differs_only(IN_ORDER, false) && differs_only(SendMode::BeforeWork, true) {
            return Ok(None);
        }
        if anomaly.verdict == Verdict::AsIfInTurn && self.rests_on_doubtful_tables(&anomaly) {
            anomaly.verdict = Verdict::NoRowDiffers;
        }
        anomaly.mismatches.truncate(1);
        Ok(Some(anomaly))
    }

    fn killed_job(&mut self, run: &ScriptRun) -> Judgement {
        let Some(mut anomaly) = self.anomaly_of_job(run, &[ONLY_FIRST], Verdict::JobIsResumed)? else {
            return Ok(None);
        };
        if anomaly.verdict != Verdict::JobIsResumed {
            return Ok(Some(anomaly));
        }
        let restarted = (self.play)(Conditions::Restarted, ONLY_FIRST, self.rest_us)?;
        let mismatch = &mut anomaly.mismatches[0];
        mismatch.drop_places_of(&self.rules.between(&restarted, &*self.baseline(ONLY_FIRST)?));
        if mismatch.only_counts_attempts() {
            return Ok(None);
        }
        if mismatch.differences.iter().all(|it| excess_of(it) == Some(CallExcess::Missing)) {
            anomaly.verdict = Verdict::CallInDoubt;
        }
        Ok(Some(anomaly))
    }

    /// Returns an anomaly with `verdict`, unless one of these baselines explains the trial apart from noise and drift with time.
    fn anomaly_of_job(&mut self, run: &ScriptRun, modes: &[SendMode], verdict: Verdict) -> Judgement {
        if matches!(self.best_fit(run, modes)?, Fit::Explains(None)) {
            return Ok(None);
        }
        // With another seed, a hold would miss its step. So only runs without one show noise.
        let plain: &[SendMode] = if self.trial.tried.len() == 2 { &[IN_ORDER, LONG_BEFORE_JOB] } else { &[ONLY_FIRST] };
        for &mode in plain {
            self.learn_values([&*self.baseline(mode)?, &*(self.play)(Conditions::Varied, mode, self.rest_us)?]);
        }
        let mut anomaly = match self.best_fit(run, modes)? {
            Fit::Explains(None) => return Ok(None),
            Fit::Explains(Some(warning)) => warning,
            Fit::Fails(mismatches) => Anomaly { verdict, mismatches },
        };
        self.drop_what_drifts(&mut anomaly.mismatches)?;
        let is_explained =
            anomaly.mismatches.iter().any(|it| it.differences.iter().all(Difference::lacks_only_a_repeat));
        Ok((!is_explained).then_some(anomaly))
    }

    /// Learns noise from two baselines. Skips their calls if the counts differ, since peers may have raced in one by chance.
    fn learn_values(&mut self, runs: [&ScriptRun; 2]) {
        let [one, other] = runs.map(|run| ScriptRun {
            responses: run.responses.clone(),
            readings: run.readings.clone(),
            calls: if runs[0].calls.len() == runs[1].calls.len() { run.calls.clone() } else { Vec::new() },
            ..ScriptRun::default()
        });
        self.rules.learn([&one, &other]);
    }
}

/// The phrases for a finding. `None` unless the trial is that of a job.
pub(super) fn account(plan: &Plan, trial: &Trial, run: &ScriptRun, anomaly: &Anomaly) -> Option<Account> {
    let job = trial.job.as_ref()?;
    let held = format!("was held before its {}", run.hit.as_ref().map_or("", |hit| &hit.access));
    let (what, otherwise, pattern) = if let Some(crash) = plan.faults.first() {
        (
            format!("ran, and {}; then {} passed", crashes::describe(crash), in_words(HOURS_US)),
            "without the kill",
            "a scheduled job is not safe to interrupt. Write the effects of each item and its mark in one transaction, or \
             claim the item with a lease that runs out, and make each effect safe to repeat",
        )
    } else if let Some(rival) = run.of(Part::Tried(1)).next() {
        (
            format!("{held}, while {} got {}", rival.line, rival.answer.status),
            "if that request comes before the job",
            "a scheduled job acts on what it has read, after a request has changed that. Repeat the condition in the job's \
             write (UPDATE … WHERE), or lock the rows when it reads them (SELECT … FOR UPDATE)",
        )
    } else if anomaly.mismatches.iter().any(|mismatch| mismatch.mode == ONLY_FIRST) {
        (
            "repeated a call that the request had made itself".to_owned(),
            "from the request alone",
            "a request does the work, and also leaves it due for a scheduled job. Let only one of them do it, or give the \
             call an idempotency key",
        )
    } else {
        (
            format!("{held} until another run of it had come"),
            "if the two run in turn",
            "two runs of a scheduled job take the same work. Claim each item in one statement before acting on it (UPDATE … \
             WHERE … RETURNING, or SELECT … FOR UPDATE SKIP LOCKED), or let only one run at a time",
        )
    };
    let is_finding = matches!(anomaly.verdict, Verdict::JobRunsOnce | Verdict::JobIsResumed | Verdict::AsIfInTurn);
    Some(Account {
        done: format!("was sent, and {} later a scheduled job of {} {what}", in_words(job.due_us), job.name),
        otherwise,
        outcome: None,
        pattern: is_finding.then(|| pattern.to_owned()),
    })
}
