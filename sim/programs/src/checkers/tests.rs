//! Histories with known verdicts, and random ones against an independent checker.

use dacapo_core::{
    NodeName, Timestamp,
    trace::{
        InProgram, Record, What,
        history::{Entry, EntryType, History, NULL, Operation},
    },
};
use dacapo_harness::basics::draw::Stream;
use dacapo_properties::Property as _;
use todc_utils::{
    linearizability::{
        WGLChecker,
        history::{Action, History as Actions},
    },
    specifications::Specification,
};

use super::{Checker, CheckerRun, Flaw};

/// Entries are divided by `;`: `1 > write 3` begins, `1 ok`, `1 fail` and `1 info` end, perhaps with a result. `write 3`
/// and `read = 3` are whole operations, `fault` begins one, `healed` ends them, `wait` takes a minute, and
/// `early` is the warning of an early read.
pub(super) fn checking(checker: Checker, text: &str) -> CheckerRun {
    let mut whats = Vec::new();
    for entry in text.split(';') {
        let mut add = |process: &str, entry_type, f: &str, value: Option<&&str>| {
            let entry = Entry::new(process.to_owned(), entry_type, f.to_owned(), (*value.unwrap_or(&NULL)).to_owned());
            whats.push(What::Program(InProgram::History(entry)));
        };
        match &entry.split_whitespace().collect::<Vec<_>>()[..] {
            ["wait"] => whats.push(What::Said { text: String::new() }),
            ["fault"] => whats.push(What::FaultBegun { fault: 1 }),
            ["early"] => whats
                .push(What::Program(InProgram::Warning { property: "no_early_read".to_owned(), text: String::new() })),
            ["healed"] => whats.push(What::Healed { bound_us: 0 }),
            [process, ">", f, value @ ..] => add(process, EntryType::Invoke, f, value.first()),
            [process, "ok", value @ ..] => add(process, EntryType::Ok, "", value.first()),
            [process, "fail"] => add(process, EntryType::Fail, "", None),
            [process, "info"] => add(process, EntryType::Info, "", None),
            [f, rest @ .., value] => {
                add("whole", EntryType::Invoke, f, rest.is_empty().then_some(value));
                add("whole", EntryType::Ok, f, Some(value));
            }
            other => panic!("{other:?}"),
        }
    }
    let (mut checking, mut at) = (CheckerRun::new(checker), Timestamp(0));
    for (step, what) in (1..).zip(whats) {
        at.0 += if matches!(what, What::Said { .. }) { 60_000_000 } else { 1 };
        checking.observe(&Record { step, at, node: NodeName::of("client-0"), what }).expect("it judges in the end");
    }
    checking
}

/// The verdict, with the operations that it names.
fn judged(checker: Checker, text: &str) -> String {
    let checking = checking(checker, text);
    let history = &checking.history;
    match checking.judge() {
        Ok(checks) => format!("passes {checks}"),
        Err(Flaw::Undecided(why)) => format!("undecided: {why}"),
        Err(Flaw::Violated(message, steps)) => {
            format!("{message}: {}", history.at(&steps).map(ToString::to_string).collect::<Vec<_>>().join(", "))
        }
    }
}

#[track_caller]
fn assert_all(checker: Checker, cases: &[(&str, &str)]) {
    for (text, expected) in cases {
        let found = judged(checker, text);
        assert!(found.contains(expected), "{text}\n{found}");
    }
}

