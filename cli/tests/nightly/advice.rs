//! Whoever follows the advice of a pattern is rid of its cause. `recorded_errors` tries that for a deadlock.

#![cfg(target_os = "linux")]

use crate::support::{
    programs::{has_redis, python},
    trial::{Trial, assert_prints, printed},
};

const PROVIDER: &str = "pay: { command: RUN pay, x-dacapo: { stands_in_for: pay.example } }";
const QUEUE: &str = "redis: { command: redis-server --protected-mode no }, \
                     worker: { command: RUN worker, volumes: ['data:/data'], depends_on: [redis, app] }";

#[test]
fn each_mistake_is_named_and_passes_once_its_advice_is_followed() {
    let Some(python) = python().filter(|_| has_redis()) else { return };
    let (races, crashes) = ("--profile=calm", "--faults=crash-instance");
    for (route, faults, jobs, services, pattern) in [
        ("like", races, "", "", "Pattern: lost update"),
        ("users", races, "", "", "Pattern: check then insert"),
        ("stars", races, "", "", "Pattern: a lost race for a unique index"),
        ("pay", races, "", PROVIDER, "Pattern: check then act"),
        ("job", races, "with-jobs", QUEUE, "Pattern: a job before its commit"),
        ("team", crashes, "", "", "Pattern: several commits"),
        ("export", crashes, "with-jobs", "", "Pattern: a stuck job"),
        ("ship", crashes, "", PROVIDER, "Send a key"),
    ] {
        for (form, code, want) in [("plain", 1, &[pattern][..]), ("advised", 0, &[])] {
            let trial = Trial::of(&format!("advice-{route}-{form}"));
            let app = format!(
                "app: {{ command: RUN app {form} {jobs}, volumes: ['data:/data'], environment: [MAIL_PASS=x] }}"
            );
            let compose = format!("volumes: {{ data: }}\nservices: {{ {app}, {services} }}");
            trial.write("mistakes.py", include_str!("../suite/programs/mistakes.py"));
            trial.write("compose.yaml", &compose.replace("RUN", &format!("{python} -SB mistakes.py")));
            let test = format!("curl -fsS -X POST app/{route}");
            assert_prints(&printed(&trial, &["sim", "--strict", "--no-shrink", faults, "--test", &test]), code, want);
        }
    }
}
