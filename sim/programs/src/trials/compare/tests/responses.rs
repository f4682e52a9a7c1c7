//! Responses: noise, identifiers and pages.

use serde_json::json;

use super::*;
use crate::script::{markup::inputs, request::is_id_name, shape};

/// How a response differs from the first of two baselines.
fn differences(body: &str, baseline: [&str; 2]) -> Vec<String> {
    let [one, other] = baseline.map(|body| look(&[body]));
    sentences(&learned([&one, &other]), &look(&[body]), &one)
}

#[test]
fn noise_order_and_the_numbers_of_ids_do_not_count_and_all_else_does() {
    let baseline =
        [r#"[{"id":1,"at":5,"n":7},{"id":2,"at":6,"of":2}]"#, r#"[{"id":1,"at":8,"n":7},{"id":2,"at":9,"of":2}]"#];
    assert_eq!(differences(r#"[{"id":34,"at":0,"of":34},{"id":1,"at":0,"n":7}]"#, baseline), NONE);
    assert_eq!(differences(r#"[{"id":1,"at":0,"n":8},{"id":2,"at":0,"of":2}]"#, baseline), ["n is 8, but 7"]);
    assert_eq!(
        differences(r#"[{"id":1,"at":null,"n":7},{"id":2,"at":0,"of":2}]"#, baseline),
        [r#"at is null, but "~""#]
    );
    assert_eq!(differences(r#"[{"id":1,"at":0,"n":7},{"id":1,"at":0,"of":2}]"#, baseline), ["id has 1 value, but 2"]);
    assert_eq!(differences(r#"{"34":{"n":1}}"#, [r#"{"2":{"n":1}}"#; 2]), NONE);
    assert_eq!(differences("{}", [r#"{"2":{"n":1}}"#; 2]), [r#"the response has 0 items (without {"n":1}), but 1"#]);
}

#[test]
fn a_lost_update_shows_in_any_spelling() {
    for form in [
        r#"<input name="quantity" value="@">"#,
        r#"{"checkout":"/pay?amount=@"}"#,
        r#"{"checkout":"/pay/@"}"#,
        r#"{"TOTAL_PAID":@}"#,
        r#"{"liquid":@}"#,
        r#"{"n":@,"errors":["no address"]}"#,
        "<script>if (a<b / @) go()</script>",
        "<p>a <@ b<br/><!-- c --></p>",
        "<a><![CDATA[</b @>]]></a>",
    ] {
        assert_eq!(differences(&form.replace('@', "1"), [&form.replace('@', "2"); 2]).len(), 1, "{form}");
    }
    assert!(["id", "ID", "user_ids", "postId", "postIDs", "item[pk]", "data-uuid"].into_iter().all(is_id_name));
    assert!(!["liquid", "PAID", "bid", "jobid", "id_count", "äd", ""].into_iter().any(is_id_name));
}

#[test]
fn noise_hides_no_field_of_its_name_in_another_object_or_route_and_is_listed() {
    let run = |total: u32, time: u32| {
        let cart = json!({ "total": total, "timing": { "total": time }, "owner_id": 1 });
        look(&[&cart.to_string(), &json!({ "total": time }).to_string()])
    };
    let rules = learned([&run(2, 10), &run(2, 11)]);
    assert_eq!(sentences(&rules, &run(1, 12), &run(2, 10)), ["total is 1, but 2"]);
    let noise = ("noise", "timing.total of GET / · total of GET /orders/1".to_owned());
    assert_eq!(rules.summary(&run(2, 10)), [noise, ("ids", "only by their names or forms: owner_id of GET /".into())]);
}

#[test]
fn a_time_or_a_random_word_hides_nothing_beside_it() {
    for (form, noise) in [
        ("<b>$</b><td>@</td>", ["otter", "x9 y", "red fox"]),
        ("<tr><td>$</td><td>@</td></tr>", ["13", "17", "9"]),
        ("<p>At $ there were @</p>", ["10:00", "10:02", "9:59"]),
        ("<a href='/#$'>@</a>", ["e4Xt", "9kQ2", "eXte"]),
        ("<input name=csrf value='$'><input name=n value=@>", ["a1b2&#43;c3d4=", "Zz9y8x7w", "/abc/def"]),
        ("DTSTAMP:$\nSEQUENCE:@", ["20260101T090000Z", "20260101T090207Z", "20260101T090004Z"]),
        (r#"{"link":"/pay/$?amount=@"}"#, ["9f8e7d6c", "1a2b3c4d", "12345678"]),
        (r#"{"tips":$,"n":@}"#, ["[1]", "[1,2]", "[]"]),
        ("<ul>$</ul><p>@</p>", ["<li>a</li>", "<li>b</li><li>c</li>", ""]),
    ] {
        let body = |nth: usize, state| form.replace('$', noise[nth]).replace('@', state);
        let found = ["5", "6"].map(|state| differences(&body(2, state), [&body(0, "5"), &body(1, "5")]).len());
        assert_eq!(found, [0, 1], "{form}");
    }
}

#[test]
fn a_page_is_told_by_what_its_reader_sees_and_without_secrets() {
    assert_eq!(differences("<td>6</td>", ["<td>5</td>"; 2]), ["shows `<td>6</td>`, but `<td>5</td>`"]);
    assert_eq!(differences("<hr><p>Gone</p>", ["<b>Bread</b>"; 2])[0], "shows `<p>Gone</p>` 1 time, but 0 times");
    for form in ["<meta content='@' name='csrf-token'>", "<token>@</token>", r#"{"secrets":{"a":"@"}}"#] {
        assert!(!differences(&form.replace('@', "sesame"), [&form.replace('@', "x"); 2])[0].contains("sesame"));
    }
    let fields = inputs("<script>a<b</script><input\tvalue='a&#x2B;b' name=x /><meta name=\"y\" content=\"1\"/>");
    assert_eq!(fields, [("x".to_owned(), "a+b".to_owned()), ("y".to_owned(), "1".to_owned())]);
}

#[test]
fn a_value_that_the_test_addresses_with_is_an_identifier_under_any_name() {
    let run = |key: u32| {
        let note = json!({ "key": key }).to_string();
        ScriptRun {
            responses: vec![response(Part::Retry, 1, &note), response(Part::After, 2, &format!("[{note}]"))],
            ..look(&[])
        }
    };
    for (route, count) in [("GET /notes/", 0), ("POST /pay?amount=", 2)] {
        let mut trial = trial(&["POST /notes", route]);
        let flow = Piece::Flow { from: vec![1], place: "body.key".into(), is_encoded: false, or: "1".into() };
        trial.requests[1].path.push(flow);
        assert_eq!(Rules::of(&trial, &[]).between(&run(2), &run(1)).len(), count, "{route}");
    }
}

#[test]
fn a_skipped_id_may_show_in_any_text_and_excuses_no_other_number() {
    let rows =
        |ids: [u32; 2]| ids.map(|id| format!("<tr id=row-{id}><td>{id}</td><a href='/orders/{id}'>tea</a>")).concat();
    let order = |id, a, b| json!({ "id": id, "label": format!("No. {id}"), "a": a, "b": b }).to_string();
    for (here, baseline, expected) in [
        (rows([2, 3]), rows([1, 2]), &[][..]),
        (order(2, 1, 1), order(1, 1, 1), &[]),
        (order(2, 2, 1), order(1, 1, 2), &["a is 2, but 1", "b is 1, but 2"]),
    ] {
        assert_eq!(differences(&here, [&baseline; 2]), expected);
    }
}

#[test]
fn a_number_that_changes_in_place_or_that_the_test_has_chosen_is_never_an_id() {
    let run = |id: u32, earlier: &str| {
        let mut run = look(&[&json!({ "id": id }).to_string(), &json!({ "x": id }).to_string()]);
        run.responses.insert(0, response(Part::Before, 2, earlier));
        run
    };
    assert_eq!(sentences(&rules(&[]), &run(2, "{}"), &run(1, "{}")), NONE);
    assert_eq!(sentences(&rules(&[]), &run(2, r#"{"x":0}"#), &run(1, r#"{"x":0}"#)), ["x is 2, but 1"]);
    let chosen = Rules::of(&trial(&["GET /a", "GET /b", "POST /c?x=1"]), &[]);
    assert_eq!(sentences(&chosen, &run(2, "{}"), &run(1, "{}")), ["x is 2, but 1"]);
}

#[test]
fn racers_with_swapped_or_equal_ids_excuse_no_lost_update() {
    let run = |ids: [u32; 2], likes: u32| {
        let mut run = look(&[&json!({ "likes": likes }).to_string()]);
        run.responses.extend([0, 1].map(|n| response(Part::Tried(n), 2, &json!({ "id": ids[n] }).to_string())));
        run
    };
    for ids in [[2, 1], [1, 1]] {
        assert_eq!(sentences(&rules(&[]), &run(ids, 1), &run([1, 2], 2)), ["likes is 1, but 2"]);
    }
}

#[test]
fn a_fixed_number_is_not_compared_where_the_runs_have_given_out_other_ids() {
    for (number, count) in [(2, 0), (5, 1)] {
        let mut run = look(&[r#"[{"id":3}]"#, "null"]);
        run.responses[1].fixed_ids.insert(number);
        assert_eq!(rules(&[]).between(&run, &look(&[r#"[{"id":2}]"#, "{}"])).len(), count);
    }
}

#[test]
fn of_an_error_only_the_status_counts_and_of_a_redirect_the_target() {
    let run = |status, text: &str| {
        let mut run = look(&[text]);
        (run.responses[0].answer.status, run.responses[0].answer.headers) =
            (status, vec![("location".into(), text.into())]);
        run
    };
    for (statuses, expected) in [
        ([404, 404], &[][..]),
        ([429, 200], &[]),
        ([500, 200], &["answers 500, but 200"]),
        ([302, 302], &["shows `<to /a>`, but `<to /b>`"]),
    ] {
        assert_eq!(sentences(&rules(&[]), &run(statuses[0], "/a"), &run(statuses[1], "/b")), expected);
    }
}

#[test]
fn upgraded_noise_and_ignored_names_apply_to_every_route() {
    let run = |n: u32| {
        let json = json!({ "a": [{ "now": n }], "seen": { "value": n }, "left": { "value": n } }).to_string();
        look(&[&json, &format!("<p>Views <b>{n}</b></p><i>Tea</i>"), &format!("Views {n}")])
    };
    let noise = ["now", "seen.value", "text after b #", "answer 3"];
    let mut saved: Trial = serde_json::from_value(json!({ "noise": noise })).unwrap();
    saved.upgrade();
    for rules in [Rules::of(&saved, &[]), rules(&["a[].now", "seen", "Views"])] {
        assert_eq!(sentences(&rules, &run(1), &run(2)), ["left.value is 1, but 2"]);
    }
}

#[test]
fn a_shape_has_nulls_empty_lists_and_booleans_but_no_values() {
    let of = |body: Value| shape(&response(Part::Look, 1, &body.to_string()).answer);
    assert_eq!(of(json!({ "a": [1], "b": "x" })), of(json!({ "a": [2, 3], "b": "y" })));
    for [one, other] in [[json!(1), json!(null)], [json!([]), json!([1])], [json!(true), json!(false)]] {
        assert_ne!(of(json!({ "a": one })), of(json!({ "a": other })));
    }
}

#[test]
fn deep_and_long_bodies_need_little_stack_and_give_few_differences() {
    let nested = |open: &str, close: &str, depth| format!("{}@{}", open.repeat(depth), close.repeat(depth));
    let long = format!("[{}0]", "@,".repeat(5_000));
    for form in [nested("<b>", "</b>", 5_000), nested("[", "]", 5_000), nested("{\"1\":", "}", 126), long] {
        let found = differences(&form.replace('@', "7"), [&form.replace('@', "9"); 2]);
        assert_eq!(found.len(), 1);
    }
}
