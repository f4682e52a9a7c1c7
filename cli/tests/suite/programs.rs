//! `dacapo sim --program`: finished programs, as somebody uses it who has nothing but them and a workload.

#![cfg(target_os = "linux")]

use std::{collections::BTreeSet, fs, path::PathBuf, process::Command};

use object::{Object as _, ObjectSymbol as _};
use serde_json::Value;

use crate::support::{
    code,
    programs::{compiled, python, scratch, sim},
    run, stderr,
};

#[test]
fn python_serves_http_and_keeps_its_notes_in_sqlite() {
    let scratch = scratch("program-python");
    let Some(python) = python() else { return };
    let program = format!("notes:2={python} notes.py 8080");
    let script = format!("#!{python}\n{}", fs::read_to_string(scratch.path().join("notes.py")).expect("is there"));
    fs::write(scratch.path().join("notes.py"), script).expect("can be written");
    let flags = ["--workload", "notes.lua", "--shared-files", "notes", "--variable", "notes:NOTES=/var/lib/notes.db"];
    let (output, last) = sim(
        scratch.path(),
        &[&["--program", &program, "--seeds", dacapo_testkit::repeats("2", "3")][..], &flags].concat(),
    );
    assert_eq!((code(&output), &last["passed"]), (0, &Value::Bool(true)), "{output:?}");

    let made = Command::new("chmod").args(["+x", "notes.py"]).current_dir(scratch.path()).status();
    assert!(made.is_ok_and(|status| status.success()));
    let (script, last) =
        sim(scratch.path(), &[&["--program", "notes:2=./notes.py 8080", "--seeds", "1"][..], &flags].concat());
    assert_eq!((code(&script), &last["passed"]), (0, &Value::Bool(true)), "{script:?}");
}

#[test]
fn what_cannot_be_run_is_refused_before_anything_starts() {
    let scratch = scratch("program-refused");
    let directory = scratch.path();
    let refusal = |program: &str, workload: &str, more: &[&str]| {
        let flags = [&["sim", "--program", program, "--workload", workload][..], more].concat();
        let output = run(directory, &flags);
        assert_eq!(code(&output), 2, "{output:?}");
        stderr(&output)
    };
    assert!(refusal("notes=./nowhere", "notes.lua", &[]).contains("nowhere does not exist; build the program first"));
    assert!(refusal("notes=./notes.c", "notes.lua", &[]).contains("is not executable"));
    if compiled(directory, &[]).is_some() {
        let service = "bus:add_event_listener('Sold', print)\nbus:workload(function() return {} end)\n";
        fs::write(directory.join("service.lua"), service).expect("can be written");
        let refused = refusal("notes=./notes", "service.lua", &[]);
        assert!(refused.contains("bus:add_event_listener") && refused.contains("without a bus"), "{refused}");
        let refused = refusal("notes=./notes", "notes.lua", &["--profile", "handling"]);
        assert!(refused.contains("only faults of a bus"), "{refused}");
        let refused = refusal("other=./notes", "notes.lua", &[]);
        assert!(refused.contains("asks \"notes\", which does not exist; the services are: other"), "{refused}");
    }
}

#[test]
fn an_installed_binary_needs_nothing_beside_it() {
    let scratch = scratch("program-installed");
    let Some(()) = compiled(scratch.path(), &[]) else { return };
    let installed = scratch.path().join("bin");
    fs::create_dir(&installed).expect("can be made");
    let installed: PathBuf = installed.join("dacapo");
    fs::copy(env!("CARGO_BIN_EXE_dacapo"), &installed).expect("can be copied");
    let flags = ["sim", "--program", "notes=./notes 8080 /var/lib/notes", "--workload", "notes.lua", "--seeds", "2"];
    let output = Command::new(&installed).args(flags).current_dir(scratch.path()).env_clear().output().expect("starts");
    assert_eq!(code(&output), 0, "{output:?}");
}

/// The names that the loaded library takes from the C library. If the binary had them itself, its own calls would go
/// there.
#[test]
fn the_binary_has_none_of_the_functions_that_the_library_replaces() {
    fn defined(data: &[u8]) -> BTreeSet<String> {
        let file = object::File::parse(data).expect("is a program");
        let symbols = file.symbols().chain(file.dynamic_symbols()).filter(object::ObjectSymbol::is_definition);
        symbols.filter_map(|symbol| symbol.name().ok().map(str::to_owned)).collect()
    }
    let binary = defined(&fs::read(env!("CARGO_BIN_EXE_dacapo")).expect("can be read"));
    assert!(binary.contains("main"), "its symbols were read: {}", binary.len());
    let Some(library) = dacapo_preload::LIBRARY else {
        dacapo_testkit::skip("this build carries no library for programs");
        return;
    };
    let mut replaced = defined(library);
    // Each has one of its own; neither calls the other's.
    replaced.remove("rust_eh_personality");
    for name in ["clock_gettime", "epoll_wait", "connect", "read", "__libc_start_main"] {
        assert!(replaced.contains(name), "the library replaces {name}");
    }
    let both: Vec<&String> = binary.intersection(&replaced).collect();
    assert!(both.is_empty(), "the binary defines {both:?} itself");
}
