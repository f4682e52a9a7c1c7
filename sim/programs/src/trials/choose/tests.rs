//! Which trials follow from made-up access sets.

use std::collections::BTreeSet;

use dacapo_core::{NodeName, ServiceName};
use dacapo_harness::{
    Fault,
    plans::plan::{Aim, Hold, Piece, Step, TableRows},
};

use super::{
    conflicts::Usage, equivalence::Timeline, holds::Earliest, order::Queue, pairs::PAIRS_OF_TARGET_MAX,
    targets::TARGETS_OF_ROUTE_MAX, *,
};
use crate::{
    observe::protocols::http::Message,
    program::{Program, ProgramSpec},
    script::{ANSWER, Access, AccessKind, AccessSet, MESSAGE, Moment, Part, Resource},
    system::CodeSpec,
    trials::record::{Context, Exchange},
};

/// Of words such as `read:seats`. Those after a `|` come after the response. Each access has a message and a reply.
pub(super) fn access_set(words: &str) -> AccessSet {
    let (mut accesses, mut late_us) = (Vec::new(), None);
    for word in words.split_whitespace() {
        let Some((verb, names)) = word.split_once(':') else {
            late_us = Some(1);
            continue;
        };
        let resource = |name: &str| match verb {
            "call" => Resource::Provider(ServiceName::of(name)),
            "send" => Resource::Opaque(ServiceName::of(name)),
            "get" | "set" => Resource::Key(name.to_owned()),
            "open" | "append" => Resource::File(name.to_owned()),
            _ => Resource::Table(name.to_owned()),
        };
        let (used, none) = (names.split(',').map(resource).collect(), BTreeSet::new());
        let (kind, reads, writes) = match verb {
            "read" | "get" | "open" => (AccessKind::Read, used, none),
            "pending" => (AccessKind::PendingWrite, none, used),
            "commit" => (AccessKind::Commit, none, used),
            _ => (AccessKind::Write, none, used),
        };
        let (step, moment) = (Some(Step::new(NodeName::of("app-0"), word.to_owned(), 1)), 2 * accesses.len());
        let (request, name) = ((Part::Before, 1), verb.to_owned());
        accesses.push(Access {
            request,
            late_us,
            step,
            link: None,
            moment,
            kind,
            reads,
            writes,
            verb: name.clone(),
            name,
            ..Access::default()
        });
    }
    AccessSet { accesses }
}

/// Each line is `METHOD PATH BODY -> STATUS BODY -> ACCESS_SET`. Paths under `/bank` are those of a provider.
pub(super) fn model(lines: &[impl AsRef<str>]) -> TestModel {
    let (mut exchanges, mut access_sets) = (Vec::new(), Vec::new());
    for line in lines {
        let parts: Vec<&str> = line.as_ref().split("->").map(str::trim).collect();
        let mut words = parts[0].splitn(3, ' ').map(str::to_owned);
        let [method, target, body] = [(); 3].map(|()| words.next().unwrap_or_default());
        let service = ServiceName::of(if target.starts_with("/bank") { "bank" } else { "app" });
        let request = Message { method, target, body: body.into(), ..Message::default() };
        let status = parts[1][..3].parse().expect("it has a status");
        let answer = Message { status, body: parts[1][3..].trim().into(), ..Message::default() };
        exchanges.push(Exchange {
            service,
            port: 80,
            request,
            answer,
            sent_us: 0,
            answered_us: 0,
            context: Context::default(),
        });
        access_sets.push(access_set(parts[2]));
    }
    let mut model = TestModel::as_recorded(&exchanges, &[]).expect("no read is named");
    for (step, access_set) in model.steps.iter_mut().zip(access_sets) {
        step.access_set = access_set;
    }
    model.choose_targets(&[]);
    model
}

fn points(holds: &[Hold]) -> String {
    holds.iter().map(|hold| hold.step.point.as_str()).collect::<Vec<_>>().join(" ")
}

/// The likely holds, and the later ones.
fn held(own: &str, rival: &str, earliest: Earliest) -> [String; 2] {
    let holds = holds::against(&access_set(own), &Usage::of(&access_set(rival)), earliest);
    [points(&holds.likely), points(&holds.later)]
}

fn conflicting(model: &TestModel) -> Vec<[u32; 2]> {
    model.pairs(&model.all_targets().0).chosen.iter().filter(|pair| pair.conflicts).map(|pair| pair.ids).collect()
}

