//! Services that compile at their start: C each time, and Python once for all runs.

#![cfg(target_os = "linux")]

use crate::support::{
    apps::compiled::{project, sim},
    programs::python,
    trial::{Trial, assert_prints},
};

#[test]
fn a_service_that_compiles_at_its_start_is_up_to_date_and_warned_of_the_cost() {
    let Some(trial) = project("builds-own", "gcc -MD", "gcc -o start source.c; ./start", 60) else { return };
    assert_prints(&sim(&trial, "gcc -c source.c"), 0, &["app compiles at each start: it has made start"]);
}

#[test]
fn python_without_bytecode_is_compiled_once_and_leaves_none_in_the_project() {
    let (trial, Some(python)) = (Trial::of("builds-bytecode"), python()) else { return };
    trial.write("theatre.py", include_str!("../suite/programs/theatre.py"));
    for number in 0..100 {
        trial.write(&format!("part{number}.py"), "");
    }
    trial.write("parts.py", "for number in range(100):\n    __import__(f'part{number}')\n");
    let app = format!("command: sh -c '{python} -S parts.py; {python} -S theatre.py'");
    trial.write("compose.yaml", &format!("services: {{ app: {{ {app}, environment: [PYTHONDONTWRITEBYTECODE=1] }} }}"));
    let found = sim(&trial, "true");
    assert_prints(&found, 0, &["compiling the Python modules of app, once for all runs"]);
    assert!(!found.1.contains("finds no bytecode") && !trial.scratch.join("__pycache__").exists(), "{}", found.1);
}
