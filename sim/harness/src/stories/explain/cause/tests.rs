//! Made-up runs with each pattern. The words of their actions decide nothing.

use dacapo_core::{
    NodeName, ServiceName, Timestamp,
    finding::Source,
    trace::{Record, What},
};
use dacapo_picture::detail::{
    Detail, Effect,
    meaning::{
        Access, Differing,
        Operation::{CallWithoutKey, Change, Commit, Insert, Overwrite, Read, Rename, Truncate, Unknown},
        Store, Transaction,
    },
};
use dacapo_properties::{
    Property, Scenario, ServiceSpec, Violation,
    scenario::{Draw, DrawnWorkload},
};

use super::*;

/// Each would mislead a rule that reads it.
const WORDINGS: [&str; 8] =
    ["", "begin", "writes t", "truncates t", "renames u to t", "creates t", "insert into t", "n 1 where n"];

struct Plain;

impl Scenario for Plain {
    fn name(&self) -> &'static str {
        "plain"
    }

    fn describe(&self) -> &'static str {
        "no services"
    }

    fn services(&self) -> Vec<ServiceSpec> {
        Vec::new()
    }

    fn workload(&self, _: &mut dyn Draw, _: u32, _: usize, _: u64) -> Result<DrawnWorkload, String> {
        Ok(Vec::new().into())
    }

    fn inspections(
        &self,
        _: &[dacapo_properties::Operation],
        _: u64,
    ) -> Result<Vec<dacapo_properties::Operation>, String> {
        Ok(Vec::new())
    }

    fn properties(&self) -> Vec<Box<dyn Property>> {
        Vec::new()
    }
}

/// Request 1 or 2 does this to the row in which `n` is 1. The file `t` is renamed from `u`.
fn step(request: u64, store: Store, object: &str, operation: Operation) -> Action {
    let mut action = Action::new(if store == Store::File { Kind::File } else { Kind::Call }, String::new());
    (action.request, action.connection, action.object) = (Some(request), request, object.to_owned());
    action.effect = if operation == Read { Effect::Read } else { Effect::Write };
    (action.meaning.operation, action.meaning.is_empty) = (operation, operation == Read);
    (action.meaning.content, action.meaning.source) = ("n".to_owned(), "u".to_owned());
    let mut access =
        Access::new(store, object, if matches!(operation, Rename | Truncate) { Overwrite } else { operation });
    [access.conditions, access.written, access.replaced] = [(); 3].map(|()| vec![("n".to_owned(), "1".to_owned())]);
    action.meaning.accesses.extend((!matches!(operation, Commit | Unknown)).then_some(access));
    action
}

fn with(mut action: Action, change: impl FnOnce(&mut Action)) -> Action {
    change(&mut action);
    action
}

fn race(store: Store, write: Operation) -> Vec<Action> {
    [(1, Read), (2, Read), (2, write), (1, write)]
        .map(|(request, operation)| step(request, store, "t", operation))
        .into()
}

/// The pattern, and the ids of the told steps, of a trial in which `t` and `v` differ.
fn story(store: Store, actions: &[Action], wording: &str) -> (String, Vec<u64>) {
    chosen(store, actions, wording, |choice| {
        (choice.decision.pattern.map_or_default(|line| line.text), choice.steps.iter().map(|it| it.id).collect())
    })
}

