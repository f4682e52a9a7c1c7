//! What is learned from recordings and from made-up replays.

use dacapo_core::ServiceName;
use dacapo_harness::plans::plan::Piece;

use super::*;
use crate::{
    observe::protocols::http::Message,
    script::{Access, AccessKind, Move, REST_US, RunResponse, Script, SendMode, places::Places, request::filled},
    trials::record::{Context, static_files},
};

const SECOND_US: u64 = 1_000_000;

/// Each line is `METHOD PATH BODY -> STATUS BODY`. They are a second apart.
fn recording(lines: &[&str]) -> Vec<Exchange> {
    let mut exchanges = Vec::new();
    for (second, line) in (0..).zip(lines) {
        let (request, answer) = line.split_once(" -> ").expect("it has a response");
        let mut words = request.splitn(3, ' ').map(str::to_owned);
        let [method, target, body] = [(); 3].map(|()| words.next().unwrap_or_default());
        let request = Message { method, target, body: body.into(), ..Message::default() };
        let status = answer[..3].parse().expect("it has a status");
        let answer = Message { status, body: answer[3..].trim().into(), ..Message::default() };
        let (service, sent_us) = (ServiceName::of("app"), second * SECOND_US);
        exchanges.push(Exchange {
            service,
            port: 80,
            request,
            answer,
            sent_us,
            answered_us: sent_us,
            context: Context::default(),
        });
    }
    exchanges
}

fn answers(exchanges: &[Exchange]) -> Vec<Answer> {
    exchanges.iter().map(|exchange| Answer::of(&exchange.answer)).collect()
}

fn model(exchanges: &[Exchange]) -> TestModel {
    TestModel::as_recorded(exchanges, &[]).expect("no read is named")
}

/// A replay that equals its recording. An access is a request's id with `r TABLE` or `w TABLE`.
fn replay(exchanges: &[Exchange], accesses: &[(u32, &str)]) -> ScriptRun {
    let mut run = ScriptRun::default();
    for (id, exchange) in (1..).zip(exchanges) {
        let (line, sent, is_read, is_guessed, fixed_ids) = Default::default();
        let (part, operation, answer) = (Part::Before, u64::from(id), Answer::of(&exchange.answer));
        run.responses.push(RunResponse { part, id, operation, line, sent, is_read, is_guessed, fixed_ids, answer });
        run.answered_us.insert(operation, exchange.answered_us);
    }
    for (id, name) in accesses {
        let (table, none) = (BTreeSet::from([Resource::Table(name[2..].to_owned())]), BTreeSet::new());
        let (kind, reads, writes) =
            if name.starts_with('w') { (AccessKind::Write, none, table) } else { (AccessKind::Read, table, none) };
        let (request, name) = ((Part::Before, *id), (*name).to_owned());
        run.accesses.push(Access {
            link: None,
            request,
            late_us: None,
            step: None,
            moment: 0,
            kind,
            reads,
            writes,
            verb: name.clone(),
            name,
            ..Access::default()
        });
    }
    run
}

/// The path and body of the last request, with the values of a run.
fn last_request(model: &TestModel, run: &ScriptRun) -> String {
    let request = model.whole.requests.last().expect("there is one");
    let value = &mut |from: &[u32], place: &str| Places::of(run.answer_to(from[0])?).at(place);
    String::from_utf8_lossy(&[&request.path, &request.body].map(|it| filled(it, value)).concat()).into_owned()
}

#[test]
fn access_sets_tell_changes_reads_and_refusals_whatever_their_methods_and_words() {
    let exchanges = recording(&[
        r#"POST /seats -> 200 {"seat":"a","errors":["no mail"]}"#,
        r#"POST /seats -> 200 {"seat":null}"#,
        "GET /upvote -> 200 {}",
        "GET /page -> 200 {}",
        "GET /votes -> 200 1",
        r#"POST /report -> 200 {"seats":1}"#,
        "POST /memory -> 200 {}",
        "POST /memory -> 409 {}",
    ]);
    let mut accesses = vec![
        (1, "w seats"),
        (2, "r seats"),
        (3, "w votes"),
        (4, "w cache"),
        (5, "r votes"),
        (6, "r seats"),
        (7, "r seats"),
    ];
    accesses.extend((1..=8).map(|id| (id, "w sessions")));
    let (mut model, run) = (model(&exchanges), replay(&exchanges, &accesses));
    model.take_access_sets(&run);
    let doubtful = model.doubtful(&run);
    assert_eq!(doubtful, [3, 4, 6].into());
    model.classify(&run, &doubtful, &[5]);
    let those = |is_so: &dyn Fn(u32) -> bool| model.ids().filter(|id| is_so(*id)).collect::<Vec<_>>();
    assert_eq!(those(&|id| model.step(id).changes), [1, 3, 7]);
    assert_eq!(those(&|id| model.step(id).is_refused), [2, 8]);
    assert_eq!(those(&|id| model.request(id).is_read), [4, 5, 6]);
}

