//! The first bug of a new service in Lua, in awkward folders.

use std::{fs, path::Path};

use crate::support::{Scratch, code, run, stderr, stdout};

#[test]
fn a_bug_is_reported_in_folders_with_spaces_and_where_nothing_can_be_saved() {
    let scratch = Scratch::new("lua-folders");
    let made = stdout(&run(scratch.path(), &["new", "service", "shop"]));
    let next = made.lines().last().expect("says what to do next").trim();
    let simulated: Vec<&str> = next.split(' ').skip(1).chain(["-j1", "-n", "12", "--no-shrink"]).collect();
    let shop = scratch.join("shop");
    let script = shop.join("services/shop.lua");
    let text = fs::read_to_string(&script).expect("is there");
    let wrong = text.replace("\"shelf-\" .. args.id, false,", "\"shelf-\" .. args.id, true,");
    let wrong = wrong.replace("redis:get(", "redis:get_unguarded(");
    fs::write(&script, wrong).expect("can be written");

    // Each command that is printed works as it stands, also for folders with spaces.
    fs::rename(shop.join("services"), shop.join("my services")).expect("can be renamed");
    let found = run(
        &shop,
        &["sim", "-j1", "--stats", "--services", "my services", "--workload", "workload.lua", "--bugs", "my bugs"],
    );
    let said = stdout(&found);
    assert!(said.contains("--scenario 'lua:my services:workload.lua'"), "{said}");
    assert!(said.contains(" --bugs 'my bugs' --trace"), "{said}");

    // Found again by its smallest plan, the bug keeps the recording of the original one.
    let file = fs::read_dir(shop.join("my bugs")).expect("is there").flatten().next().expect("one is saved").path();
    let read = |file: &Path| -> serde_json::Value {
        serde_json::from_str(&fs::read_to_string(file).expect("can be read")).expect("is JSON")
    };
    let bug = read(&file);
    fs::write(shop.join("small.json"), bug["small"]["plan"].to_string()).expect("can be written");
    let again = run(&shop, &["replay", "small.json", "--bugs", "my bugs"]);
    let id = bug["id"].as_str().expect("is named");
    assert!(code(&again) == 1 && stdout(&again).contains(&format!("{id} (found 2 times)")), "{again:?}");
    let recorded = read(&shop.join(format!(".dacapo/runs/{id}/run.json")));
    let operations = |of: &serde_json::Value| of["operations"].as_array().map(Vec::len);
    assert_eq!(operations(&recorded), operations(&bug["plan"]));
    fs::rename(shop.join("my services"), shop.join("services")).expect("can be renamed");

    // What was found is told, also where nothing can be saved.
    let seed = bug["plan"]["seed"].to_string();
    let simulated = [&simulated[..], &["--seed", &seed]].concat();
    fs::write(shop.join("taken"), "a file").expect("can be written");
    let unsaved = run(&shop, &[&simulated[..], &["--bugs", "taken/bugs"]].concat());
    assert_eq!(code(&unsaved), 1, "{unsaved:?}");
    assert!(stdout(&unsaved).contains("VIOLATED shelves"), "{unsaved:?}");
    assert!(stderr(&unsaved).contains("taken/bugs"), "{unsaved:?}");
    fs::remove_dir_all(shop.join(".dacapo/runs")).expect("is there");
    fs::write(shop.join(".dacapo/runs"), "a file").expect("can be written");
    let undrawn = run(&shop, &simulated);
    assert_eq!(code(&undrawn), 1, "{undrawn:?}");
    assert!(stdout(&undrawn).contains("VIOLATED") && stdout(&undrawn).contains("saved  "), "{undrawn:?}");
    assert!(stderr(&undrawn).contains("cannot record the run"), "{undrawn:?}");
}

#[test]
fn a_violation_that_needs_a_stored_error_is_told_with_that_fault() {
    let scratch = Scratch::new("lua-calls-stored-error");
    let in_doubt = r#"bus:send("LetterInDoubt", key, true, nil, {})"#;
    let sends_again = "bus:call('mail', key, { path = '/letters', json = { to = key }, answer = 'Other' })";
    let script = include_str!("../suite/lua/calls/services/welcome.lua").replace(in_doubt, sends_again);
    fs::write(scratch.join("welcome.lua"), script).expect("can be written");
    fs::write(scratch.join("workload.lua"), include_str!("../suite/lua/calls/workload.lua")).expect("can be written");
    let dacapo = |line: &str| run(scratch.path(), &line.split_whitespace().collect::<Vec<_>>());
    let campaign = "sim --services . --workload workload.lua --seed 17 --seeds 2 --engine event";

    let failed = dacapo(campaign);
    let text = stdout(&failed).split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(code(&failed), 1, "{text}");
    assert!(text.contains("gets a second letter") && text.contains("the stored 500"), "{text}");
    assert_eq!(code(&dacapo(&format!("{campaign} --without outside-fails"))), 0);
}
