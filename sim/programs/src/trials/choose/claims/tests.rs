//! What becomes of made-up requests.

use dacapo_harness::{basics::draw::Stream, plans::plan::Fixture, runs::judging::ledger::Ran};

use super::*;
use crate::trials::{
    choose::{
        analysis::without_rival,
        races::twice,
        tests::{access_set, model},
    },
    record::Cause,
    tests::exchange,
};

#[test]
fn each_request_has_one_state_and_is_tried_only_by_a_trial_that_counts() {
    const REQUESTS: [&str; 7] =
        ["GET /a", "GET /a", "POST /a", "POST /a/step1", "POST /a/step2", "PUT /b/7", "POST /search"];
    for seed in 0..200 {
        let mut stream = Stream::new(seed, "ledger");
        let (mut exchanges, mut omitted) = (Vec::new(), OmittedRequests::default());
        let all = stream.between(1, 60);
        for _ in 0..all {
            let request = *stream.pick(&REQUESTS);
            let body = if request.starts_with("GET") { 0 } else { stream.between(0, 9) };
            let mut one = exchange(&format!("{request} word{body}"), "");
            one.answer.status = *stream.pick(&[200, 200, 200, 307, 409, 0]);
            match one.answer.status {
                0 => omitted.add(&one.request.method, &one.request.target, Cause::NoResponse),
                _ => exchanges.push(one),
            }
        }
        let sent = SentRequests::of(&mut exchanges, omitted);
        let (mut model, _) = TestModel::with_polls_as_waits(exchanges, &[]).expect("no read is named");
        for step in model.steps.iter_mut().filter(|step| step.changes) {
            step.access_set = access_set(stream.pick::<&str>(&["", "read:a write:a", "write:b"]));
        }
        let (targets, mut claimant, mut ran) = (model.all_targets().0, ClaimsBuilder::new(&model, &sent), Ran::new());
        for (number, target) in (1..).zip(&targets) {
            claimant.add_target(target, target.requests[0], None);
            claimant.add_trial(&twice(&model.slices(target.requests[0])[0]), Some(number));
            let results = [None, Some(None), Some(Some(Reason::new(Weight::Gap, "they have not met")))];
            ran.extend(stream.pick(&results).clone().map(|result| (number, result)));
        }
        let (ledger, counting) = (claimant.finish().settle(&ran), ran.values().filter(|it| it.is_none()).count());
        for (account, all) in [(&ledger.requests, all), (&ledger.rivals, targets.len() as u64)] {
            assert_eq!(account.tried + account.stood_for + account.only_reads + account.left_out, all, "seed {seed}");
            assert_eq!(account.entries.iter().map(|entry| entry.count).sum::<u64>(), all, "seed {seed}");
            assert_eq!(account.tried, counting as u64, "seed {seed}");
        }
        let entries = &ledger.requests.entries;
        let is_tried = |by: &str| entries.iter().any(|it| it.state == State::Tried && by.ends_with(&it.name));
        for entry in entries {
            match &entry.state {
                State::StoodFor { by } => assert!(is_tried(by), "seed {seed}"),
                State::LeftOut(reason) => assert!(!reason.why.contains("no reason"), "seed {seed}"),
                State::Tried | State::OnlyReads => {}
            }
        }
    }
}

#[test]
fn no_number_of_spellings_keeps_a_request_from_being_tried() {
    for all in [2, 30] {
        let lines: Vec<_> = (0..all).map(|n| format!("POST /cart/step{n} -> 200 -> read:cart write:cart")).collect();
        let model = model(&lines);
        let tried = model.all_targets().0.into_iter().map(|it| 1 + model.variants(&it, it.requests[0]).len());
        assert_eq!(tried.sum::<usize>(), all);
    }
}

#[test]
fn a_request_stands_only_for_those_with_its_statements() {
    let mut model = model(&["POST /rpc -> 200 -> read:rates write:cart"; 4]);
    for (step, statements) in model.steps.iter_mut().zip([[1, 2], [1, 2], [3, 2], [1, 4]]) {
        for (access, statement) in step.access_set.accesses.iter_mut().zip(statements) {
            access.statement = Some(statement);
        }
    }
    let targets = model.all_targets().0;
    assert_eq!(model.representatives(&targets[0], 1), [(1, Some(1)), (2, Some(1)), (3, Some(3))]);
    assert_eq!(targets[1].requests, [4]);
}

#[test]
fn the_pair_that_names_the_same_row_races_and_not_the_nearest() {
    let lines = ["/jars/1/fill", "/jars/2/fill", "/jars/1/take"];
    let model = model(&lines.map(|path| format!("POST {path} -> 200 -> read:jars write:jars")));
    assert!(model.pairs(&model.all_targets().0).chosen.iter().any(|pair| pair.ids == [1, 3]));
}

#[test]
fn a_racer_keeps_the_rows_that_its_rival_carries() {
    let model = model(&["POST /join -> 200 -> write:members", "POST /join -> 404 -> read:members"]);
    let mut trial = model.with_rival(&model.slices(1)[0], 2);
    trial.requests[0].fixture = Some(Fixture::new(None, Vec::new()));
    trial.tried.reverse();
    let mut single = without_rival(&trial);
    single.tidy();
    assert!(matches!(&single.requests[..], [only] if only.id == 2 && only.fixture.is_some()));
}
