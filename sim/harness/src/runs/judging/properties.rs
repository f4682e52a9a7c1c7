//! Lists every built-in property, its scope, and when it fails. `dacapo list properties` and the manual are generated from this.

use std::sync::LazyLock;

use dacapo_core::finding::Verdict;
use dacapo_properties::{
    PROMISES, Promise, Property, cluster, follower_holds_a_commit, forgetting_is_obeyed, handlers, handlers_succeed,
    of_programs, one_key_per_intent, pause_is_obeyed, untried_calls,
};

use super::policy::Enforcement;
use crate::runs::{outside, run::Outcome};

/// A name and its sentence.
type Words = (&'static str, &'static str);

pub const KEEPS_RUNNING: Words =
    ("keeps_running", "a program ends with an error only because of a fault, or if it is meant to");
pub const STARTS_AGAIN: Words = Verdict::StartsAgain.words();
pub const READ_MODELS_KEEP_UP: Words =
    ("read_models_keep_up", "once the faults have stopped, every read model reaches the end of the log");
pub const EVERYTHING_ENDS: Words = ("everything_ends", "once faults stop, every request gets a response");
pub const UPDATE_PARKS_NO_KEY: Words =
    ("update_parks_no_key", "during a rolling update, the former release can handle what the new one writes");
pub const FORMER_ROUTES_WORK: Words =
    ("former_routes_work", "during a rolling update, the former release still serves its requests");
pub const STEPS_COMMIT_WHOLE: Words = ("steps_commit_whole", "no step emits an event after it has ended");
pub const BACKUPS_ARE_WHOLE: Words = (
    "backups_are_whole",
    "a backup changes nothing of its store, leaves nothing behind when it fails, and what bears its name can be restored",
);
pub const OLDER_STORES_ARE_KEPT: Words =
    ("older_stores_are_kept", "a store of a former schema is brought forward whole, however often that is cut short");
pub const LOST_EVENTS_COME_BACK: Words = (
    "lost_events_come_back",
    "after a restore, the lost events come back with their ids, once however often that is asked for",
);
pub(crate) const LOSS_IS_NOTICED: Words =
    ("loss_is_noticed", "what a lying or rotting disk loses is refused by the store or seen as a broken promise");

const TRIALS_ALWAYS: &str = "as_if_in_turn created_twice confirmed_is_done all_or_nothing works_again paid_once \
    no_error_in_race one_is_refused call_times_out no_call_dropped no_error_in_turn \
    starts_again again_as_once reads_are_fresh recovers_from_burst restart_is_harmless \
    recovers_from_outage works_hours_later replicas_agree job_runs_once job_is_resumed";
const TRIALS_NEVER: &str = "answers_only lost_at_power_cut mended_by_retry mends_late repaired_later \
    forgets_at_restart call_in_doubt failure_is_recorded replicas_differ mailed_again refuses_with_error \
    bookkeeping_differs session_differs step_is_missed rows_unread";
const PROGRAMS_CHECK: &str = "no_uncaught_exception no_server_error no_unknown_host no_excused_assertion \
    no_unreadable_assertion no_client_error no_crash_loop no_early_read no_unhealthy_start no_orphaned_call \
    no_unsplit_peers";

#[derive(Debug)]
#[non_exhaustive]
pub struct Row {
    pub name: &'static str,
    /// Empty for a warning about programs, whose own type has the sentence.
    pub sentence: &'static str,
    /// The kind of campaign that judges it.
    pub scope: &'static str,
    pub enforcement: Enforcement,
}

pub fn all() -> &'static [Row] {
    static ROWS: LazyLock<Vec<Row>> = LazyLock::new(table);
    &ROWS
}

pub fn named(name: &str) -> Option<&'static Row> {
    all().iter().find(|row| row.name == name)
}

/// Whether a run with this outcome could have violated the property: it is built in, or the scenario has declared it.
pub fn is_judged(name: &str, outcome: &Outcome) -> bool {
    named(name).is_some() || outcome.judged.iter().any(|judged| judged.name == name)
}

