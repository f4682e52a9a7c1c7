//! A jar that is filled and emptied, with routes that cannot be tested.

use crate::support::{
    programs::python,
    trial::{Trial, printed},
};

pub(crate) fn jar(name: &str) -> Option<Trial> {
    let (trial, python) = (Trial::of(name), python()?);
    trial.write("jar.py", include_str!("../../programs/jar.py"));
    trial.write(
        "compose.yaml",
        &format!("services: {{ app: {{ command: {python} -S jar.py, ports: ['8080:8000'] }} }}"),
    );
    Some(trial)
}

pub(crate) fn sim(trial: &Trial, test: &str, flags: &[&str]) -> (i32, String) {
    printed(trial, &[&["sim", "--stats", "--profile", "calm", "--no-shrink", "--test", test], flags].concat())
}
