//! Suites with fixtures, without any run.

use std::sync::Arc;

use dacapo_harness::plans::plan::{Piece, TableRows};
use serde_json::json;

use super::{
    check::{self, Handling, Miss},
    keys::Variables,
    reasons::Reason,
    selection::{Attempt, Selection},
};
use crate::{
    script::{Answer, LoadFailure, Move, REST_US, Resource, Script, SendMode},
    trials::{
        learn::{TestModel, routes},
        record::{Exchange, InProcess, REQUESTS_MAX, Resize, har},
        tests::{exchange, hosts},
    },
};

/// The requests of a case. Each POST writes `jars`.
fn case(requests: &[&str]) -> Vec<Exchange> {
    let mut table = TableRows::default();
    (table.table, table.columns, table.rows) = ("jars".into(), vec!["id".into()], vec![vec![json!(7)]]);
    let rows = vec![Arc::new(table)];
    let mut all: Vec<Exchange> = requests.iter().map(|request| exchange(request, "{}")).collect();
    for Exchange { request, context, .. } in &mut all {
        let written = (request.method == "POST").then(|| "jars".to_owned()).into_iter().collect();
        context.client = Some(InProcess { written, rows: rows.clone(), ..InProcess::default() });
    }
    (all[0].context.fixture, all[0].context.time_us) = (Some(rows), Some(1_700_000_000_000_000));
    all
}

fn client(exchange: &mut Exchange) -> &mut InProcess {
    exchange.context.client.as_mut().expect("it is of a case")
}

/// A login, and a case that uses its token.
fn with_token() -> Vec<Exchange> {
    let mut all = [case(&["POST /login"]), case(&["POST /jars/7/fill"])].concat();
    all[0].answer.body = br#"{"token":"k7q2m9x4z1"}"#.into();
    all[1].request.headers.push(("authorization".into(), "Bearer k7q2m9x4z1".into()));
    all
}

fn targets(all: &[Exchange]) -> Vec<u32> {
    let mut model = TestModel::as_recorded(all, &[]).expect("no read is named");
    model.choose_targets(&[]);
    model.targets
}

fn miss() -> Miss {
    Miss { reason: Reason::Mock, status: 500, how: String::new(), case: "pays".into(), contrast: "\n  both".into() }
}

#[test]
fn of_two_thousand_alike_cases_one_without_a_mock_and_with_a_read_is_kept() {
    let mut all: Vec<Exchange> = (0..2_000).flat_map(|n| case(&[&format!("POST /jars/{n}/fill")])).collect();
    all.extend(
        [case(&["POST /jars/1/fill", "GET /jars"]), case(&["POST /jars/1/fill", "GET /jars"]), case(&["GET /"])]
            .concat(),
    );
    client(&mut all[2_000]).mocks.push("mail".into());
    assert_eq!(
        Selection::of(all, REQUESTS_MAX).next_attempts(),
        [Attempt { requests: vec![2_002, 2_003], lender: None }]
    );
}

#[test]
fn an_insert_and_a_delete_of_one_route_and_table_are_both_kept_and_tried() {
    let mut all = [case(&["POST /jars"]), case(&["POST /jars"]), case(&["POST /jars"])].concat();
    for (exchange, resize) in all.iter_mut().zip([Resize::Grown, Resize::Grown, Resize::Shrunk]) {
        client(exchange).resized.insert("jars".into(), resize);
    }
    assert_eq!(targets(&all), [1, 3]);
    assert_eq!(Selection::of(all, REQUESTS_MAX).next_attempts().len(), 2);
}

#[test]
fn each_route_is_tried_with_the_request_that_writes_most_before_any_is_tried_again() {
    let mut all = [case(&["POST /a"]), case(&["POST /a"]), case(&["POST /b"])].concat();
    all[1].answer.status = 201;
    client(&mut all[1]).written.insert("lids".into());
    assert_eq!(targets(&all), [2, 3, 1]);
}

#[test]
fn a_request_after_one_that_does_not_repeat_gets_its_own_rows() {
    let mut selection = Selection::of(case(&["POST /pay", "POST /refund"]), REQUESTS_MAX);
    selection.take(selection.next_attempts(), vec![Some(miss()), Some(miss())]);
    selection.take(selection.next_attempts(), vec![None]);
    assert!(selection.summary()[1].1.starts_with("1 request with a mock, such as POST /pay"));
    assert!(selection.summary()[1].1.ends_with("\nPOST /pay in pays\n  both"));
    let kept = selection.finish();
    assert!(matches!(&kept.exchanges[..], [it] if it.request.target == "/refund" && it.context.fixture.is_some()));
    assert_eq!(kept.lost_routes.keys().collect::<Vec<_>>(), ["POST /pay"]);
}