#[test]
fn a_request_that_changes_rows_of_state_is_no_read_also_if_reads_note_their_visits_there() {
    let exchanges =
        recording(&["GET /home -> 200 1", "GET /page -> 200 1", "POST /pay -> 200 1", "POST /sum -> 200 1"]);
    let mut accesses = vec![(2, "r views"), (2, "w views"), (3, "w users")];
    accesses.extend((1..=4).flat_map(|id| [(id, "r users"), (id, "w users")]));
    let (mut model, run) = (model(&exchanges), replay(&exchanges, &accesses));
    model.take_access_sets(&run);
    let doubtful = model.doubtful(&run);
    model.classify(&run, &doubtful, &[]);
    assert_eq!(model.ids().filter(|id| model.step(*id).changes).collect::<Vec<_>>(), [2, 3]);
}

#[test]
fn late_work_belongs_to_the_change_with_which_it_moves_or_else_to_the_one_that_has_queued_it() {
    let exchanges = recording(&["POST /exports -> 202", "POST /mails -> 202", "POST /notes -> 201"]);
    let [mut run, mut delayed] =
        [(); 2].map(|()| replay(&exchanges, &[(2, "w queue"), (3, "w queue"), (3, "w files")]));
    (run.accesses[1].late_us, run.accesses[2].late_us) = (Some(SECOND_US), Some(6 * SECOND_US));
    for (id, at_us) in &mut delayed.answered_us {
        *at_us += id * 100_000;
    }
    (delayed.accesses[1].late_us, delayed.accesses[2].late_us) = (Some(700_000), Some(5_800_000));
    let mut model = model(&exchanges);
    model.take_access_sets(&run);
    assert_eq!(model.work_of_changes(&run, &delayed), [(1, 8 * SECOND_US), (2, 4 * SECOND_US)].into());
}

#[test]
fn a_poll_is_a_wait_also_in_a_trial_without_it() {
    let [open, done] = ["GET /job -> 200 open", "GET /job -> 200 done"];
    let mut exchanges = recording(&["POST /job -> 202", open, open, done, "POST /ship -> 200"]);
    for n in 1..4 {
        exchanges[n].answer.headers.push(("set-cookie".into(), format!("sid=renewed-{n}")));
        exchanges[n + 1].request.headers.push(("cookie".into(), format!("sid=renewed-{n}")));
    }
    let mut trial = TestModel::with_polls_as_waits(exchanges, &[]).expect("no read is named").0.whole;
    assert_eq!((trial.requests.len(), trial.requests[2].pieces().find_map(Piece::source)), (3, Some(2)));
    (trial.before, trial.tried) = (vec![1], vec![3]);
    trial.tidy();
    let script = Script::of(&trial, SendMode::AsTried, REST_US);
    let rest = script.0.iter().find(|it| matches!(it, Move::Rest(_)));
    assert!(matches!(rest, Some(Move::Rest(3_250_000))), "{script:?}");
}

