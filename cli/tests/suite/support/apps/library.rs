//! A library whose jobs run by timers.

use crate::support::{
    programs::python,
    trial::{Trial, assert_prints, printed},
};

pub(crate) const CALM: &str = "--profile=calm";
pub(crate) const NO_FAULTS: &str = "--without=crash-instance,reset,power-cut";
pub(crate) const KILLS: &str = "--faults=crash-instance";

/// Runs a strict campaign on the library with this job and period. Its test has a login that lasts for 15 minutes.
pub(crate) fn assert_campaign(job: &str, flags: &str, code: i32, expected: &[&str]) {
    let Some(python) = python() else { return };
    let trial = Trial::of(&job.replace(' ', "-"));
    trial.write("library.py", include_str!("../../programs/library.py"));
    let compose = format!(
        "services:\n  app: {{ command: {python} -S library.py app {job} }}\n  \
         provider: {{ command: {python} -S library.py provider {job}, x-dacapo: {{ stands_in_for: [example.com] }} }}\n"
    );
    trial.write("compose.yaml", &compose);
    let changes = if job.contains("expire") { "app/loans app/return" } else { "app/loans" };
    let test = format!(
        r#"login="Authorization: Bearer $(curl -s app/token)"
        curl -s -H "$login" -X POST {changes}; sleep 3; curl -s -H "$login" app/loans"#
    );
    trial.write("test.sh", &test);
    let mut words = vec!["sim", "--strict", "--no-shrink", "--test", "sh test.sh"];
    words.extend(flags.split(' '));
    assert_prints(&printed(&trial, &words), code, expected);
}