pub(super) fn allowed(kinds: &[Family]) -> AllowedFaults {
    let program = |name| Program { spec: ProgramSpec::new(ServiceName::of(name), 1, CodeSpec::Command(Vec::new())) };
    let hosts = ["app", "db", "bank"].map(program).iter().flat_map(Program::hosts).collect();
    AllowedFaults { kinds: kinds.to_vec(), hosts, providers: [NodeName::of("bank-0")].into() }
}

/// The crashes of a request whose accesses all go to `peer`, by their kinds, such as `app2` for the second message of `app`.
fn crashes_of(words: &str, peer: &str, kinds: &[Family]) -> [String; 2] {
    let (access_set, mut moments) = (access_set(words), Vec::new());
    for (nth, access) in (1..).zip(&access_set.accesses) {
        for (from, to) in [("app", peer), (peer, "app")] {
            let (host, point) = (NodeName::of(format!("{from}-0")), format!("{MESSAGE}{to}-0"));
            moments.push(Moment { host, point, nth, is_late: access.late_us.is_some() });
        }
    }
    let crashes = crashes::of(&NodeName::of("app-0"), &moments, &access_set, &allowed(kinds));
    let name = |crash: &Fault| match &crash.trigger {
        dacapo_harness::Trigger::On { host, point, nth, .. } if point != ANSWER => {
            host.as_str().replace("-0", &nth.to_string())
        }
        _ => "response".to_owned(),
    };
    [Family::CrashInstance, Family::Reset].map(|kind| {
        let all = crashes.likely.iter().chain(&crashes.later);
        all.filter(|crash| crash.family == kind).map(name).collect::<Vec<_>>().join(" ")
    })
}

#[test]
fn one_request_of_each_route_and_access_set_is_tried_whatever_its_fields_are_called() {
    let model = model(&[
        r#"POST /events {"what":"open"} -> 200 -> write:carts set:cart:ann"#,
        r#"POST /events {"what":"open","gift":"tea"} -> 200 -> write:carts set:cart:bob"#,
        r#"POST /events {"what":"pay"} -> 200 -> write:carts call:bank"#,
        "POST /bank/reset -> 200 ->",
        "GET /bank/charges -> 200 ->",
        "GET /cart -> 200 -> read:carts",
    ]);
    assert_eq!(model.targets, [1, 3]);
    let target = &model.all_targets().0[0];
    assert_eq!((target.candidates(), model.variants(target, 1)), (&[1, 2][..], vec![2]));
    let trial = &model.slices(3)[0];
    assert_eq!((&trial.look, &trial.after), (&vec![6], &vec![4, 6]));
}

#[test]
fn the_first_write_and_the_commit_are_held_first_however_many_reads_come_before() {
    const BUY: &str = "read:users read:prices read:seats pending:seats pending:sales commit:seats,sales write:log";
    assert_eq!(held(BUY, BUY, Earliest::Start), ["pending:seats commit:seats,sales", "write:log pending:sales"]);
    assert_eq!(held(BUY, BUY, Earliest::FirstEffect), ["write:log", ""]);
    assert_eq!(held(BUY, "read:users write:notes", Earliest::Start), ["", ""]);
    assert_eq!(held("read:users write:seats", "write:seats", Earliest::Start), ["", ""]);
    assert_eq!(held("get:page:7 read:texts set:page:7", "set:page:8", Earliest::Start), ["set:page:7", ""]);
}

#[test]
fn a_rival_that_uses_the_response_meets_only_background_work() {
    let post = access_set("read:posts write:posts | read:jobs write:feeds");
    let holds = holds::against(&post, &Usage::of(&access_set("write:posts,feeds")), Earliest::Response);
    let [Hold { step, is_in_background: true, start_of_work: Some(start), .. }] = &holds.likely[..] else {
        panic!("{holds:?}")
    };
    assert_eq!([&step.point, &start.point], ["write:feeds", "read:jobs"]);
}

#[test]
fn a_job_or_a_webhook_may_overtake_the_next_write() {
    let alone = |words| points(&holds::alone(&access_set(words)).likely);
    assert_eq!(alone("call:bank read:users write:orders"), "write:orders");
    assert_eq!(alone("pending:orders set:queue commit:orders | read:orders"), "commit:orders");
    assert_eq!(alone("set:cache write:orders"), "");
}

#[test]
fn the_holds_for_a_job_that_only_sends_a_mail_come_late() {
    let holds = holds::alone(&access_set("write:users write:teams | call:mail"));
    assert_eq!([points(&holds.likely), points(&holds.later)], ["", "write:teams"]);
}