#[test]
fn a_table_that_only_other_cases_read_is_no_bookkeeping() {
    let mut all = [case(&["POST /jars", "GET /jars"]), case(&["GET /jars", "GET /lids", "GET /lids"])].concat();
    all[4].answer.body = b"[1,2]".into();
    let mut selection = Selection::of(all, REQUESTS_MAX);
    selection.take(selection.next_attempts(), vec![None, None]);
    let reads = selection.other_reads();
    assert!(matches!(&reads[..], [it] if it.answer.body == b"[1,2]" && it.context.fixture.is_some()));

    let model = TestModel { read_elsewhere: [Resource::Table("lids".to_owned())].into(), ..TestModel::default() };
    assert_eq!(Vec::from_iter(model.state_tables(&model.whole)), ["lids"]);
}

#[test]
fn a_change_that_only_the_service_queues_is_checked_again_and_kept() {
    let mut selection = Selection::of(case(&["POST /jars"]), REQUESTS_MAX);
    selection.take(selection.next_attempts(), vec![Some(Miss { status: 202, ..miss() })]);
    selection.take(selection.next_attempts(), vec![None]);
    assert!(matches!(&selection.finish().exchanges[..], [it] if it.answer.status == 202));
}

#[test]
fn kinds_beyond_the_limit_are_counted() {
    let mut selection = Selection::of([case(&["POST /a"]), case(&["POST /b"])].concat(), 1);
    selection.take(selection.next_attempts(), vec![None]);
    assert!(selection.next_attempts().is_empty() && selection.summary()[1].1.contains("1 of 2 kinds"));
}

#[test]
fn a_token_flows_into_another_test_case_only_after_the_recorded_one_was_refused() {
    let sources = |all: &[Exchange]| {
        let model = TestModel::as_recorded(all, &[]).expect("no read is named");
        (model.request(2).pieces().find_map(Piece::source), model.slices(2).remove(0).before)
    };
    assert_eq!(sources(&with_token()), (None, vec![]));
    let mut selection = Selection::of(with_token(), REQUESTS_MAX);
    selection.take(selection.next_attempts(), vec![None, Some(miss())]);
    assert_eq!(sources(&selection.exchanges_of(&selection.next_attempts()[0])), (Some(1), vec![1]));
}

#[test]
fn a_trial_stays_in_its_test_case_and_loads_it_after_the_branch_point() {
    let all = [case(&["POST /a", "GET /a"]), case(&["POST /b", "POST /c", "GET /b"]), case(&["POST /d"])].concat();
    let mut model = TestModel::as_recorded(&all, &[]).expect("no read is named");
    model.choose_targets(&[]);
    let pairs = model.pairs(&model.all_targets().0).chosen;
    assert_eq!(pairs.iter().map(|pair| pair.ids).collect::<Vec<_>>(), [[3, 4]]);
    for id in [3, 4] {
        let trial = model.slices(id).remove(0);
        assert_eq!((trial.requests.len(), &trial.look[..], trial.tables.len()), (3, &[5][..], 1));
        let mut moves = Script::of(&trial, SendMode::AsTried, REST_US).0;
        moves.retain(|step| !matches!(step, Move::Rest(_) | Move::Reach(_)));
        assert!(
            matches!(moves[..], [Move::Greet(..), Move::BranchPoint, Move::Load(3), Move::Send(_, 3), ..]),
            "{moves:?}"
        );
    }
}

fn handling(answer: &Answer) -> Handling<'_> {
    Handling { answer, writes: [].into(), writes_unnamed: false, reads: [].into(), printed: &[], unloaded: None }
}