fn chosen<T>(store: Store, actions: &[Action], wording: &str, take: impl FnOnce(choice::Choice<'_>) -> T) -> T {
    let mut detail = Detail::default();
    for (id, action) in (1..).zip(actions) {
        detail.actions.push(with(action.clone(), |it| (it.id, it.step, it.text) = (id, 2, wording.to_owned())));
    }
    for name in ["t", "v"] {
        let mut differing = Differing::default();
        (differing.object, differing.field, differing.is_surplus) = (Some((store, name.to_owned())), "n".into(), true);
        differing.value = "1".into();
        detail.differing.push(differing);
    }
    let records = [1, 2].map(|step| {
        let (service, method, path, body) = (ServiceName::of("app"), "POST".into(), "/".into(), String::new());
        let what = What::OperationSent { operation: step, attempt: 1, service, method, path, body };
        Record { step, at: Timestamp(0), node: NodeName::of("customer-0"), what }
    });
    let violation = Violation { property: "", sentence: "", step: 0, message: String::new(), steps: Vec::new() };
    let past = Past { detail: &detail, ..Past::of(&Plain, &records, &violation) };
    let (requests, replies) = (detail.requests(&records), detail.replies());
    let facts = Facts { past: &past, requests, replies, is_trial: true, is_race: true, state_tables: BTreeSet::new() };
    take(choice::choose(&facts, &focus::choose(&facts, &[1, 2]), &[1, 2]))
}

#[test]
fn of_two_reads_of_a_row_only_the_one_that_alone_has_the_changed_column_is_blamed() {
    let at = |line: u32, column: &str, operation: Operation| {
        with(step(1, Store::Table, "t", operation), |it| {
            (it.source, it.meaning.content) = (Some(Source::new("app.py", line, "", "").into()), column.to_owned());
        })
    };
    for write in [Overwrite, Change] {
        for (reads, expected) in [
            ([(1, "role"), (2, "n")], &[2, 9][..]),
            ([(1, "n"), (2, "role")], &[1, 9]),
            ([(1, "n"), (2, "n")], &[9]),
            ([(1, "n"), (1, "n")], &[1, 9]),
        ] {
            let mut actions = Vec::from(reads.map(|(line, column)| at(line, column, Read)));
            actions.extend([step(2, Store::Table, "t", write), at(9, "n", write)]);
            let blamed: Vec<u32> = chosen(Store::Table, &actions, "", |choice| {
                assert_eq!(choice.decision.pattern.is_some(), write == Overwrite);
                choice.decision.roles.iter().map(|(step, _)| step.source.as_ref().unwrap().line).collect()
            });
            assert_eq!(blamed, expected, "{write:?} after {reads:?}");
        }
    }
}

#[test]
fn a_job_is_stuck_only_if_nobody_changes_its_mark_after_the_stop() {
    let claim = || step(1, Store::Table, "t", Overwrite);
    let stop = with(step(1, Store::File, "", Unknown), |it| it.kind = Kind::Stop);
    assert!(story(Store::Table, &[claim(), stop.clone()], "").0.contains("a stuck job in t"));
    assert_eq!(story(Store::Table, &[claim(), stop, claim()], "").0, "");
}

#[test]
fn other_words_for_events_change_neither_the_pattern_nor_the_shown_steps() {
    use Store::{File, Key, Provider, Table};
    let truncated = [race(File, Truncate), vec![step(1, File, "t", Change)]].concat();
    let cut = vec![
        step(1, File, "u", Change),
        step(1, File, "t", Rename),
        with(step(1, File, "", Unknown), |it| it.kind = Kind::Stop),
        with(step(1, File, "v", Rename), |it| it.kind = Kind::Undone),
    ];
    let overtaken = vec![
        with(step(1, Table, "t", Insert), |it| it.meaning.transaction = Transaction::Open),
        with(step(1, Key, "jobs", Change), |it| it.connection = 3),
        step(2, Key, "jobs", Change),
        step(2, Table, "t", Read),
        step(1, Table, "", Commit),
    ];
    for (store, actions, pattern, steps) in [
        (Table, race(Table, Overwrite), "lost update of t.n", &[1, 2, 3, 4][..]),
        (Key, race(Key, Overwrite), "lost update of t", &[1, 2, 3, 4]),
        (File, truncated, "lost update of t", &[1, 2, 3, 4, 5]),
        (Table, race(Table, Insert), "check then insert in t", &[1, 2, 3, 4]),
        (Provider, race(Provider, CallWithoutKey(7)), "without an idempotency key", &[1, 2, 3, 4]),
        (File, cut, "several commits", &[1, 2, 3]),
        (Table, overtaken, "a job before its commit", &[1, 2, 4, 5]),
    ] {
        for wording in WORDINGS {
            let (named, shown) = story(store, &actions, wording);
            assert!(named.contains(pattern) && shown == steps, "{pattern}, as {wording:?}: {named:?} {shown:?}");
        }
    }
}

#[test]
fn a_table_that_is_named_as_a_password_keeps_its_pattern_and_stays_masked() {
    let mut actions = race(Store::Table, Overwrite);
    for action in &mut actions {
        (action.object, action.meaning.accesses[0].label) = ("***".into(), "***".into());
    }
    assert!(story(Store::Table, &actions, "").0.contains("lost update of ***.n"));
}