#[test]
fn a_set_has_in_the_end_what_was_added_and_may_have_what_is_unknown() {
    assert_all(
        Checker::Set,
        &[
            ("add 1; 1 > add 2; 1 info; 1 > add 3; 1 info; healed; read = [2,1]", "passes 1"),
            ("add 1; healed; 1 > read; add 2; 1 ok [1]", "passes 1"),
            (
                "add 1; add 2; healed; read = [1,2]; read = [2]",
                "lacks 1, which was added (lost: 1 of 2): add 1 → ok, read → [2]",
            ),
            ("1 > add 1; 1 fail; healed; read = [1]", "has 1, whose add failed: add 1 → failed, read → [1]"),
            ("1 > add 1; 1 fail; add 1; healed; read = [1]", "passes 1"),
            ("add 1; healed; read = [1,\"1\"]", "has \"1\", which nobody had added"),
            ("add 1; read = []; healed", "undecided: no read has succeeded after the faults"),
            ("add 1; wait; read = []; healed", "undecided: no read has succeeded after the faults"),
            ("add 1; wait; read = []; healed; early", "passes 0"),
            ("add 1; wait; healed; 1 > read; 1 info", "undecided: no read has succeeded after the faults"),
            ("add 1; healed; read = 1", "is not a list"),
            ("put 1", "no client has printed an operation that it knows (add, read), only \"put\""),
            ("add 1; healed; 1 > read; 1 ok []; read = [1]", "lacks 1, which was added"),
            ("add 1; healed; read = []; read = [1]", "passes 1"),
            ("1 > add 2; 1 info; read = [2]; healed; read = []", "lacks 2, which an earlier read has shown"),
            ("add = 1; 1 > add; 1 info; healed; read = [1,2]", "passes 1"),
            ("add = 1; 1 > add; 1 info; healed; read = [1,2,3]", "has 3, which nobody had added"),
            ("add 1; remove 1; healed; read = []", "but it does not know what \"remove\" does"),
            ("login null; add 1; healed; read = []", "(lost: 1 of 1): add 1"),
            ("add null; healed; read = []", "is not given"),
            ("add 1; enqueue 1; healed; read = []", "(lost: 1 of 1): add 1"),
        ],
    );
}

#[test]
fn a_queue_loses_only_what_a_dequeue_without_an_answer_may_have_taken() {
    assert_all(
        Checker::Queue,
        &[
            ("enqueue 1; enqueue 2; dequeue = 2; dequeue = 2; healed; drain = [1]", "passes 3"),
            (
                "enqueue 1; enqueue 2; healed; dequeue = 2; dequeue = null",
                "1 was enqueued and never came out (missing: 1 of 2)",
            ),
            ("enqueue 1; enqueue 1; healed; drain = [1]", "missing: 1 of 2"),
            ("enqueue 1; 1 > dequeue; 1 info; healed; drain = []", "passes 0"),
            ("enqueue 1; enqueue 2; 1 > dequeue; 1 info; healed; drain = []", "missing: 2 of 2"),
            ("healed; 1 > drain; enqueue 1; 1 ok []", "passes 0"),
            ("enqueue 1; dequeue = null; healed", "undecided: nobody has emptied"),
            ("enqueue 1; wait; dequeue = null; healed", "undecided: nobody has emptied"),
            ("enqueue 1; wait; dequeue = null; healed; early", "passes 0"),
            ("enqueue 1; healed; 1 > drain; 1 info; drain = []", "undecided: elements are missing"),
            ("1 > enqueue 1; 1 fail; dequeue = 1", "although its enqueue failed"),
            ("1 > dequeue; 1 info; wait; enqueue 1; healed; drain = []", "missing: 1 of 1"),
            ("1 > drain; 1 info; wait; enqueue 1; healed; drain = []", "missing: 1 of 1"),
            ("fault; 1 > dequeue; 1 info; wait; enqueue 1; healed; drain = []", "passes 0"),
            ("fault; 1 > dequeue; 1 info; healed; wait; enqueue 1; drain = []", "missing: 1 of 1"),
        ],
    );
    assert_all(
        Checker::QueueOnce,
        &[
            ("enqueue 1; dequeue = 1; drain = [1]", "1 came out more often than it was enqueued"),
            ("1 > enqueue 1; 1 info; enqueue 1; drain = [1,1]", "passes 2"),
        ],
    );
    assert_all(
        Checker::QueueOrdered,
        &[
            ("enqueue 1; enqueue 2; dequeue = 2; dequeue = 1", "2 came out before 1"),
            ("enqueue 1; enqueue 2; drain = [2,1]", "2 came out before 1"),
            ("enqueue 1; enqueue 2; drain = [1,2,1]", "passes 2"),
            ("1 > enqueue 1; enqueue 2; 1 ok; drain = [2,1]", "passes 2"),
            ("enqueue 1; enqueue 2; 1 > dequeue; dequeue = 2; 1 ok 1", "passes 2"),
            ("enqueue 1; enqueue 2; 1 > dequeue; 1 info; drain = [2,1]", "passes 2"),
            ("1 > dequeue; 1 info; wait; enqueue 1; enqueue 2; drain = [2,1]", "2 came out before 1"),
        ],
    );
}