#[test]
fn a_short_code_flows_if_a_replay_has_another_and_a_word_that_has_only_moved_does_not() {
    let last = r#"POST /verify {"pin":"4711","drink":"milk","year":2030} -> 200"#;
    let exchanges =
        recording(&["GET /mail -> 200 Your code: 4711, until 2030", r#"GET /menu -> 200 ["milk","wine"]"#, last]);
    let other =
        recording(&["GET /mail -> 200 Your code: 9020, until 2030", r#"GET /menu -> 200 ["wine","milk"]"#, last]);
    let (mut model, run) = (model(&exchanges), replay(&other, &[]));
    assert!(flows::drop_unconfirmed(&mut model.whole.requests, &answers(&exchanges), &run));
    assert_eq!(last_request(&model, &run), r#"/verify{"pin":"9020","drink":"milk","year":2030}"#);
    assert_eq!(model.request(3).pieces().filter_map(Piece::source).count(), 1);
}

#[test]
fn of_equal_tokens_the_latest_flows() {
    let log_in = "POST /login -> 200 second-01";
    let model =
        model(&recording(&[log_in, "POST /renew?t=second-01 -> 200 second-01", "POST /end?t=second-01 -> 200"]));
    let run = replay(&recording(&[log_in, "POST /renew -> 200 second-02"]), &[]);
    assert_eq!(last_request(&model, &run), "/end?t=second-02");
}

#[test]
fn an_id_is_doubted_unless_it_names_its_source_and_one_that_the_source_was_given_is_no_flow() {
    let exchanges = recording(&[
        r#"POST /shelves/1/entries -> 201 {"id":1}"#,
        "GET /shelves/1 -> 200",
        r#"POST /loans {"entry_id":1} -> 201 {"number":7}"#,
        "GET /authors/1 -> 200",
        "GET /loans/7 -> 200",
    ]);
    let model = model(&exchanges);
    let sources = [2, 3, 4, 5].map(|id| model.request(id).pieces().find_map(Piece::source));
    assert_eq!(sources, [None, Some(1), Some(1), Some(3)]);
    let doubted: BTreeSet<u32> = model.doubts(&answers(&exchanges)).values().flatten().map(|it| it.user).collect();
    assert_eq!(doubted, [4, 5].into());
}

#[test]
fn a_trial_ends_before_a_change_that_is_signed_over_its_response() {
    let [read, part] = ["GET /uploads/a1b2c3d4 -> 200", "PUT /uploads/a1b2c3d4 -> 200"];
    let mut model = model(&recording(&["POST /uploads -> 201 a1b2c3d4", read, "GET / -> 200", part, "GET / -> 200"]));
    (model.request_mut(2).is_signed, model.request_mut(4).is_signed) = (true, true);
    let [first, second] = [1, 4].map(|id| model.slices(id).remove(0));
    assert_eq!([first.look, first.after, second.look], [vec![3], vec![3], vec![5, 2]]);
}

#[test]
fn a_password_in_an_older_session_is_a_log_in_under_any_name() {
    let mut exchanges =
        recording(&["GET / -> 200", "POST /enter password=sesame -> 303", "POST /login-banner a=b -> 303"]);
    exchanges[0].answer.headers.push(("set-cookie".into(), "sid=a1b2c3d4".into()));
    for exchange in &mut exchanges[1..] {
        exchange.request.headers.push(("cookie".into(), "sid=a1b2c3d4".into()));
    }
    assert_eq!(model(&exchanges).log_ins(), [1, 2].into());
}

#[test]
fn static_files_are_left_out_but_not_uploads_or_what_is_drawn_on_demand() {
    let uploads = recording(&["PUT /files/cat.png -> 201"]);
    for (path, header, is_left_out) in [
        ("/app.js", ("content-type", "text/javascript"), true),
        ("/logo.png", ("last-modified", "today"), true),
        ("/files/cat.png", ("last-modified", "today"), false),
        ("/badge.svg", ("content-type", "image/svg+xml"), false),
        ("/packages/chart.js", ("content-type", "application/json"), false),
    ] {
        let Exchange { request, mut answer, .. } = recording(&[&format!("GET {path} -> 200 x")]).remove(0);
        answer.headers.push((header.0.into(), header.1.into()));
        assert_eq!(static_files::is_left_out(&request, &answer, &uploads), is_left_out, "{path}");
    }
}

#[test]
fn a_part_of_a_test_may_fare_as_recorded_where_the_whole_has_met_a_limit() {
    let step = Step { recorded: 302, status: 429, ..Step::default() };
    let is_like = |status| step.is_like(&Answer { status, ..Answer::default() });
    assert_eq!([302, 429, 500].map(is_like), [true, true, false]);
}

#[test]
fn a_key_whose_expiry_reads_renew_is_state_for_those_who_change_its_value() {
    let exchanges = recording(&["POST /currency -> 200", "GET /lamp -> 200", "GET /basket -> 200"]);
    let (mut model, mut run) = (model(&exchanges), replay(&exchanges, &[(1, "w s"), (2, "w s"), (3, "w s")]));
    for (access, verb) in run.accesses.iter_mut().zip(["SET", "SET", "EXPIRE"]) {
        (access.verb, access.writes) = (verb.to_owned(), [Resource::Key("basket:7".to_owned())].into());
    }
    model.take_access_sets(&run);
    let is_own = [1, 2, 3].map(|id| model.housekeeping_in(&model.step(id).access_set).is_empty());
    assert_eq!(is_own, [true, true, false]);
}
