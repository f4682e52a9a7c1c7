//! Rows: identifiers from the catalogue, what is masked, and what is deleted later.

use serde_json::json;

use super::*;

fn users(rows: Value) -> Table {
    table("users", "n:issued email", rows)
}

#[test]
fn an_extra_a_missing_and_a_changed_row_each_have_their_sentence() {
    let baseline = stored(vec![users(json!([[1, "a@b"]]))]);
    for (tables, sentence, is_loss) in [
        (vec![users(json!([[1, "a@b"], [2, "a@b"]]))], "`users` has two rows with this `email`, but one", false),
        (vec![], r#"`users` has no row like {"email":"a@b"}, but one"#, true),
        (vec![users(json!([[34, null]]))], r#"`users`: email is null, but "a@b""#, true),
    ] {
        let run = stored(tables);
        assert_eq!(sentences(&rules(&[]), &run, &baseline), [sentence]);
        assert_eq!(rules(&[]).between(&run, &baseline)[0].is_loss(), is_loss);
    }
}

#[test]
fn a_row_that_one_run_has_left_alone_is_compared_in_its_old_version() {
    let updated = |row: Value| {
        let removed = vec![vec![json!(1), json!(100), json!("9:00")]];
        stored(vec![Table { removed, ..table("cards", "n:issued balance at:time", json!([row])) }])
    };
    let differences = |row| sentences(&rules(&[]), &stored(vec![]), &updated(row));
    assert_eq!(differences(json!([1, 100, "9:05"])), NONE);
    assert_eq!(
        differences(json!([1, 70, null])),
        [r#"`cards`: at is "~", but null"#, "`cards`: balance is 100, but 70"]
    );
}

#[test]
fn a_reference_follows_the_mapping_of_its_table() {
    let run = |[ann, bob]: [u32; 2], [tea, milk]: [u32; 2]| {
        let orders = table("orders", "by:users what", json!([[tea, "tea"], [milk, "milk"]]));
        stored(vec![users(json!([[ann, "ann"], [bob, "bob"]])), orders])
    };
    for (ids, references, is_equal) in [
        ([34, 35], [34, 35], true),
        ([2, 3], [2, 3], true),
        ([2, 1], [2, 1], true),
        ([2, 3], [3, 2], false),
        ([34, 35], [34, 34], false),
        ([1, 2], [2, 1], false),
    ] {
        for rules in [rules(&[]), rules(&["users"])] {
            let found = sentences(&rules, &run(ids, references), &run([1, 2], [1, 2]));
            assert_eq!(found.is_empty(), is_equal, "{ids:?} {references:?}: {found:?}");
        }
    }
}

#[test]
fn equal_rows_may_stand_for_each_other_but_not_for_both() {
    let run = |tea: u32, milk: u32| {
        let orders = table("orders", "by:users what", json!([[tea, "tea"], [milk, "milk"]]));
        stored(vec![users(json!([[1, "guest"], [2, "guest"]])), orders])
    };
    assert_eq!(sentences(&rules(&[]), &run(2, 1), &run(1, 2)), NONE);
    assert_eq!(sentences(&rules(&[]), &run(1, 1), &run(1, 2)), ["`orders`: by is 1, but 2"]);
}

#[test]
fn an_undeclared_reference_is_excused_only_by_the_mapping_and_a_quantity_not_even_then() {
    let run = |user: u32, named: u32| {
        let job = json!([[user, named, { "user_id": named }, format!("gid://app/User/{named}")]]);
        stored(vec![users(json!([[user, "ann"]])), table("jobs", "id:key arg data link", job)])
    };
    assert_eq!(sentences(&rules(&[]), &run(2, 2), &run(1, 1)), NONE);
    assert_eq!(sentences(&rules(&[]), &run(1, 2), &run(1, 1)).len(), 3);
    let counted = |id: u32| {
        let counter = Table { removed: vec![vec![json!(0)]], ..table("counter", "x", json!([[id]])) };
        stored(vec![users(json!([[id, "ann"]])), counter, table("lines", "n:issued by:users y", json!([[id, id, id]]))])
    };
    assert_eq!(
        sentences(&rules(&[]), &counted(2), &counted(1)),
        ["`counter`: x is 2, but 1", "`lines`: y is 2, but 1"]
    );
}

#[test]
fn noise_ignored_names_and_unread_stores_are_left_out_and_secrets_are_masked() {
    let run = |salt: &str, word: &str| stored(vec![table("users", "salt password", json!([[salt, word]]))]);
    let (mut here, baseline) = (run("c", "sesame"), run("a", "x"));
    assert_eq!(
        sentences(&learned([&baseline, &run("b", "x")]), &here, &baseline),
        ["`users`: password is ***, but another"]
    );
    assert!(!sentences(&rules(&[]), &here, &stored(vec![]))[0].contains("sesame"));
    for (ignored, count) in [("Users", 0), ("users.salt", 1), ("salt", 1), ("teams.salt", 2)] {
        assert_eq!(rules(&[ignored]).between(&here, &baseline).len(), count, "{ignored}");
        assert_eq!(rules(&[ignored]).summary(&baseline).iter().any(|(label, _)| *label == "note"), count == 2);
    }
    here.readings[0].unread.push(("db".to_owned(), "it is down".to_owned()));
    assert_eq!([sentences(&rules(&[]), &here, &baseline), sentences(&rules(&[]), &baseline, &here)], [NONE; 2]);
}

#[test]
fn an_ignored_field_is_ignored_in_the_spelling_of_its_column() {
    let run = |number: u32| stored(vec![table("bills", "invoice_number", json!([[number]]))]);
    assert_eq!(sentences(&rules(&["invoiceNumber"]), &run(2), &run(1)), NONE);
    assert_ne!(sentences(&rules(&["number"]), &run(2), &run(1)), NONE);
}

#[test]
fn one_changed_row_shows_among_thousands() {
    let run =
        |last: &str| stored(vec![users((1..=2_000).map(|n| json!([n, if n < 2_000 { "a" } else { last }])).collect())]);
    assert_eq!(sentences(&rules(&[]), &run("b"), &run("c")), [r#"`users`: email is "b", but "c""#]);
}

#[test]
fn merging_two_rows_repairs_them_and_deleting_both_does_not() {
    for (last, is_deleted) in [(json!([[1, "a"]]), false), (json!([]), true)] {
        let [run, baseline] = [json!([[1, "a"], [2, "a"]]), json!([[1, "a"]])].map(|rows| {
            let mut run = stored(vec![users(rows)]);
            run.readings.push(Reading { part: Part::After, tables: vec![users(last.clone())], unread: Vec::new() });
            run
        });
        let [difference] = &rules(&[]).between(&run, &baseline)[..] else { panic!("only the look differs") };
        assert_eq!(rules(&[]).is_deleted_later(&run, &baseline, difference), is_deleted);
    }
}