#[test]
fn bookkeeping_is_not_held_first_although_its_transaction_reads_all_tables() {
    let mut own = access_set("read:buckets,users write:buckets write:users");
    own.accesses[1].reads = own.accesses[0].reads.clone();
    let state = Usage::of(&access_set("read:users write:users"));
    assert_eq!(points(&holds::against(&own, &state, Earliest::Start).likely), "write:users");
}

#[test]
fn a_request_that_writes_only_bookkeeping_is_held_at_its_last_write() {
    let mut model = model(&[
        "POST /code -> 200 -> read:sessions,buckets write:buckets call:mail write:sessions",
        "POST /login -> 403 -> write:buckets,sessions",
    ]);
    model.whole.tables.insert(0, TableRows::default().into());
    let own = &model.step(1).access_set;
    let holds = holds::against(own, &model.usage_of_state(&model.whole, own), Earliest::Start);
    assert_eq!(points(&holds.likely), "write:sessions call:mail");
}

#[test]
fn refused_requests_and_writing_reads_are_rivals_and_copies_and_plain_reads_are_not() {
    let model = model(&[
        "PUT /seat/ann -> 200 -> read:seats write:seats",
        "POST /notes -> 200 -> write:notes",
        "GET /seats -> 200 -> read:seats",
        "GET /plan -> 200 -> read:seats set:plan",
        "PUT /seat/ann -> 409 -> read:seats",
        "PUT /seat/bob -> 409 -> read:seats",
    ]);
    assert_eq!(conflicting(&model), [[1, 6], [1, 4]]);
}

#[test]
fn what_a_rival_needs_is_sent_before_both() {
    let model = model(&[
        r#"POST /carts -> 201 {"id":"a1a1a1a1a1"} -> write:carts"#,
        "POST /carts/a1a1a1a1a1/buy -> 200 -> read:stock write:stock",
        r#"POST /carts -> 201 {"id":"b2b2b2b2b2"} -> write:carts"#,
        "POST /carts/b2b2b2b2b2/items -> 200 -> write:items",
        "POST /carts/b2b2b2b2b2/buy -> 409 -> read:stock",
    ]);
    let single = &model.slices(2)[0];
    let parts = |trial: Trial| (trial.before, trial.tried, trial.after);
    assert_eq!(parts(model.with_rival(single, 5)), (vec![1, 3], vec![2, 5], vec![4]));
    assert_eq!(parts(model.with_prepared_rival(single, 5)), (vec![1, 3, 4], vec![2, 5], vec![]));
}

#[test]
fn a_rival_that_needs_a_third_request_during_the_hold_is_counted() {
    let model = model(&[
        r#"POST /posts -> 201 {"id":"a1a1a1a1a1"} -> write:posts | write:feeds"#,
        r#"GET /posts/a1a1a1a1a1 -> 200 {"nonce":"b2b2b2b2b2"} -> read:posts"#,
        "POST /purge/b2b2b2b2b2 -> 200 -> write:feeds",
    ]);
    let pairs = model.pairs(&model.all_targets().0);
    assert_eq!((pairs.chosen.len(), pairs.unchosen.len()), (0, 1));
}

#[test]
fn a_request_is_also_held_before_a_second_read_that_may_take_its_lock() {
    let mut own = access_set("read:jars read:jars,users read:jars,lids write:jars");
    own.accesses.iter_mut().for_each(|access| access.statement = Some(1));
    let holds = holds::against(&own, &Usage::of(&access_set("write:jars")), Earliest::Start);
    let points: Vec<&str> = holds.likely.iter().chain(&holds.later).map(|hold| hold.step.point.as_str()).collect();
    assert_eq!(points, ["write:jars", "read:jars,lids"]);
}

#[test]
fn a_request_that_only_appends_to_a_file_may_pass_for_logging() {
    let may_pass = |words| Usage::of(&access_set(words)).may_pass_for_logging();
    assert!(may_pass("append:notes") && may_pass("read:users append:notes"));
    for words in ["open:notes", "open:notes append:notes", "append:notes write:users"] {
        assert!(!may_pass(words), "{words}");
    }
}

