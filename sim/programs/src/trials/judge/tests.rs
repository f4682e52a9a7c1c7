//! Verdicts on runs that are written down.

use std::cell::Cell;

use dacapo_core::NodeName;
use dacapo_harness::plans::plan::{Piece, Step};
use serde_json::{Value, json};

use super::*;
use crate::{
    script::{Access, AccessKind, Call, Hit, HostReport, HostRole, Reading, Resource, blank},
    trials::compare::tests::{call, response, table, trial},
};

/// Requests 1 and 2 change `seats`, and 3 reads it.
fn trying(tried: &[u32], aim: Option<Aim>) -> Trial {
    let mut trial = trial(&["POST /a", "POST /b", "GET /seats"]);
    (trial.tried, trial.look, trial.aim) = (tried.to_vec(), vec![3], aim);
    trial.state_tables.insert("seats".to_owned());
    trial
}

fn step() -> Step {
    Step::new(NodeName::of("app-0"), "call to bank".to_owned(), 1)
}

/// A run whose look shows this value.
fn showing(value: impl Into<Value>) -> ScriptRun {
    ScriptRun {
        responses: vec![response(Part::Look, 3, &json!({ "seats": value.into() }).to_string())],
        ..ScriptRun::default()
    }
}

impl ScriptRun {
    fn with_response(mut self, part: Part, id: u32, status: u16, body: &str) -> Self {
        let mut response = response(part, id, body);
        response.answer.status = status;
        self.responses.push(response);
        self.responses.sort_by_key(|response| response.part);
        self
    }

    /// The statuses of requests 1 and 2, as far as they were sent.
    fn with_statuses(self, statuses: &[u16]) -> Self {
        (0..statuses.len()).fold(self, |run, n| run.with_response(Part::Tried(n), n as u32 + 1, statuses[n], "{}"))
    }

    fn with_rows(mut self, part: Part, name: &str, rows: Value) -> Self {
        self.readings.push(Reading { part, tables: vec![table(name, "seat:key guests", rows)], unread: Vec::new() });
        self
    }

    fn with_call(mut self, change: impl FnOnce(&mut Call)) -> Self {
        self.calls.push(call("POST /charges", "amount=5"));
        change(self.calls.last_mut().unwrap());
        self.hit = Some(Hit::default());
        self
    }
}

/// `run` is the trial, also with the long rest.
fn verdict(trial: &Trial, run: impl Fn() -> ScriptRun, baseline: impl Fn(SendMode) -> ScriptRun) -> Option<Verdict> {
    let is_of_trial = |conditions| matches!(conditions, Conditions::OfTrial | Conditions::ReloadedTrial);
    let play = &|conditions, mode, _| Ok(Arc::new(if is_of_trial(conditions) { run() } else { baseline(mode) }));
    let judge = Judge { play, plan: &blank(""), trial, rules: Rules::of(trial, &[]), rest_us: REST_US };
    judge.decide(&run(), &TrialNoise::default()).unwrap().map(|anomaly| anomaly.verdict)
}

/// Each request that is sent takes a seat.
fn counting(mode: SendMode) -> ScriptRun {
    let SendMode::InTurn(order) = mode else { panic!("{mode:?}") };
    let answered = |run: ScriptRun, n: &usize| run.with_response(Part::Tried(*n), *n as u32 + 1, 200, "{}");
    order.iter().fold(showing(order.len()), answered)
}

#[test]
fn a_crash_has_judged_the_restart_of_an_application_only_if_there_was_one() {
    let trial = trying(&[1], None);
    for starts in [1, 2] {
        let host = HostReport {
            name: NodeName::of("app-0"),
            service: trial.requests[0].service.clone(),
            role: HostRole::Application,
            asked_by: [].into(),
            callers: [].into(),
            starts,
            is_running: true,
            is_lasting: true,
            said: String::new(),
        };
        let run = ScriptRun { hosts: vec![host], fault_step: Some(1), ..ScriptRun::default() };
        let is_judged = checked_properties(&trial, &run).any(|it| it == (Verdict::RestartIsHarmless.words(), true));
        assert_eq!(is_judged, starts == 2);
    }
}

#[test]
fn a_circumstance_without_a_verdict_is_a_gap() {
    let trial = trying(&[1], Some(Aim::Circumstance(Circumstance::Burst)));
    let finding = unfinished(&trial, "app-0 spins").unwrap().finding;
    assert!(finding.verdict.is_blind() && finding.summary.ends_with("is not tested: app-0 spins"));
    assert!(unfinished(&trying(&[1, 2], None), "").is_none());
    assert_eq!(finding.severity, Severity::Gap);
}

