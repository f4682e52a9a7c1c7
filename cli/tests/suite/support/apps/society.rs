//! A society with users, sessions and webhooks. Its mode chooses a mistake, the fix, or a harmless likeness.

use crate::support::{
    programs::python,
    trial::{Trial, assert_prints, printed},
};

/// Runs a strict campaign without faults for each mode of the society, and checks its exit code and words.
pub(crate) fn assert_society(name: &str, test: &str, modes: &[(&str, i32, &[&str])]) {
    let Some(python) = python() else { return };
    for (mode, code, expected) in modes {
        let trial = Trial::of(&format!("rivals-{name}-{mode}"));
        trial.write("society.py", include_str!("../../programs/society.py"));
        trial.write("compose.yaml", &format!("services: {{ app: {{ command: {python} -S society.py {mode} }} }}"));
        let arguments = ["sim", "--profile", "calm", "--strict", "--no-shrink", "-j", "1", "--test", test];
        assert_prints(&printed(&trial, &arguments), *code, expected);
    }
}