#[test]
fn a_bank_keeps_its_total_and_has_no_negative_balance() {
    assert_all(
        Checker::Bank,
        &[
            ("read = [0.1,0.2]; transfer 1; read = {\"a\":\"0.30\",\"b\":0}", "passes 1"),
            (
                "transfer 1; read = [5,5]; transfer 2; read = [3,9]",
                "was 10, and then 12: read → [5,5], transfer 2 → ok, read → [3,9]",
            ),
            ("transfer 6; read = {\"ann\":-1,\"bo\":11}", "the account \"ann\" holds -1"),
            ("transfer 6; read = [null]", "is not a list or a map of balances"),
            ("read = [1]; transfer 1; read = [0.33333333,0.33333333,0.33333334]", "passes 1"),
            ("read = [1]; transfer 1; read = [0.33333333,0.66666666]", "was 1, and then 0.99999999"),
            ("read = [0.1,0.2]; transfer 1; read = [-2.7755575615628914e-17,0.30000000000000004]", "passes 1"),
            ("read = [12345678901234.56]; transfer 1; read = [12345678901234.55]", "then 12345678901234.55"),
            ("transfer 1; read = [-0.25]", "holds -0.25"),
            ("read = [5]; read = [5]; transfer 1", "passes 0"),
            ("transfer 1; read = [5]; read = [5]", "passes 0"),
            ("read = []; transfer 1; read = []", "passes 0"),
        ],
    );
}

#[test]
fn a_register_is_told_by_the_few_operations_that_contradict_each_other() {
    assert_all(
        Checker::Register,
        &[
            ("read = null; 1 > write 1; 1 info; read = null; read = 1; cas [1,2]; read = 2", "passes 5"),
            (
                "write 1; read = 1; write 3; write 1; read = 1; write 2; read = 2; 1 > write 4; read = 1; write 5",
                "held then: write 1 → ok, read → 2, read → 1",
            ),
            ("1 > write 1; read = 1; read = null; 1 ok", "held then: read → 1, read → null"),
            ("1 > write 1; 1 fail; read = 1", "held then: write 1 → failed, read → 1"),
            ("1 > write 1; 1 info; read = 1; write 2; read = 1", "a read returned 1"),
            ("write 0; cas [0,1]; cas [0,2]", "the cas [0,2] succeeded"),
            ("cas 1", "is not a pair"),
            ("put 1; read = 1", "but it does not know what \"put\" does"),
            ("put 1; read = null", "passes 0"),
            ("add 1; read = [1]", "passes 0"),
        ],
    );
}

#[test]
fn a_search_that_is_too_long_is_undecided() {
    let all = |entry: fn(u32) -> String| (0..30).map(entry).collect::<Vec<_>>().join("; ");
    let text = format!("{}; read = 30; {}", all(|n| format!("{n} > write {n}")), all(|n| format!("{n} ok")));
    assert_all(Checker::Register, &[(&text, "undecided: no order of the 31 operations was found or ruled out")]);
}

/// A function by its number, with an old and a new value.
type Asked = (u64, u64, u64);