fn first_reason(exchanges: &[Exchange], handling: &[Handling<'_>]) -> Option<Reason> {
    check::misses(exchanges, handling, &Variables::default(), &[].into()).remove(0).map(|miss| miss.reason)
}

#[test]
fn a_reason_is_named_only_with_its_evidence() {
    let reason = |status, body: &str, change: fn(&mut InProcess)| {
        let mut exchange = with_token().remove(1);
        change(client(&mut exchange));
        first_reason(&[exchange], &[handling(&Answer { status, body: body.into(), ..Answer::default() })])
    };
    assert_eq!(reason(200, "", |it| it.written.clear()), None);
    assert_eq!(reason(200, "", |_| {}), Some(Reason::Unknown));
    assert_eq!(reason(401, "", |_| {}), Some(Reason::Credentials));
    assert_eq!(reason(403, "", |it| it.forced_authentication = true), Some(Reason::ForcedAuthentication));
    assert_eq!(reason(500, "", |it| it.mocks.push("mail".into())), Some(Reason::Mock));
    assert_eq!(reason(400, "<p>The CSRF token is missing.</p>", |_| {}), Some(Reason::CsrfToken));
    assert_eq!(reason(400, "<input name=csrf>Sold out", |_| {}), Some(Reason::Unknown));
    assert_eq!(reason(409, "sold out, csrf=off", |_| {}), Some(Reason::Unknown));
    assert_eq!(reason(400, "above LIMIT", |it| it.settings.push("LIMIT".into())), Some(Reason::Settings));
    assert_eq!(reason(400, "sold out", |it| it.settings.push("LIMIT".into())), Some(Reason::Unknown));
}

#[test]
fn requests_without_the_name_of_a_case_are_not_counted_into_the_cases_of_others() {
    let mut all = case(&["POST /a", "GET /a"]);
    let mut line = |names: [&str; 2]| {
        all.iter_mut().zip(names).for_each(|(it, name)| it.context.case = name.to_owned());
        super::line_on_suite(&all)
    };
    assert_eq!(line(["", ""]), "2 requests handled in the test's own process");
    assert_eq!(
        line(["a", ""]),
        "2 requests handled in the test's own process: 1 in 1 case, and 1 whose case Dacapo cannot tell"
    );
    assert_eq!(line(["a", "b"]), "2 requests handled in the test's own process, in 2 cases");
}

#[test]
fn a_request_without_credentials_had_its_authentication_forced_unless_its_rows_are_missing() {
    let (answer, exchanges) = (Answer { status: 401, ..Answer::default() }, case(&["POST /a"]));
    assert_eq!(first_reason(&exchanges, &[handling(&answer)]), Some(Reason::ForcedAuthentication));
    let other = LoadFailure { is_of_other_kind: true, why: String::new() };
    let without_rows = Handling { unloaded: Some(&other), ..handling(&answer) };
    assert_eq!(first_reason(&exchanges, &[without_rows]), Some(Reason::OtherDatabase));
}

#[test]
fn the_other_requests_tell_an_unknown_path_and_a_harmless_mock() {
    let reason = |statuses: [u16; 3], mocked: usize| {
        let mut exchanges = case(&["POST /a", "GET /b", "GET /c"]);
        for exchange in &mut exchanges[..mocked] {
            client(exchange).mocks.push("mail".into());
        }
        let answers = statuses.map(|status| Answer { status, ..Answer::default() });
        first_reason(&exchanges, &answers.each_ref().map(handling))
    };
    assert_eq!(reason([404, 405, 200], 1), Some(Reason::UnknownPath));
    assert_eq!(reason([404, 200, 200], 1), Some(Reason::Mock));
    assert_eq!(reason([404, 200, 200], 2), Some(Reason::Unknown));
}

#[test]
fn fixtures_survive_the_file_and_a_damaged_one_is_refused() {
    let all = [case(&["POST /a", "GET /a"]), case(&["POST /b"])].concat();
    let text = har::write(&all);
    assert_eq!(har::parse(&text, &hosts()).expect("it is ours").0, all);
    for (good, bad, why) in [(r#""_fixture":[1]"#, r#""_fixture":[9]"#, "entry 3"), ("[[7]]", "[[7,8]]", "`_tables`")] {
        assert!(har::parse(&text.replace(good, bad), &hosts()).expect_err(why).contains(why));
    }
}

#[test]
fn the_patterns_of_frameworks_become_routes() {
    for pattern in ["/jars/<slug:name>/fill", "/jars/{name}/fill", "/jars/:name/fill", "/^jars/(?P<name>[^/.]+)/fill$"]
    {
        let mut all = case(&["POST /jars/honey/fill"]);
        client(&mut all[0]).route = pattern.into();
        assert_eq!(routes::of(&all), ["POST /jars/{id}/fill"]);
    }
}

#[test]
fn of_changes_that_write_no_row_one_that_names_a_row_is_kept() {
    let mut all = [case(&[r#"POST /remind {"jar":"9"}"#]), case(&[r#"POST /remind {"jar":"7"}"#])].concat();
    for exchange in &mut all {
        client(exchange).written.clear();
    }
    assert_eq!(Selection::of(all, REQUESTS_MAX).next_attempts(), [Attempt { requests: vec![1], lender: None }]);
}