#[test]
fn a_change_of_what_each_read_saves_again_is_named_as_not_raced() {
    let mut model = model(&[
        "POST /consent -> 200 -> read:sessions write:sessions",
        "POST /orders -> 200 -> read:sessions write:orders write:sessions",
        "GET /poll -> 200 -> read:sessions write:sessions",
    ]);
    model.housekeeping.insert(Resource::Table("sessions".to_owned()));
    let unchosen = model.pairs(&model.all_targets().0).unchosen;
    assert_eq!(unchosen.iter().map(|(ids, _)| *ids).collect::<Vec<_>>(), [[1, 3]]);
}

#[test]
fn pairs_are_linear_in_the_test_and_the_rest_is_counted() {
    let lines: Vec<String> = (0..100).map(|n| format!("POST /route{n} -> 200 -> read:all write:all")).collect();
    let model = model(&lines);
    let (chosen, left_out) = (conflicting(&model), model.pairs(&model.all_targets().0).unchosen.len());
    assert_eq!((chosen.len(), chosen.len() + left_out), (100 * 2 * PAIRS_OF_TARGET_MAX, 100 * 99 / 2));
    assert_eq!(chosen.iter().flatten().collect::<BTreeSet<_>>().len(), 100);
}

#[test]
fn the_access_sets_and_events_of_a_route_are_limited_and_the_rest_is_counted() {
    let lines: Vec<String> = (0..20).map(|n| format!("POST /hooks {n} -> 200 -> write:table{n}")).collect();
    let model = model(&lines);
    assert_eq!(model.all_targets().1, 20 - TARGETS_OF_ROUTE_MAX);
    assert_eq!(Webhooks::of(&model, &[]).expect("none is named").left_out, 20 - EVENTS_OF_ROUTE_MAX);
}

#[test]
fn a_second_object_is_made_prepared_and_read_like_the_first() {
    let model = model(&[
        r#"POST /carts -> 201 {"id":"a1a1a1a1a1"} -> write:carts"#,
        "POST /carts/a1a1a1a1a1/items -> 200 -> write:items",
        "POST /carts/a1a1a1a1a1/buy -> 200 -> read:stock write:stock",
        "GET /carts/a1a1a1a1a1 -> 200 -> read:carts",
    ]);
    let [trial] = &model.with_second_object(&model.slices(3)[0])[..] else { panic!("there is no other cart") };
    assert_eq!([&trial.before[..], &trial.tried, &trial.look], [&[1, 2, 5, 6][..], &[3, 7], &[4, 8]]);
    let source = |id| trial.request(id)?.pieces().find_map(Piece::source);
    assert_eq!([3, 6, 7, 8].map(source), [1, 5, 5, 5].map(Some));
    assert!(model.with_second_object(&model.slices(1)[0]).is_empty());
}