#[test]
fn a_read_that_fails_without_its_object_excuses_no_half_of_that_object() {
    let (trial, half) = (&trying(&[1], None), showing("half"));
    let lost = Arc::new(ScriptRun::default().with_response(Part::Look, 3, 500, "{}"));
    let play = &|_, _, _| Ok(Arc::clone(&lost));
    let judge = Judge { play, plan: &blank(""), trial, rules: Rules::of(trial, &[]), rest_us: REST_US };
    let mismatch = Mismatch { mode: SendMode::Lost, differences: judge.rules.between(&half, &lost) };
    let anomaly = Anomaly::of(Verdict::AllOrNothing, mismatch);
    assert!(judge.error_of_baseline(&half, Some(&anomaly), &[]).unwrap().is_none());
}

#[test]
fn a_good_status_is_a_refusal_only_with_another_structure_and_without_an_effect() {
    let race = |seats: u32, body: &'static str| {
        let run = || showing(seats).with_statuses(&[200]).with_response(Part::Tried(1), 2, 200, body);
        verdict(&trying(&[1, 2], None), run, counting)
    };
    assert_eq!(race(2, "{}"), None);
    assert_eq!(race(1, "{}"), Some(Verdict::AsIfInTurn));
    assert_eq!(race(1, r#"{"sorry":["busy"]}"#), None);
    assert_eq!(race(0, r#"{"sorry":["busy"]}"#), Some(Verdict::AsIfInTurn));
}

#[test]
fn later_requests_may_carry_the_renewed_cookie_of_either_copy() {
    let mut trial = trying(&[2, 2], None);
    let cookie = Piece::Flow { from: vec![2, 1], place: "cookie.sid".to_owned(), is_encoded: false, or: String::new() };
    trial.requests[2].headers.push(("cookie".to_owned(), vec![cookie]));
    let page = |message: &str, taken: u32| {
        let run = showing(json!({ "message": message, "taken": taken }));
        run.with_response(Part::Tried(0), 2, 200, "{}").with_response(Part::Tried(1), 2, 200, "{}")
    };
    let baseline = |mode| page(if mode == REVERSED { "exists" } else { "added" }, 1);
    for message in ["added", "exists"] {
        assert_eq!(verdict(&trial, || page(message, 1), baseline), None);
        assert_eq!(verdict(&trial, || page(message, 2), baseline), Some(Verdict::AsIfInTurn));
    }
}

#[test]
fn a_look_with_a_value_that_is_not_valid_yet_is_no_evidence_against_a_race() {
    let judged = |early: &'static str| {
        let looking = |seats: &str| {
            let mut run = showing(seats).with_statuses(&[200, 200]);
            run.responses.iter_mut().for_each(|response| response.is_guessed = response.part == Part::Look);
            run
        };
        let play = &|conditions, _, _| {
            Ok(Arc::new(match conditions {
                Conditions::OfTrial => looking("refused"),
                Conditions::Hurried(_) => looking(early),
                _ => looking("free"),
            }))
        };
        let trial = &trying(&[1, 2], None);
        let judge = Judge { play, plan: &blank(""), trial, rules: Rules::of(trial, &[]), rest_us: REST_US };
        judge.decide(&looking("refused"), &TrialNoise::default()).unwrap().map(|anomaly| anomaly.verdict)
    };
    assert_eq!([judged("refused"), judged("free")], [None, Some(Verdict::AsIfInTurn)]);
}

#[test]
fn a_500_that_only_a_race_causes_is_a_violation_and_other_refusals_are_not() {
    let trial = trying(&[1, 2], None);
    let losing_with = |status| move || showing(1).with_statuses(&[200, status]);
    assert_eq!(verdict(&trial, losing_with(500), counting), Some(Verdict::NoErrorInRace));
    assert_eq!(verdict(&trial, losing_with(500), |_| losing_with(500)()), None);
    assert_eq!(verdict(&trial, losing_with(0), counting), Some(Verdict::NoErrorInRace));
    for status in [409, 429, 503] {
        assert_eq!(verdict(&trial, losing_with(status), counting), None);
    }
    assert_eq!(severity_of(Verdict::OneIsRefused, &trial), Severity::Violation);
    assert_eq!(severity_of(Verdict::OneIsRefused, &trying(&[1, 1], None)), Severity::Gap);
    assert_eq!(severity_of(Verdict::NoErrorInRace, &trial), Severity::Violation);
    for verdict in [Verdict::CallInDoubt, Verdict::BookkeepingDiffers] {
        assert_eq!(severity_of(verdict, &trial), Severity::Warning);
    }
}

#[test]
fn a_host_has_started_if_it_takes_requests_and_only_the_crashed_route_is_silent() {
    let mut trial = trying(&[1], None);
    trial.route = trial.requests[0].route.clone();
    let retried = || ScriptRun::default().with_response(Part::Retry, 1, 0, Answer::TOO_LATE);
    assert!(stays_silent(&trial, &ScriptRun::default().with_response(Part::Retry, 1, 0, "connection refused")));
    assert!(!stays_silent(&trial, &retried()));
    assert!(stays_silent(&trial, &retried().with_response(Part::Look, 3, 0, Answer::TOO_LATE)));
    assert!(!stays_silent(&trial, &retried().with_response(Part::Look, 3, 200, "{}")));
}

#[test]
fn two_confirmations_are_a_finding_only_if_every_order_refuses_one() {
    let with_reversed = |statuses: [u16; 2]| {
        let baseline = |mode| showing(1).with_statuses(&if mode == REVERSED { statuses } else { [200, 409] });
        verdict(&trying(&[1, 2], None), || showing(1).with_statuses(&[200, 200]), baseline)
    };
    assert_eq!(with_reversed([409, 200]), Some(Verdict::OneIsRefused));
    assert_eq!(with_reversed([200, 200]), None);
}

#[test]
fn wrong_rows_only_warn_in_bookkeeping_or_if_repaired_and_a_deletion_repairs_nothing() {
    let ending_with = |name: &'static str, [own, baseline]: [Value; 2]| {
        let run = |guests: u32, last: &Value| {
            let looked = counting(IN_ORDER).with_rows(Part::Look, name, json!([["a", guests]]));
            looked.with_rows(Part::After, name, last.clone())
        };
        verdict(&trying(&[1, 2], None), || run(1, &own), |_| run(2, &baseline))
    };
    let (wrong, right) = (|| json!([["a", 1]]), || json!([["a", 2]]));
    assert_eq!(ending_with("seats", [wrong(), right()]), Some(Verdict::AsIfInTurn));
    assert_eq!(ending_with("visits", [wrong(), right()]), Some(Verdict::BookkeepingDiffers));
    assert_eq!(ending_with("seats", [right(), right()]), Some(Verdict::RepairedLater));
    assert_eq!(ending_with("seats", [json!([]), json!([])]), Some(Verdict::AsIfInTurn));
}

#[test]
fn rows_that_are_not_compared_at_the_end_are_not_repaired() {
    let with_guests = |guests: u32| {
        let looked = counting(IN_ORDER).with_rows(Part::Look, "seats", json!([["a", guests]]));
        looked.with_rows(Part::After, "seats", json!([["a", guests]]))
    };
    let unread = || {
        let mut run = with_guests(1);
        run.readings[1].unread.push(("db".to_owned(), "it is locked".to_owned()));
        run
    };
    assert_eq!(verdict(&trying(&[1, 2], None), unread, |_| with_guests(2)), Some(Verdict::AsIfInTurn));
    let misled = |guests: u32, issued: &str| {
        let mut run = with_guests(guests).with_response(Part::After, 2, 200, issued);
        let change = run.responses.last_mut().unwrap();
        (change.is_read, change.fixed_ids) = (false, BTreeSet::from([2]));
        run
    };
    let found = verdict(&trying(&[1, 2], None), || misled(1, r#"{"id":3}"#), |_| misled(2, r#"{"id":2}"#));
    assert_eq!(found, Some(Verdict::AsIfInTurn));
}

#[test]
fn rows_do_not_rename_what_later_responses_show() {
    let run = |guests: u32, status: u16| {
        let looked = counting(ONLY_FIRST).with_rows(Part::Look, "seats", json!([["a", guests]]));
        ScriptRun { fault_step: Some(1), ..looked.with_response(Part::After, 2, status, "{}") }
    };
    assert_eq!(verdict(&trying(&[1], None), || run(0, 409), |_| run(1, 200)), Some(Verdict::WorksAgain));
    assert_eq!(verdict(&trying(&[1], None), || run(0, 200), |_| run(1, 200)), Some(Verdict::ConfirmedIsDone));
}

#[test]
fn rows_do_not_rename_what_is_created_twice() {
    let run = |guests: u32, status: u16| {
        let raced = showing(1).with_statuses(&[201]).with_response(Part::Tried(1), 1, status, "{}");
        raced.with_rows(Part::Look, "seats", json!([["a", guests]]))
    };
    assert_eq!(verdict(&trying(&[1, 1], None), || run(2, 201), |_| run(1, 409)), Some(Verdict::CreatedTwice));
    assert_eq!(verdict(&trying(&[1, 1], None), || run(2, 201), |_| run(1, 201)), Some(Verdict::AsIfInTurn));
}

#[test]
fn other_responses_to_racers_hide_no_warning_about_rows() {
    let run = |guests: u32, status: u16| {
        showing(1).with_statuses(&[200, status]).with_rows(Part::Look, "visits", json!([["a", guests]]))
    };
    assert_eq!(verdict(&trying(&[1, 2], None), || run(1, 200), |_| run(1, 202)), Some(Verdict::AnswersOnly));
    assert_eq!(verdict(&trying(&[1, 2], None), || run(2, 200), |_| run(1, 202)), Some(Verdict::BookkeepingDiffers));
}

#[test]
fn a_call_in_doubt_may_come_again_without_a_key_unless_it_pays_but_never_with_a_new_one() {
    let with_keys = |path: &str, keys: [Option<&str>; 2]| {
        let [first, second] = keys.map(|key| key.map(str::to_owned));
        let with_call = |run: ScriptRun, key: &Option<String>, is_in_doubt| {
            run.with_call(|it| (it.path, it.idempotency_key, it.is_in_doubt) = (path.into(), key.clone(), is_in_doubt))
        };
        let once = |is_in_doubt| with_call(counting(ONLY_FIRST), &first, is_in_doubt);
        let twice = || with_call(once(true), &second, false);
        verdict(&trying(&[1], Some(Aim::Silence(step()))), twice, |_| once(false))
    };
    assert_eq!(with_keys("/charges", [Some("a"), Some("a")]), None);
    assert_eq!(with_keys("/charges", [None, None]), Some(Verdict::PaidOnce));
    assert_eq!(with_keys("/mails", [None, None]), Some(Verdict::CallInDoubt));
    assert_eq!(with_keys("/mails", [Some("a"), Some("b")]), Some(Verdict::ConfirmedIsDone));
}

#[test]
fn a_failed_call_is_dropped_or_recorded_or_leaves_its_work_undone() {
    let leaving = |state: &'static str, writes_afterwards: bool| {
        let access = |step, resource| Access {
            link: None,
            request: (Part::Tried(0), 1),
            late_us: None,
            step,
            moment: 0,
            kind: AccessKind::Write,
            reads: BTreeSet::new(),
            writes: BTreeSet::from_iter(resource),
            verb: String::new(),
            name: String::new(),
            ..Access::default()
        };
        let run = || {
            let mut accesses =
                vec![access(None, Some(Resource::Table("seats".to_owned()))), access(Some(step()), None)];
            accesses.rotate_left(writes_afterwards.into());
            let run = ScriptRun { accesses, ..showing(state).with_statuses(&[200]) };
            run.with_call(|it| (it.has_arrived, it.is_in_doubt) = (false, true))
        };
        let baseline = |_| showing("paid").with_statuses(&[200]).with_call(|_| {});
        verdict(&trying(&[1], Some(Aim::Unavailable(step()))), run, baseline)
    };
    assert_eq!(leaving("paid", true), Some(Verdict::NoCallDropped));
    assert_eq!(leaving("failed", true), Some(Verdict::FailureIsRecorded));
    assert_eq!(leaving("pending", false), Some(Verdict::ConfirmedIsDone));
}

#[test]
fn a_rival_may_stop_a_job_but_a_job_may_not_undo_its_rival() {
    let mut hold = Hold::of(step());
    (hold.is_in_background, hold.start_of_work) = (true, Some(step()));
    let if_rival_comes_first = |state: &'static str| {
        let run = |mode| match mode {
            ONLY_FIRST => showing("labelled").with_statuses(&[200]),
            SendMode::InTurn(_) => showing("returned").with_statuses(&[200, 200]),
            _ => showing(state).with_statuses(&[200, 200]),
        };
        verdict(&trying(&[1, 2], Some(Aim::Hold(hold.clone()))), || run(SendMode::AsTried), run)
    };
    assert_eq!(if_rival_comes_first("cancelled"), None);
    assert_eq!(if_rival_comes_first("labelled"), Some(Verdict::AsIfInTurn));
}

#[test]
fn a_hold_is_no_race_once_its_sender_has_timed_out_and_warns_if_its_step_never_comes() {
    let trial = trying(&[1, 2], Some(Aim::Hold(Hold::of(step()))));
    let held = |is_given_up| ScriptRun {
        hit: Some(Hit { is_given_up, ..Hit::default() }),
        ..showing(1).with_statuses(&[200, 200])
    };
    assert_eq!(verdict(&trial, || held(false), counting), Some(Verdict::AsIfInTurn));
    assert_eq!(verdict(&trial, || held(true), counting), None);
    assert!(missed_step(&trial, &held(false)).is_none());
    assert!(missed_step(&trial, &counting(IN_ORDER)).is_some());
    assert!(missed_step(&trying(&[1, 2], None), &counting(IN_ORDER)).is_none());
}

#[test]
fn a_webhook_that_counts_twice_is_a_violation_only_if_it_is_named() {
    for (is_named, severity) in [(true, Severity::Violation), (false, Severity::Warning)] {
        let trial = trying(&[1, 1], Some(Aim::Twice { is_named }));
        assert_eq!(verdict(&trial, || counting(IN_ORDER), counting), Some(Verdict::TwiceAsOnce));
        assert_eq!(severity_of(Verdict::TwiceAsOnce, &trial), severity);
    }
}

#[test]
fn each_violation_gets_its_own_long_rest_whatever_was_judged_before() {
    let (trial, trial_noise, repeats) = (&trying(&[1, 2], None), TrialNoise::default(), Cell::new(0));
    for (seed, seats, expected) in [(2, 1, 1), (3, 1, 2), (4, 0, 3)] {
        let run = || showing(seats).with_statuses(&[200, 200]);
        let play = &|conditions, mode, _| {
            let is_repeat = conditions == Conditions::OfTrial;
            repeats.set(repeats.get() + u32::from(is_repeat));
            Ok(Arc::new(if is_repeat { run() } else { counting(mode) }))
        };
        let judge =
            Judge { play, plan: &Plan { seed, ..blank("") }, trial, rules: Rules::of(trial, &[]), rest_us: REST_US };
        assert_eq!(judge.decide(&run(), &trial_noise).unwrap().unwrap().verdict, Verdict::AsIfInTurn);
        assert_eq!(repeats.get(), expected, "seed {seed}");
    }
}

#[test]
fn a_store_that_only_the_trial_cannot_read_is_a_warning() {
    let locked = || {
        let unread = vec![("db".to_owned(), "it is locked".to_owned())];
        ScriptRun { readings: vec![Reading { part: Part::Look, tables: Vec::new(), unread }], ..counting(IN_ORDER) }
    };
    assert_eq!(verdict(&trying(&[1, 2], None), locked, counting), Some(Verdict::RowsUnread));
    assert_eq!(verdict(&trying(&[1, 2], None), locked, |_| locked()), None);
}

#[test]
fn noise_that_only_a_trial_shows_is_no_violation_and_is_listed() {
    let (trial, trial_noise) = (trying(&[1, 2], None), TrialNoise::default());
    let run = |seats: u32| showing(seats).with_statuses(&[200, 200]);
    let play = &|conditions, _, _| Ok(Arc::new(run(if conditions == Conditions::Varied { 7 } else { 8 })));
    let judge = Judge { play, plan: &blank(""), trial: &trial, rules: Rules::of(&trial, &[]), rest_us: REST_US };
    assert!(judge.decide(&run(9), &trial_noise).unwrap().is_none());
    assert_eq!(Vec::from_iter(trial_noise.noise().clone()), ["seats of GET /seats"]);
}

#[test]
fn a_retry_that_fixes_the_state_does_not_hide_that_it_charges_again() {
    let with_charges = |charges: usize| {
        let retried = |state: &str| showing(state).with_statuses(&[503]).with_response(Part::Retry, 1, 200, "{}");
        let run = || (0..charges).fold(retried("paying"), |run, n| run.with_call(|it| it.is_in_doubt = n == 0));
        verdict(&trying(&[1], Some(Aim::Silence(step()))), run, |_| retried("open").with_call(|_| {}))
    };
    assert_eq!(with_charges(1), Some(Verdict::MendedByRetry));
    assert_eq!(with_charges(2), Some(Verdict::PaidOnce));
}

#[test]
fn two_confirmed_copies_are_a_finding_if_the_second_is_refused_in_turn() {
    let copies = |first: u16, (second, body): (u16, &str)| {
        showing(1).with_statuses(&[first]).with_response(Part::Tried(1), 1, second, body)
    };
    let trial = trying(&[1, 1], None);
    for (first, repeat, expected) in [
        (200, (409, "{}"), Verdict::OneIsRefused),
        (204, (400, "{}"), Verdict::OneIsRefused),
        (200, (200, r#"{"error":"taken"}"#), Verdict::OneIsRefused),
        (201, (200, "{}"), Verdict::AnswersOnly),
    ] {
        assert_eq!(verdict(&trial, || copies(first, (first, "{}")), |_| copies(first, repeat)), Some(expected));
    }
}

#[test]
fn a_repeat_with_a_good_status_is_refused_only_if_it_says_so() {
    const LIKED: &str = r#"{"liked":true}"#;
    for (first, repeat, expected) in [
        (LIKED, r#"{"liked":true,"already":true}"#, Verdict::AnswersOnly),
        (LIKED, r#"{"message":"already liked","error":null}"#, Verdict::AnswersOnly),
        (LIKED, "", Verdict::AnswersOnly),
        (r#"{"created":true}"#, r#"{"created":false}"#, Verdict::AnswersOnly),
        (r#"{"cached":false}"#, r#"{"cached":true}"#, Verdict::AnswersOnly),
        (r#"{"added":["a"]}"#, r#"{"added":[]}"#, Verdict::AnswersOnly),
        (LIKED, r#"{"liked":true,"error":"twice"}"#, Verdict::OneIsRefused),
        (LIKED, r#"{"liked":false}"#, Verdict::OneIsRefused),
        (r#"{"status":"ok"}"#, r#"{"status":"rejected"}"#, Verdict::OneIsRefused),
        (r#"{"book":{"userErrors":[]}}"#, r#"{"book":{"userErrors":["taken"]}}"#, Verdict::OneIsRefused),
    ] {
        let copies = |second: &str| {
            showing(1).with_response(Part::Tried(0), 1, 200, first).with_response(Part::Tried(1), 1, 200, second)
        };
        assert_eq!(verdict(&trying(&[1, 1], None), || copies(first), |_| copies(repeat)), Some(expected), "{repeat}");
    }
}

#[test]
fn events_fail_every_campaign_only_if_an_outcome_is_missing() {
    let logged = |counts: [usize; 3]| {
        let mut tables = Vec::new();
        for (event_type, count) in ["Taken", "Rejected", "Released"].into_iter().zip(counts) {
            let rows = vec![json!(["pen", 1]); count];
            tables.push(table(&Trial::table_of_events(event_type), "key data", rows.into()));
        }
        ScriptRun { readings: vec![Reading { part: Part::Look, tables, unread: Vec::new() }], ..counting(IN_ORDER) }
    };
    // An earlier request has released something.
    let baseline = |mode| logged(if mode == SendMode::InTurn(&[]) { [0, 0, 1] } else { [1, 1, 1] });
    for (counts, expected) in [
        ([2, 0, 1], Verdict::AsIfInTurn),
        ([2, 0, 2], Verdict::NoRowDiffers),
        ([2, 1, 1], Verdict::NoRowDiffers),
        ([1, 0, 1], Verdict::NoRowDiffers),
    ] {
        assert_eq!(verdict(&trying(&[1, 2], None), || logged(counts), baseline), Some(expected), "{counts:?}");
    }
}

#[test]
fn an_event_too_many_is_a_finding_unless_time_alone_keeps_bringing_its_type() {
    let with_events = |number: u64| {
        let rows = vec![json!(["pen", 1]); number as usize];
        counting(IN_ORDER).with_rows(Part::Look, &Trial::table_of_events("Taken"), rows.into())
    };
    for (most_by_time, expected) in [(0, Some(Verdict::NoRowDiffers)), (1, Some(Verdict::NoRowDiffers)), (2, None)] {
        let play = &|conditions, _, rest_us: u64| {
            let of_requests = if conditions == Conditions::OfTrial { 2 } else { 1 };
            Ok(Arc::new(with_events(of_requests + (rest_us / LONG_REST_US).min(most_by_time))))
        };
        let trial = &trying(&[1, 2], None);
        let judge = Judge { play, plan: &blank(""), trial, rules: Rules::of(trial, &[]), rest_us: REST_US };
        assert_eq!(judge.decide(&with_events(2), &TrialNoise::default()).unwrap().map(|it| it.verdict), expected);
    }
}
