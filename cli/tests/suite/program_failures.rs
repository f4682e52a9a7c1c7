//! What the failures of programs mean for a campaign: a violation, a warning, or nothing.

#![cfg(target_os = "linux")]

use crate::support::{code, dacapo, programs::python, stderr, stdout, trial::Trial};

/// The server is killed after a second.
const KILLED: &str = "--profile calm --workload killed.lua --ready-within 9s";
const CALM: &str = "--profile calm";

/// A compose file with the server and the client of `failing.py`.
struct System {
    trial: Trial,
    python: String,
    /// Further keys of the server.
    keys: &'static str,
}

impl System {
    fn of(test: &str) -> Option<Self> {
        let trial = Trial::of(&format!("failing-{test}"));
        trial.write("failing.py", include_str!("programs/failing.py"));
        trial.write("killed.lua", r#"bus:faults({ { at = 1, lasting = 0.5, crash = "app-0" } })"#);
        Some(Self { trial, python: python()?, keys: "" })
    }

    /// One seed ends with this code, and prints these words. Returns all that it prints, in one line.
    #[track_caller]
    fn sim(&self, [server, client]: [&str; 2], flags: &str, exit: i32, words: &[&str]) -> String {
        let (run, keys) = (format!("{} -SB failing.py", self.python), self.keys);
        let file = format!(
            "services:\n  app:\n    command: {run} serve {server}\n    {keys}\nx-dacapo:\n  clients:\n    c: {run} client {client}"
        );
        self.trial.write("compose.yaml", &file);
        let line = format!("sim --seeds 1 --lasting 3s --no-shrink --compose compose.yaml {flags}");
        let output = dacapo(self.trial.scratch.path()).args(line.split(' ')).output().expect("starts");
        let text = stderr(&output) + &stdout(&output);
        let flat = text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(code(&output) == exit && words.iter().all(|word| flat.contains(word)), "{exit}, {words:?}:\n{text}");
        flat
    }
}

#[test]
fn a_failed_assertion_of_a_client_is_a_violation_unless_a_fault_broke_its_last_exchange() {
    let Some(system) = System::of("asserts") else { return };
    for client in ["compares", "compares-in-a-thread"] {
        system.sim(["well", client], KILLED, 1, &["c-0 failed an assertion: AssertionError: the counter went back"]);
    }
    system.sim(["well", "demands"], KILLED, 0, &["no_excused_assertion would fail in 1 run", "there is no answer"]);
    system.sim(["well", "reports"], KILLED, 0, &["no_excused_assertion"]);
    system.sim(["well", "reports"], CALM, 1, &["failed an assertion: FAILED test_next"]);
    system.sim(["well", "quits"], KILLED, 0, &["no_client_error", "the counter went back"]);
}

#[test]
fn a_client_without_a_history_is_accused_only_if_none_of_its_exchanges_has_failed() {
    let Some(system) = System::of("cleans-up") else { return };
    system.sim(["well", "demands-and-cleans-up"], KILLED, 0, &["no_excused_assertion", "there is no answer"]);
    system.sim(["well", "compares-silently"], KILLED, 0, &["no_excused_assertion", "the counter went back"]);
    system.sim(["well", "compares-seldom"], KILLED, 1, &["VIOLATED keeps_running", "the counter went back"]);
}

#[test]
fn a_warning_names_its_first_instance_and_fails_only_on_demand() {
    let Some(system) = System::of("warns") else { return };
    let warnings = [
        ("errs", CALM, "no_server_error", "app-0 answered GET /next with 500 So"),
        ("looks-up", CALM, "no_unknown_host", "app-0 looked up pay.example"),
        ("garbles", CALM, "no_unreadable_assertion", "app-0 wrote an assertion that is no JSON"),
        ("stumbles", KILLED, "no_uncaught_exception", "after a fault: ValueError: the log is torn"),
    ];
    for &(server, faults, property, instance) in dacapo_testkit::repeats(&warnings[..2], &warnings) {
        system.sim([server, "well"], &format!("{faults} --strict"), 0, &["WARNING", property, instance]);
        system.sim(
            [server, "well"],
            &format!("{faults} --check {property}"),
            1,
            &[&format!("VIOLATED {property}"), instance],
        );
    }
}

#[test]
fn a_line_of_a_log_is_only_output() {
    let Some(system) = System::of("logs") else { return };
    assert!(!system.sim(["logs", "well"], KILLED, 0, &[]).contains("WARNING"));
    system.sim(["logs", "compares"], KILLED, 1, &["the counter went back"]);
}

#[test]
fn an_assertion_is_received_without_a_flush_or_an_end_of_line() {
    let Some(system) = System::of("unflushed") else { return };
    for server in ["buffers", "ends-no-line"] {
        system.sim([server, "well"], CALM, 1, &["VIOLATED is_true"]);
    }
}

#[test]
fn a_server_that_listens_and_ends_again_and_again_does_not_start_again() {
    let Some(system) = System::of("relapses") else { return };
    system.sim(["relapses", "insists"], KILLED, 1, &["VIOLATED starts_again", "code 1: ValueError: the log is torn"]);
    system.sim(["relapses", "leaves"], KILLED, 0, &["no_crash_loop", "app-0 has not worked since"]);
}

#[test]
fn a_client_may_rest_and_the_time_for_recovery_can_be_raised() {
    let Some(system) = System::of("rests") else { return };
    system.sim(["slow", "rests"], CALM, 0, &[]);
    system.sim(["recovers-late", "insists"], KILLED, 1, &["VIOLATED everything_ends", "c-0 cannot finish"]);
    system.sim(["recovers-late", "insists"], &format!("{KILLED} --recover-within 2m"), 0, &[]);
}

#[test]
fn a_health_check_is_no_child_of_its_service() {
    let Some(system) = System::of("health") else { return };
    let keys = "healthcheck: { test: 'test -e /second || { touch /second; exit 1; }' }";
    System { keys, ..system }.sim(["waits", "well"], &format!("{CALM} --strict"), 0, &[]);
}

#[test]
fn a_service_finds_its_extra_hosts() {
    let Some(mut system) = System::of("extra-hosts") else { return };
    for keys in ["extra_hosts: ['pay.example:host-gateway', 'six=[::1]']", "extra_hosts: { pay.example: 0.0.0.0 }"] {
        system.keys = keys;
        system.sim(["looks-up", "well"], &format!("{CALM} --check no-unknown-host"), 0, &[]);
    }
    system.keys = "extra_hosts: [pay.example]";
    system.sim(["well", "well"], CALM, 2, &["compose.yaml:4", "must be a name with its address"]);
}

#[test]
fn a_synced_mapping_survives_a_power_cut_whatever_its_file_is_called() {
    let Some(system) = System::of("maps") else { return };
    system.sim(["maps", "well"], "--faults power-cut --check no-uncaught-exception", 0, &[]);
}

#[test]
fn a_kind_is_left_out_by_a_flag_or_by_the_file() {
    let Some(system) = System::of("without") else { return };
    system.sim(["well", "compares"], "--faults crash-loop", 1, &["the counter went back"]);
    system.sim(["well", "compares"], "--faults crash-loop --without app:crash-instance", 3, &["crash-loop"]);
    system.sim(["well", "well"], "--without db:pause", 2, &["there is no program db"]);
    let keys = "x-dacapo: { without: [crash-instance, power-cut, graceful-restart] }";
    System { keys, ..system }.sim(["well", "compares"], "--profile swarm", 0, &[]);
}
