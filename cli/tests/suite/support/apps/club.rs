//! A club with a login, and with one mistake for each property of trials.

use crate::support::{
    programs::python,
    trial::{Trial, printed},
};

pub(crate) const PASSWORD: &str = "open-sesame";

/// A folder with the club, and with `test.sh`, which logs in and then runs this script.
pub(crate) fn club(name: &str, script: &str) -> Option<Trial> {
    let (trial, python) = (Trial::of(name), python()?);
    trial.write("club.py", include_str!("../../programs/club.py"));
    trial.write(
        "docker-compose.yml",
        &format!("services: {{ app: {{ command: {python} -S club.py, ports: ['8080:80'] }} }}"),
    );
    let log_in = format!(
        r#"set -e; ask() {{ path=$1; shift; curl -fsSL --compressed -b /jar -c /jar "localhost:8080$path" "$@"; }}
        ask /login --data-urlencode "csrf=$(ask /login | cut -d'"' -f6)" -d password={PASSWORD}"#
    );
    trial.write("test.sh", &format!("{log_in}\n{script}\n"));
    Some(trial)
}

pub(crate) fn sim(trial: &Trial, flags: &[&str]) -> (i32, String) {
    printed(trial, &[&["sim", "--test", "sh test.sh", "--test-read", "POST /login"], flags].concat())
}