/// What a register with some clients does. Now and then an answer is lost, and in some histories a read is wrong.
fn random(seed: u64, operations: usize, clients: u64, values: u64) -> String {
    let mut draw = Stream::new(seed, "history");
    let (mut entries, mut value, mut begun) = (Vec::new(), NULL.to_owned(), 0);
    // For each client: what it has asked for, and then how that has ended.
    let mut states: Vec<Option<Result<String, Asked>>> = vec![None; clients as usize];
    while begun < operations || states.iter().any(Option::is_some) {
        let client = draw.between(0, clients - 1) as usize;
        states[client] = match states[client].take() {
            None if begun == operations => None,
            None => {
                let (f, old, new) = (draw.between(0, 2), draw.between(1, values), draw.between(1, values));
                let asked = ["read".to_owned(), format!("write {new}"), format!("cas [{old},{new}]")];
                entries.push(format!("{client} > {}", asked[f as usize]));
                begun += 1;
                Some(Err((f, old, new)))
            }
            Some(Err(_)) if draw.chance(50) => Some(Ok("info".to_owned())),
            Some(Err((0, old, _))) if seed % 2 == 1 && draw.chance(200) => Some(Ok(format!("ok {old}"))),
            Some(Err((0, ..))) => Some(Ok(format!("ok {value}"))),
            Some(Err((2, old, _))) if old.to_string() != value => Some(Ok("fail".to_owned())),
            Some(Err((.., new))) => {
                value = new.to_string();
                Some(Ok("ok".to_owned()))
            }
            Some(Ok(end)) => {
                entries.push(format!("{client} {}", if draw.chance(80) { "info" } else { &end }));
                None
            }
        };
    }
    entries.join("; ")
}

/// A register for the independent checker, which knows no unknown outcomes: such an operation ends after all others, and a
/// cas may then do nothing.
struct Register;

impl Specification for Register {
    type State = String;
    type Operation = Operation;

    fn init() -> String {
        NULL.to_owned()
    }

    fn apply(operation: &Operation, state: &String) -> (bool, String) {
        let is_unknown = operation.succeeded().is_none();
        match (operation.invoked.f.as_str(), operation.argument().trim_matches(['[', ']']).split_once(',')) {
            ("read", _) => (is_unknown || operation.result() == state, state.clone()),
            ("cas", Some((old, new))) if old == state => (true, new.to_owned()),
            ("cas", _) => (is_unknown, state.clone()),
            _ => (true, operation.argument().to_owned()),
        }
    }
}

fn is_linearizable(history: &History) -> bool {
    let mut actions = Vec::new();
    for (process, operation) in history.operations.iter().filter(|it| it.outcome() != EntryType::Fail).enumerate() {
        actions.push((operation.began.step, process, Action::Call(operation.clone())));
        actions.push((operation.succeeded().unwrap_or(u64::MAX), process, Action::Response(operation.clone())));
    }
    actions.sort_by_key(|(step, ..)| *step);
    let actions: Vec<_> = actions.into_iter().map(|(_, process, action)| (process, action)).collect();
    actions.is_empty() || WGLChecker::<Register>::is_linearizable(Actions::from_actions(actions))
}

#[test]
fn the_register_agrees_with_an_independent_checker_on_random_histories() {
    let mut violated = 0;
    for seed in 0..3_000 {
        let text = random(seed, 4 + seed as usize % 21, 2 + seed % 3, 2 + seed % 5);
        let checking = checking(Checker::Register, &text);
        let history = &checking.history;
        match (checking.judge(), is_linearizable(history)) {
            (Ok(_), true) => {}
            (Err(Flaw::Violated(_, steps)), false) if history.at(&steps).count() <= 8 => violated += 1,
            (ours, theirs) => panic!("seed {seed}: {text}\n{ours:?}, but linearizable: {theirs}"),
        }
    }
    assert!((300..1_500).contains(&violated), "{violated}");
}

#[test]
fn long_histories_with_many_unknown_outcomes_are_judged() {
    for (seed, values) in [(2, 5), (4, 1_000_000)] {
        assert_all(Checker::Register, &[(&random(seed, 1_000, 5, values), "passes")]);
    }
}

#[test]
fn an_early_read_of_another_key_excuses_nothing() {
    for history in ["add 1; wait; healed; early", "add 1; read = []; wait; healed; early"] {
        assert!(matches!(checking(Checker::Set, history).judge(), Err(Flaw::Undecided(_))), "{history}");
    }
}
