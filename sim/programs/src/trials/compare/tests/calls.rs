//! Calls to providers: keys, doubt, bodies, and the identifiers that providers issue.

use serde_json::json;

use super::*;
use crate::trials::compare::{
    CallExcess::{self, Changed, Extra, Missing, MissingInDoubt, RepeatInDoubt},
    Origin,
};

fn called(calls: &[Call]) -> ScriptRun {
    ScriptRun { calls: calls.to_vec(), ..ScriptRun::default() }
}

fn charge() -> Call {
    call("POST /v1/charges", "amount=40")
}

fn excesses(run: &ScriptRun, baseline: &ScriptRun) -> Vec<CallExcess> {
    let excess = |origin| if let Origin::Call { excess, .. } = origin { excess } else { panic!("{origin:?}") };
    rules(&[]).between(run, baseline).into_iter().map(|difference| excess(difference.origin)).collect()
}

#[test]
fn calls_count_by_their_keys_and_one_in_doubt_is_told_apart() {
    let keyed = |key: &str| Call { idempotency_key: Some(key.to_owned()), ..charge() };
    let doubted = |call| Call { is_in_doubt: true, ..call };
    let lost = || Call { has_arrived: false, ..charge() };
    for (calls, expected) in [
        (vec![charge(), lost(), call("GET /rates", ""), call("POST /token", "grant_type=client_credentials")], &[][..]),
        (vec![keyed("a"), keyed("a")], &[]),
        (vec![charge(), Call { status: 409, ..charge() }], &[]),
        (vec![charge(), charge()], &[Extra]),
        (vec![doubted(keyed("a")), keyed("b")], &[Extra]),
        (vec![doubted(charge()), charge()], &[RepeatInDoubt]),
        (vec![doubted(charge()), charge(), charge()], &[Extra, RepeatInDoubt]),
        (vec![doubted(charge())], &[]),
        (vec![doubted(lost())], &[MissingInDoubt]),
        (vec![], &[Missing]),
        (vec![call("POST /v1/charges", "amount=80")], &[Changed]),
    ] {
        assert_eq!(excesses(&called(&calls), &called(&[charge()])), expected, "{calls:?}");
    }
    let other = call("POST /v1/charges", "amount=5");
    assert_eq!(excesses(&called(&[charge(), doubted(other.clone()), charge()]), &called(&[charge(), other])), [Extra]);
    let put = || call("PUT /files/a", "");
    assert_eq!(excesses(&called(&[put(), put()]), &called(&[put()])), []);
}

#[test]
fn a_provider_or_its_route_can_be_ignored_and_the_tests_reads_of_it_always_are() {
    let [run, baseline] = [2, 1].map(|n| ScriptRun { calls: vec![charge(); n], ..look(&[&n.to_string()]) });
    let mut trial = trial(&["GET /v1/charges"]);
    trial.requests[0].service = ServiceName::of("bank");
    let ignoring = |name: &str| sentences(&Rules::of(&trial, &[name.to_owned()]), &run, &baseline);
    assert_eq!(ignoring("POST /track"), [r#"bank got two calls of POST /v1/charges {"amount":"40"}, but one"#]);
    assert_eq!(["bank", "POST /v1/charges", "/v1/*"].map(ignoring), [NONE; 3]);
}

#[test]
fn signatures_boundaries_and_tokens_hide_no_amount() {
    for (line, form) in [
        ("POST /pay?signature=$", "amount=@&signature=$"),
        ("POST /pay/$", r#"payload={"amount":@,"nonce":"$"}"#),
        ("POST /send", "--$\r\nContent-Disposition: form-data; name=amount\r\n\r\n@\r\n--$--"),
        ("MAIL", r#"{"to":["a@b"],"text":"Hello\nPay @ at http://shop/pay/$ today"}"#),
    ] {
        let run = |token, amount: &str| {
            let body = form.replace('$', token).replace("a@b", "ann").replace('@', amount);
            called(&[call(&line.replace('$', token), &body)])
        };
        let baseline = run("a1b2c3d4", "40");
        let rules = learned([&baseline, &run("e5f6a7b8", "40")]);
        assert_eq!(
            ["40", "80"].map(|amount| rules.between(&run("0c9d8e7f", amount), &baseline).len()),
            [0, 1],
            "{line}"
        );
    }
}

#[test]
fn ids_of_rows_may_differ_in_calls_and_those_of_providers_in_rows() {
    let made = |id: &str, call| Call { response: json!({ "reference": id }).to_string(), ..call };
    let run = |order: u32, id: &str| {
        let capture =
            call(&format!("POST /v1/charges/{id}"), &format!("order={order}&mac={}", format!("f{order}e").repeat(9)));
        let orders = table("orders", "n:issued charge", json!([[order, id]]));
        ScriptRun { calls: vec![made(id, charge()), capture], ..stored(vec![orders]) }
    };
    let mut repeated = run(34, "ch_2");
    repeated.calls.insert(0, made("ch_1", Call { is_in_doubt: true, ..charge() }));
    assert_eq!(excesses(&repeated, &run(2, "ch_1")), [RepeatInDoubt]);
}

#[test]
fn an_id_that_the_provider_only_repeats_excuses_nothing() {
    for (line, body) in [("POST /refunds", "data[order_id]=@"), ("POST /refunds/@", "")] {
        let [run, baseline] = ["1", "2"].map(|id| {
            let response = json!({ "order_id": id }).to_string();
            called(&[Call { response, ..call(&line.replace('@', id), &body.replace('@', id)) }])
        });
        assert_eq!(excesses(&run, &baseline), [Changed], "{line}");
    }
}
