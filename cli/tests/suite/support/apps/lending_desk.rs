//! A correct library with three routes, which tests edit between two campaigns.

use crate::support::{
    programs::python,
    trial::{Trial, printed},
};

pub(crate) const LIBRARY: &str = include_str!("../../programs/lending_desk.py");
const TEST: &str = "curl -s -X POST app/loans app/returns app/fines; curl -s app/counts";
pub(crate) const SIM: [&str; 6] = ["sim", "--test", TEST, "--profile", "calm", "--no-shrink"];

pub(crate) fn library(name: &str) -> Option<Trial> {
    let (trial, python) = (Trial::of(name), python()?);
    trial.write("library.py", LIBRARY);
    trial.write("compose.yaml", &format!("services: {{ app: {{ command: {python} -S library.py }} }}"));
    Some(trial)
}

pub(crate) fn sim(trial: &Trial, flags: &[&str]) -> (i32, String) {
    printed(trial, &[&SIM, flags, &["--stats"]].concat())
}