#[test]
fn webhooks_come_twice_and_swapped_and_only_named_ones_are_a_demand() {
    let model = model(&[
        "POST /billing old -> 200 -> write:plans",
        "POST /hooks/mail -> 200 -> write:bounces",
        "POST /billing new -> 200 -> write:plans",
        "POST /plans -> 200 -> write:plans",
        "POST /expired -> 400 ->",
    ]);
    assert!(Webhooks::of(&model, &["/expired".to_owned()]).expect_err("it is refused").contains("is accepted"));
    let webhooks = Webhooks::of(&model, &["/billing".to_owned()]).expect("the route is known");
    let expected = [
        ([1, 1], Aim::Twice { is_named: true }),
        ([1, 3], Aim::Swapped { is_named: true }),
        ([2, 2], Aim::Twice { is_named: false }),
        ([3, 3], Aim::Twice { is_named: true }),
    ];
    assert_eq!(webhooks.deliveries, expected.map(|(ids, aim)| Delivery { ids, aim }));
    assert!(webhooks.summary()[1].ends_with(r#"--test-webhook "POST /hooks/mail""#));
    assert!(Webhooks::of(&model, &["/biling".to_owned()]).expect_err("it is misspelt").contains("POST /billing"));
}

#[test]
fn equivalent_kills_are_dropped_and_no_reset_is() {
    const SALE: &str = "read:users read:seats pending:seats commit:seats read:seats";
    assert_eq!(crashes_of(SALE, "db", &crashes::KINDS), ["app4 response app1 db3", "db4 db1 db2 db3 db5"]);
    assert_eq!(crashes_of(SALE, "db", &[Family::CrashInstance]), ["app4 response app1 db3 db4", ""]);
    assert_eq!(crashes_of("send:db send:db", "db", &crashes::KINDS), ["app1 app2 response db1 db2", "db1 db2"]);
}

#[cfg(all(target_os = "linux", not(elsewhere)))]
#[test]
fn a_transaction_of_sqlite_is_one_step_and_is_killed_before_in_and_after_its_commit() {
    let (mut sale, host) = (access_set("read:seats write:seats"), NodeName::of("app-0"));
    for (access, moment) in sale.accesses.iter_mut().zip([0, 8]) {
        (access.step, access.moment) = (Some(Step::new(host.clone(), "lock .db".to_owned(), 1)), moment);
    }
    let moment = |point: &str| Moment { host: host.clone(), point: point.to_owned(), nth: 1, is_late: false };
    let moments: Vec<_> = "write write sync sync write write write sync rename sync".split(' ').map(moment).collect();
    assert_eq!(Timeline::of(&moments, &sale).kills(&|_| true), [0, 5, 8].into());
    assert!(holds::against(&sale, &Usage::of(&sale), Earliest::Start).likely.is_empty());
}

#[test]
fn a_job_gets_crashes_until_it_ends() {
    let job = format!("| {} write:ledger", "read:jobs ".repeat(20));
    assert_eq!(crashes_of(&job, "db", &crashes::KINDS)[0], "response app21 app1 db20");
}

#[test]
fn a_provider_is_never_killed_and_fails_only_where_connections_may() {
    assert_eq!(crashes_of("call:bank", "bank", &crashes::KINDS), ["app1 response", "bank1"]);
    let failures = |allowed: &AllowedFaults| {
        let failures = providers::failures(&access_set("call:bank write:orders | call:bank"), allowed);
        (failures.alone.len(), failures.slow.len())
    };
    let (mut spared, mut without) = (allowed(&crashes::KINDS), allowed(&crashes::KINDS));
    spared.hosts[2].program.is_spared = true;
    without.hosts[2].program.without.push(Family::Reset);
    assert_eq!(failures(&allowed(&[Family::Reset])), (4, 2));
    assert_eq!([&allowed(&[Family::CrashInstance]), &spared, &without].map(failures), [(0, 0); 3]);
}

#[test]
fn lists_take_turns_and_the_likely_ones_end_first() {
    let mut queue = Queue::default();
    queue.add(Tier::Later, "yz".chars());
    queue.add(Tier::Likely, "acd".chars());
    queue.add(Tier::Likely, "b".chars());
    assert_eq!(std::iter::from_fn(|| queue.pop()).collect::<String>(), "abcdyz");
}

#[test]
fn a_rate_limiter_is_bookkeeping_and_a_table_that_one_refusal_touches_is_not() {
    let model = model(&[
        "POST /login -> 200 <form> -> read:buckets,users write:buckets",
        "POST /login -> 302 -> read:buckets,users write:buckets,sessions",
        "POST /invite -> 200 -> write:buckets",
        "POST /invite -> 200 -> write:buckets,members",
        "POST /verify -> 200 -> write:buckets",
        "POST /remind -> 200 -> write:buckets",
        "POST /unlock -> 403 -> write:users",
        "POST /name -> 200 -> write:users",
        "POST /address -> 200 -> write:users",
    ]);
    assert_eq!(Vec::from_iter(model.state_tables(&model.whole)), ["users"]);
}

#[test]
fn an_empty_response_in_place_of_a_redirect_makes_no_table_bookkeeping() {
    let model = model(&[
        "POST /pause -> 200 -> read:history write:jobs,history",
        "POST /pause -> 302 -> write:jobs,history,reminders",
    ]);
    assert_eq!(Vec::from_iter(model.state_tables(&model.whole)), ["history"]);
}

#[test]
fn a_long_request_is_held_before_the_first_write_of_each_table_that_it_has_read() {
    let own = "read:buckets write:buckets read:users write:users write:a write:b write:c write:d write:e write:f";
    let [likely, later] = held(own, own, Earliest::Start);
    assert_eq!(likely, "write:buckets write:users");
    assert!(later.starts_with("write:f"), "{later}");
}

#[test]
fn routes_of_different_cases_are_no_rivals_for_their_sessions_alone() {
    let mut model = model(&[
        "POST /join -> 200 -> write:sessions write:users",
        "POST /note -> 200 -> write:sessions write:notes",
        "POST /rename -> 200 -> write:users",
    ]);
    model.whole.session_tables.insert("sessions".to_owned());
    assert_eq!(model.remote_pairs(&model.all_targets().0, std::iter::empty()), [[1, 3]]);
}
