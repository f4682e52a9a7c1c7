//! A kiosk with jobs, expiries, signatures and a cache, which could each mislead a baseline run.

use crate::support::{
    programs::python,
    trial::{Trial, printed},
};

/// Makes so many races of a test of the kiosk.
pub(crate) fn race(name: &str, script: &str, seeds: &str) -> Option<(i32, String)> {
    let (trial, python) = (Trial::of(name), python()?);
    trial.write("kiosk.py", include_str!("../../programs/kiosk.py"));
    trial.write("compose.yaml", &format!("services: {{ app: {{ command: {python} -S kiosk.py }} }}"));
    trial.write("test.sh", &format!("set -e; post() {{ curl -fsS -X POST app/$1; }}; {script}"));
    Some(printed(&trial, &["sim", "--stats", "--test", "sh test.sh", "--profile", "calm", "--no-shrink", "-n", seeds]))
}
