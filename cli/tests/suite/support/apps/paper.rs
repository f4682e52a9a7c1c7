//! A newsletter with a store and an external service, whose mistakes show when hosts come and go.

use crate::support::{
    programs::python,
    trial::{Trial, assert_prints, printed},
};

pub(crate) const JOIN: &str = "curl -sX POST app/join";
pub(crate) const SPARED: &str = ", x-dacapo: { spared: true }";
pub(crate) const TWO: &str = ", deploy: { replicas: 2 }";
pub(crate) const NO_FAULTS: [&str; 2] = ["--without", "crash-instance,reset,power-cut"];

/// A strict campaign. `app` and `store` follow the commands of those services in the compose file.
pub(crate) fn campaign<const N: usize>(app: &str, store: &str, test: &str, flags: [&str; N]) -> Option<(i32, String)> {
    let name = format!("paper-{:x}", dacapo_core::digest::digest_of(0, &(app, store, test)));
    let (trial, python) = (Trial::of(&name), python()?);
    trial.write("paper.py", include_str!("../../programs/paper.py"));
    trial.write("test.sh", test);
    let services = [("store", store), ("provider", ", x-dacapo: { stands_in_for: [example.com] }"), ("app", app)];
    let services =
        services.map(|(name, rest)| format!("  {name}: {{ command: {python} -S paper.py {name} {rest} }}\n"));
    trial.write("compose.yaml", &format!("services:\n{}", services.concat()));
    Some(printed(&trial, &[&["sim", "--no-shrink", "--strict", "--test", "sh test.sh"], &flags[..]].concat()))
}

#[track_caller]
pub(crate) fn expect(result: Option<&(i32, String)>, code: i32, said: &[&str], unsaid: &[&str]) {
    let Some(result) = result else { return };
    assert_prints(result, code, said);
    assert!(!unsaid.iter().any(|text| result.1.contains(text)), "{}", result.1);
}