/// Whether it is a promise of the bus, which only a bug in Dacapo can violate.
pub fn is_of_bus(name: &str) -> bool {
    PROMISES.iter().any(|promise| promise.name == name)
}

/// When a property fails a campaign. A warning that is not a property never does.
pub fn enforcement_of(name: &str) -> Enforcement {
    named(name).map_or(Enforcement::Never, |row| row.enforcement)
}

fn table() -> Vec<Row> {
    use Enforcement::{Always, AsGap, Never, WithCheck, WithVerify, WithWebhook};
    let seen_of_programs = [of_programs::PROMISES, of_programs::UNSEEN].concat();
    let (of_all, of_engines) = PROMISES.iter().partition(|promise| seen_of_programs.contains(promise));
    let of_services = vec![&handlers_succeed::PROMISE, &pause_is_obeyed::PROMISE, &one_key_per_intent::PROMISE];
    let of_stores = vec![BACKUPS_ARE_WHOLE, OLDER_STORES_ARE_KEPT, LOST_EVENTS_COME_BACK, LOSS_IS_NOTICED];
    let groups = [
        ("services", Always, promises(of_all)),
        ("services", Always, promises(of_services)),
        ("services", Always, words(&outside::properties())),
        ("services", Always, vec![UPDATE_PARKS_NO_KEY]),
        ("Lua, Rust", Always, promises(of_engines)),
        ("Lua, Rust", Always, promises([cluster::PROMISES, &[&follower_holds_a_commit::PROMISE]].concat())),
        (
            "Lua, Rust",
            Always,
            promises(vec![
                &untried_calls::PROMISE,
                &forgetting_is_obeyed::PROMISE,
                &dacapo_properties::requests_expire::PROMISE,
            ]),
        ),
        ("Lua, Rust", Always, of_stores),
        ("Lua, --with-bus", Always, promises(vec![&handlers::TRANSACTIONS])),
        ("Lua", Always, words(&[handlers::of_errors()])),
        ("Rust", Always, words(&[handlers::of_timers(), handlers::of_read_models()])),
        ("--with-bus", Always, vec![READ_MODELS_KEEP_UP, FORMER_ROUTES_WORK, STEPS_COMMIT_WHOLE]),
        ("--with-bus", Always, words(&[of_programs::ticks::property()])),
        ("--test", Always, verdicts(TRIALS_ALWAYS)),
        ("--test", WithWebhook, verdicts("twice_as_once in_any_order")),
        ("--test", AsGap, verdicts("no_row_differs")),
        ("--test", Never, verdicts(TRIALS_NEVER)),
        ("programs", Always, vec![KEEPS_RUNNING, STARTS_AGAIN]),
        ("programs", WithCheck, PROGRAMS_CHECK.split(' ').map(|name| (name, "")).collect()),
        ("all", Always, vec![("no_panic", "no program panics or aborts"), EVERYTHING_ENDS]),
        ("all", WithVerify, vec![("deterministic", "two runs of a plan on one engine are equal")]),
    ];
    let mut rows = Vec::new();
    for (scope, enforcement, group) in groups {
        rows.extend(group.into_iter().map(|(name, sentence)| Row { name, sentence, scope, enforcement }));
    }
    rows
}

fn promises(all: Vec<&Promise>) -> Vec<Words> {
    all.into_iter().map(|promise| (promise.name, promise.sentence)).collect()
}

fn words(all: &[Box<dyn Property>]) -> Vec<Words> {
    all.iter().map(|property| (property.name(), property.sentence())).collect()
}

fn verdicts(names: &str) -> Vec<Words> {
    names.split(' ').map(|name| Verdict::named(name).expect("the table names verdicts").words()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_verdict_of_trials_has_a_row() {
        // Only this error lists the variants.
        let error = serde_json::from_str::<Verdict>(r#""none""#).unwrap_err().to_string();
        let names: Vec<&str> = error.split('`').skip(3).step_by(2).collect();
        assert!(names.contains(&"as_if_in_turn"), "{error}");
        for name in names {
            assert_eq!(named(name).map(|row| row.scope), Some("--test"), "{name}");
        }
    }
}
