//! Finished programs: one in C from its failure to its fix, and the example shop, whose own suite runs it from Rust.

#![cfg(target_os = "linux")]

use std::path::Path;

use serde_json::Value;

use crate::support::{
    code, dacapo,
    programs::{compiled, scratch, sim},
    run, stdout,
};

#[test]
fn the_example_shop_keeps_its_promises_as_finished_programs() {
    let scratch = scratch("program-shop");
    let folder = Path::new(env!("CARGO_BIN_EXE_dacapo")).parent().expect("has one");
    let [shop, payments] = ["dacapo-example-shop", "payments"].map(|name| folder.join(name));
    if !shop.exists() || !payments.exists() {
        dacapo_testkit::skip("the example shop is not built; `tools/test shop` builds it");
        return;
    }
    let shop = format!("shop:2={}", shop.display());
    let payments = format!("payments={}", payments.display());
    let variables = [
        "shop:SHOP_LISTEN=0.0.0.0:8080",
        "shop:SHOP_DATABASE=/var/lib/shop.db",
        "shop:SHOP_PAYMENTS=http://payments:8081",
        "shop:SHOP_RETRY_MS=1000",
        "payments:PAYMENTS_LISTEN=0.0.0.0:8081",
        "payments:PAYMENTS_DATABASE=/var/lib/payments.db",
    ];
    let mut flags = vec!["--program", &shop, "--program", &payments, "--shared-files", "shop", "--settling", "20s"];
    flags.extend(variables.iter().flat_map(|variable| ["--variable", variable]));
    flags.extend(["--workload", "shop.lua", "--seeds", "5"]);
    let (output, last) = sim(scratch.path(), &flags);
    assert_eq!((code(&output), &last["passed"]), (0, &Value::Bool(true)), "{output:?}");

    flags.extend(["--variable", "shop:SHOP_CHARGE_KEYS=off", "--no-shrink"]);
    flags.retain(|flag| *flag != "5");
    flags.retain(|flag| *flag != "--seeds");
    flags.extend(["--seeds", "20"]);
    let (output, last) = sim(scratch.path(), &flags);
    assert_eq!(code(&output), 1, "{output:?}");
    assert_eq!(last["failed"][0]["property"], "charged_once", "{output:?}");
}

#[test]
fn a_program_in_c_keeps_its_notes_and_one_that_does_not_sync_loses_them() {
    let scratch = scratch("program-c");
    let directory = scratch.path();
    let Some(()) = compiled(directory, &[]) else { return };
    let synced = "notes=./notes 8080 /var/lib/notes";
    let (output, last) = sim(
        directory,
        &["--program", synced, "--workload", "notes.lua", "--seeds", dacapo_testkit::repeats("3", "6"), "--verify"],
    );
    assert_eq!((code(&output), &last["passed"]), (0, &Value::Bool(true)), "{output:?}");

    let unsynced = "notes=./notes 8080 /var/lib/notes unsynced";
    let flags = ["sim", "--program", unsynced, "--workload", "notes.lua", "--profile", "disk", "--seeds", "40"];
    let found = run(directory, &flags);
    let report = stdout(&found);
    assert_eq!(code(&found), 1, "{found:?}");
    assert!(report.contains("VIOLATED written_is_there") && report.contains("was confirmed, and is"), "{report}");
    assert!(report.contains("1 operation, 1 fault"), "{report}");

    // What was printed can be copied; the saved plan knows its program.
    let repeat = report.lines().find_map(|line| line.strip_prefix("repeat")).expect("it says how to repeat it");
    let words = shlex::split(repeat).expect("a shell can read it");
    let again = dacapo(directory).args(&words[1..]).output().expect("starts");
    assert_eq!(code(&again), 1, "{again:?}");
    let bugs = run(directory, &["bugs", "list", "--json"]);
    let bug: Value = serde_json::from_str(stdout(&bugs).lines().next().expect("there is one")).expect("is JSON");
    let id = bug["id"].as_str().expect("is a text");
    for verb in [
        &["replay", id][..],
        &["shrink", id],
        &["blame", id, "--time", dacapo_testkit::repeats("1s", "5s")],
        &["bugs", "rerun"],
    ] {
        let output = run(directory, verb);
        assert!(stdout(&output).contains("written_is_there"), "{verb:?}: {output:?}");
    }
    // The same plan with another build. With `--json`, it does not also try the plans nearby.
    let fixed = run(directory, &["replay", id, "--json", "--program", synced, "--workload", "notes.lua"]);
    assert_eq!(code(&fixed), 0, "{fixed:?}");
}
