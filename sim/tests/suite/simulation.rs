//! The harness as a library: what a user's test says, and what it is told.

use std::{
    collections::BTreeMap,
    fs, panic,
    path::PathBuf,
    process::Command,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    thread,
    time::Duration,
};

use dacapo_core::trace::{Record, What};
use dacapo_sim::prelude::*;
use expect_test::{Expect, expect};

/// Takes what is said on a board, once in a while twice.
#[derive(Clone)]
pub(crate) struct Boards {
    /// Says everything twice.
    echoes: bool,
    /// Numbers what is said over all lives and runs of this program: what no service may do.
    counts: Option<Arc<AtomicU64>>,
}

pub(crate) const BOARDS: Boards = Boards { echoes: false, counts: None };
const ECHO: Boards = Boards { echoes: true, counts: None };

impl Service for Boards {
    type State = u64;

    fn name(&self) -> ServiceName {
        ServiceName::of("boards")
    }

    fn types(&self) -> Vec<EventType> {
        vec![EventType::of("Said")]
    }

    fn apply(&self, _: &Key, said: &mut u64, _: &Event) {
        *said += 1;
    }

    fn routes(&self) -> Vec<Route> {
        let path = "/boards/{id}";
        vec![Route { method: Method::Post, path }, Route { method: Method::Get, path }]
    }

    fn request(&self, request: &Request, context: &mut Context<'_, u64>) -> Result<Response, Interrupt> {
        let board = Key::of(format!("board-{}", request.parameter("id")));
        let said = *context.state(&board)?;
        if request.method == Method::Get {
            return Ok(Response::json(200, &said));
        }
        let number = self.counts.as_ref().map_or(said, |counts| counts.fetch_add(1, Ordering::Relaxed));
        for _ in 0..=u8::from(self.echoes) {
            context.emit(EventType::of("Said"), board.clone(), &(number, request.idempotency_key.as_deref()));
        }
        Ok(Response::json(200, &number))
    }
}

/// Two boards, written on by two customers for a second.
pub(crate) fn boards(boards: Boards) -> Simulation {
    Simulation::of([service(boards, 2)])
        .workload(|draw, shape| {
            shape.operations(draw, |draw, _| Operation::post("boards", format!("/boards/{}", draw.below(2))))
        })
        .customers(2)
        .operations(6)
        .lasting(Duration::from_secs(1))
}

fn said_once() -> Always {
    promise("said_once", "what is said once stands on its board once").events(BTreeMap::new(), |said, event| {
        if event.event_type.as_str() != "Said" {
            return Ok(());
        }
        match said.insert(event.data.as_str().to_owned(), event.version) {
            Some(first) => Err(format!("{} has it twice: as {first} and as {}", event.key, event.version)),
            None => Ok(()),
        }
    })
}

fn scratch(name: &str) -> PathBuf {
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
    let _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).expect("a folder can be made");
    folder
}

#[track_caller]
fn assert_refused(simulation: &Simulation, which: dacapo_sim::simulation::Which, words: &Expect) {
    let error = simulation.try_check(which).expect_err("something is wrong with it");
    words.assert_eq(&error.to_string());
}

#[test]
fn a_simulation_that_makes_no_sense_is_refused_with_a_reason() {
    let nothing = |_: &mut dyn Draw, _: Shape| Vec::new();
    assert_refused(
        &Simulation::of([]).workload(nothing),
        seeds(1),
        &expect!["the simulation has no services; add at least one: `Simulation::of([service(MyService, 2)])`"],
    );
    assert_refused(
        &Simulation::of([service(BOARDS, 1), service(ECHO, 1)]).workload(nothing),
        seeds(1),
        &expect!["two services have the name `boards`; rename one of them"],
    );
    assert_refused(
        &boards(BOARDS).instances(0),
        seeds(1),
        &expect!["the service `boards` has no instances; it needs at least one"],
    );
    assert_refused(
        &Simulation::of([service(BOARDS, 1)]),
        seeds(1),
        &expect!["the simulation has no workload; add the requests of customers: `.workload(|draw, shape| …)`"],
    );
    assert_refused(
        &boards(BOARDS).workload(nothing),
        seeds(1),
        &expect!["the workload of seed 1 has no operations; return at least one, or set `.operations(n)`"],
    );
    assert_refused(&boards(BOARDS), seeds(0), &expect!["there are no seeds to run; use for example `seeds(100)`"]);
    assert_refused(&boards(BOARDS).customers(0), seeds(1), &expect!["there cannot be 0 customers; use 1 to 100"]);
    assert_refused(
        &boards(BOARDS).lasting(Duration::ZERO),
        seeds(1),
        &expect!["the simulation lasts only 0ns; use at least a second"],
    );
    assert_refused(
        &boards(BOARDS).workload(|_, _| vec![Operation::get("boards", "/"), Operation::get("bords", "/")]),
        seeds(1),
        &expect!["operation 2 asks the service `bords`, which does not exist; the services are: boards"],
    );
    assert_refused(
        &boards(BOARDS).workload(|_, _| vec![Operation::get("boards", "/").by(2)]),
        seeds(1),
        &expect![
            "operation 1 has the customer 2, but there are only 2, numbered from 0; use `shape.customer(draw)`, or set `.customers(n)`"
        ],
    );
    assert_refused(
        &boards(BOARDS).workload(|_, _| vec![Operation::get("boards", "/").numbered(1).after(1)]),
        seeds(1),
        &expect!["cannot run the plan of seed 1: operation 1 waits for itself through its `after`; remove that"],
    );
    assert_refused(
        &boards(BOARDS).always(said_once()).always(said_once()),
        seeds(1),
        &expect!["two properties or situations have the name `said_once`; rename one of them"],
    );
    assert_refused(
        &boards(BOARDS).always(promise("lane_order", "of its own").events((), |(), _| Ok(()))),
        seeds(1),
        &expect!["two properties or situations have the name `lane_order`; rename one of them"],
    );
    assert_refused(
        &boards(BOARDS).regressions("no/such/folder"),
        seeds(1),
        &expect![
            "cannot read no/such/folder: No such file or directory (os error 2); relative paths start at the package's directory"
        ],
    );
    assert_refused(
        &boards(BOARDS),
        plan("no-such-plan.json"),
        &expect![
            "cannot read no-such-plan.json: No such file or directory (os error 2); relative paths start at the package's directory"
        ],
    );
    let error = boards(BOARDS).sometimes(mark("conflikt")).try_check(seeds(1)).expect_err("there is no such mark");
    assert!(error.to_string().starts_with("there is no coverage mark `conflikt`; the marks are: "), "{error}");
}

#[test]
fn what_passes_is_summed_up_and_the_same_again() {
    let simulation = boards(BOARDS)
        .always(said_once())
        .always(
            promise("boards_fill_up", "a board never holds more than was said")
                .states(BOARDS, |_, said| if *said > 6 { Err(format!("{said} things stand on it")) } else { Ok(()) }),
        )
        .eventually(promise("boards_agree", "in the end a board shows what the log has").at_the_end(
            (BTreeMap::<String, u64>::new(), Vec::new()),
            |(said, shown), seen| match seen {
                Seen::Event(event) if event.event_type.as_str() == "Said" => {
                    *said.entry(event.key.to_string().replace("board-", "/boards/")).or_default() += 1;
                }
                Seen::Answer(answer) if answer.at_the_end => shown.push((answer.path.clone(), answer.json::<u64>())),
                _ => {}
            },
            |(said, shown)| {
                assert_eq!(shown.len(), 2, "both were looked at");
                shown.iter().try_for_each(|(board, number)| {
                    let (number, in_log) = (number.clone()?, said.get(board).copied().unwrap_or_default());
                    if number == in_log { Ok(()) } else { Err(format!("{board} shows {number}, not {in_log}")) }
                })
            },
        ))
        .inspect(|_| (0..2).map(|board| Operation::get("boards", format!("/boards/{board}"))).collect())
        .sometimes(
            situation("a board was written on twice")
                .events((), |(), event| event.event_type.as_str() == "Said" && event.version.0 == 2),
        )
        .sometimes(mark("explicit expectation"));
    let checked = simulation.check(seeds(3));
    assert_eq!(checked.seeds, [1, 2, 3]);
    assert!(checked.succeeded >= 18 && checked.events > 18 && checked.steps > checked.events, "{checked}");
    assert!(checked.checks["said_once"] >= 18 && checked.checks["boards_agree"] == 3, "{:?}", checked.checks);
    assert!(checked.met.count("a board was written on twice") > 0);
    assert!(!checked.faults.is_empty(), "it was a swarm");
    assert_eq!(simulation.check(seeds(3)).fingerprint, checked.fingerprint);
    assert_ne!(simulation.check(seeds(2)).fingerprint, checked.fingerprint);
}

#[test]
fn what_never_happened_makes_a_check_inconclusive() {
    /// Has nothing to look at.
    struct Idle;
    impl Property for Idle {
        fn name(&self) -> &'static str {
            "idle"
        }
        fn sentence(&self) -> &'static str {
            "nothing is promised"
        }
        fn source(&self) -> &'static str {
            "this file"
        }
        fn observe(&mut self, _: &Record) -> Verdict {
            Ok(())
        }
        fn checks(&self) -> u64 {
            0
        }
    }
    let simulation = boards(BOARDS)
        .faults(Faults::calm())
        .always(|| Idle)
        .sometimes(situation("the boards burnt").events((), |(), event| event.event_type.as_str() == "Burnt"));
    assert_refused(
        &simulation,
        seeds(2),
        &expect![
            "inconclusive after 2 seeds: `the boards burnt` never happened, `idle` was never checked; run more seeds, or change the workload so that it happens more often"
        ],
    );
    assert!(matches!(simulation.try_check(seeds(2)), Err(CheckError::Inconclusive { seeds: 2, .. })));
}

/// The message without what changes with every change of an engine: numbers, and how many lines a story has.
fn redacted(message: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for line in message.lines() {
        let line = if line.starts_with("  step ") { "  step …" } else { line };
        let mut text = String::new();
        for c in line.chars() {
            let c = if c.is_ascii_digit() { '9' } else { c };
            if c != '9' || !text.ends_with('9') {
                text.push(c);
            }
        }
        if lines.last().is_none_or(|last| *last != text || text.is_empty()) {
            lines.push(text);
        }
    }
    lines.join("\n")
}

#[test]
fn a_broken_promise_panics_with_its_story() {
    let folder = scratch("story");
    let simulation = boards(ECHO).named("echo").faults(Faults::calm()).always(said_once()).save_plans_in(&folder);
    let panicked = panic::catch_unwind(panic::AssertUnwindSafe(|| simulation.check(seeds(3))));
    let panicked = panicked.expect_err("everything is said twice");
    let message = panicked.downcast_ref::<String>().expect("it is told in words");
    let message = message.replace(&folder.display().to_string(), "FOLDER");
    expect![[r#"

        board-9 has it twice: as 9 and as 9
        VIOLATED said_once: what is said once stands on its board once
          No fault is needed.
          At 9.9s boards-9 emits Said [9,"op-9"] on board-9, for POST /boards/9. [sim/tests/suite/simulation.rs:9]
          At 9.9s boards-9 emits Said [9,"op-9"] on board-9, for POST /boards/9.
                   sim/tests/suite/simulation.rs:9: context.emit(EventType::of("Said"), board.clone(), &(number, request.idempotency_key.as_deref()));
              It reads board-9, which has no events: 9. [sim/tests/suite/simulation.rs:9]
        look at    sim/tests/suite/simulation.rs:9, which emits the event
                   sim/tests/suite/simulation.rs:9, which reads the state that decides

        plan       9 operation, 9 faults; minimal, shrunk from 9 operations, 9 faults
        repeat     DACAPO_SEED=9 cargo test simulation::a_broken_promise_panics_with_its_story
                   .check(plan("FOLDER/echo-said_once-seed-9.json"))
        keep       copy this file into the directory of `.regressions(…)`, to test it from now on
        accept     .accept(Acceptance::new("said_once", "board-* has it twice: as * and as *", ""))
        picture    FOLDER/echo-said_once-seed-9.html"#]]
    .assert_eq(&redacted(&message));
    assert!(
        message.contains("DACAPO_SEED=1 cargo test simulation::a_broken_promise_panics_with_its_story"),
        "{message}"
    );
}

#[test]
fn a_saved_plan_breaks_the_same_promise_in_the_same_step_until_it_is_fixed() {
    let folder = scratch("regressions");
    let simulation = |service| boards(service).always(said_once()).save_plans_in(&folder);
    let error = simulation(ECHO).limits(|limits| limits.failures_max = 9).try_check(seeds(3)).expect_err("it echoes");
    let failure = error.broken().expect("a promise is broken").clone();
    assert_eq!((failure.property.as_str(), failure.seed), ("said_once", 1));
    assert_eq!(failure.drawn.settings.limits.failures_max, 9, "the test has limits of its own");
    let file = failure.saved.clone().expect("it can be saved");

    let again = simulation(ECHO).try_check(plan(&file)).expect_err("it still echoes");
    let again = again.broken().expect("a promise is broken");
    assert_eq!((again.step, &again.message, again.fingerprint), (failure.step, &failure.message, failure.fingerprint));

    let kept = simulation(ECHO).regressions(&folder).try_check(seeds(3)).expect_err("it still echoes");
    assert_eq!(kept.broken().expect("a promise is broken").regression.as_deref(), Some(file.as_path()));
    assert!(kept.to_string().contains("this bug was fixed before"), "{kept}");

    let fixed = simulation(BOARDS).regressions(&folder).check(seeds(1));
    assert_eq!((fixed.regressions, fixed.seeds.len()), (1, 1));
    assert!(simulation(BOARDS).check(plan(&file)).seeds.is_empty());
    let stranger = simulation(BOARDS).named("other").try_check(plan(&file)).expect_err("it is for another").to_string();
    assert!(stranger.contains("the plan is for the scenario \"simulation\", not for \"other\""), "{stranger}");
    assert!(stranger.contains("cannot run "), "{stranger}");
}

#[test]
fn a_service_that_depends_on_more_than_its_input_is_found_out() {
    let counting = Boards { counts: Some(Arc::default()), ..BOARDS };
    let error = boards(counting).faults(Faults::calm()).try_check(seeds(1)).expect_err("it counts over runs");
    assert!(matches!(error, CheckError::NotDeterministic(_)), "{error}");
    let message = error.to_string();
    for words in ["two runs of seed 1 differ", "the first run continues with:", "the second with:", "  step "] {
        assert!(message.contains(words), "{message}");
    }
}

#[test]
fn a_property_of_a_users_own_is_made_for_each_run() {
    /// Counts answers that somebody got.
    #[derive(Default)]
    struct Answers(u64);
    impl Property for Answers {
        fn name(&self) -> &'static str {
            "few_answers"
        }
        fn sentence(&self) -> &'static str {
            "nobody gets more answers than there are operations"
        }
        fn source(&self) -> &'static str {
            "this file"
        }
        fn observe(&mut self, record: &Record) -> Verdict {
            self.0 += u64::from(matches!(record.what, What::OperationAnswered { .. }));
            assert!(self.0 <= 6, "it was not made anew");
            Ok(())
        }
        fn checks(&self) -> u64 {
            self.0
        }
    }
    let checked = boards(BOARDS).always(Answers::default).faults(Faults::network()).check(seeds(3));
    assert!(checked.checks["few_answers"] > 6, "{:?}", checked.checks);
}

#[test]
fn two_checks_at_once_wait_for_each_other() {
    let drawn = Arc::new(Mutex::new(String::new()));
    thread::scope(|scope| {
        for who in ['a', 'b'] {
            let drawn = Arc::clone(&drawn);
            scope.spawn(move || {
                let watched = boards(BOARDS).faults(Faults::calm()).workload(move |_, _| {
                    drawn.lock().expect("nobody panicked").push(who);
                    vec![Operation::post("boards", "/boards/1")]
                });
                watched.check(seeds(4));
            });
        }
    });
    let drawn = drawn.lock().expect("nobody panicked").clone();
    assert!(["aaaabbbb", "bbbbaaaa"].contains(&drawn.as_str()), "{drawn}");
}

/// Run by [`the_environment_overrides_the_seeds`] in a process of its own.
#[test]
fn seeds_that_the_environment_may_override() {
    let checked = boards(BOARDS)
        .faults(Faults::calm())
        .sometimes(situation("six operations in one run").events(0, |said, event| {
            *said += u32::from(event.event_type.as_str() == "Said");
            *said == 6
        }))
        .check(seeds(2));
    println!("seeds {:?}", checked.seeds);
    assert!(!checked.seeds.is_empty());
}

#[test]
fn the_environment_overrides_the_seeds() {
    let run = |variable: &str, value: &str| {
        let mut command = Command::new(std::env::current_exe().expect("a program has a place"));
        command.args([
            "--exact",
            "simulation::seeds_that_the_environment_may_override",
            "--nocapture",
            "--test-threads",
            "2",
        ]);
        let output = command.env(variable, value).output().expect("it can be started");
        String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr)
    };
    assert!(run("DACAPO_SEED", "0x10").contains("seeds [16]"));
    assert!(run("DACAPO_SEEDS", "3").contains("seeds [1, 2, 3]"));
    let said = run("DACAPO_SEEDS", "few");
    assert!(said.contains("DACAPO_SEEDS: \"few\" is not a number of seeds"), "{said}");
}

#[test]
fn regressions_are_read_before_any_seed() {
    let error = boards(BOARDS).regressions("no/such/folder").try_check(seeds(2)).expect_err("there is no such folder");
    assert!(error.to_string().contains("no/such/folder"), "{error}");
}

#[test]
fn more_seeds_keep_the_regressions_and_one_seed_says_that_it_does_not() {
    for (variable, words) in [("DACAPO_SEEDS", "1 passed"), ("DACAPO_SEED", "without the regressions in no/such")] {
        let mut command = Command::new(std::env::current_exe().expect("a program has a place"));
        command.args(["--exact", "simulation::regressions_are_read_before_any_seed"]);
        let output = command.env(variable, "1").output().expect("it can be started");
        let said = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
        assert!(said.contains(words), "{said}");
    }
}

#[test]
fn own_services_run_on_a_cluster() {
    let simulation = boards(BOARDS).always(said_once()).faults(Faults::cluster()).lasting(Duration::from_secs(4));
    simulation.planned([at(Duration::from_secs(1)).cut("bus-1", "database")]).check(seeds(2));
}

#[test]
fn a_violation_that_a_light_seed_shows_only_once_is_no_pass() {
    let (armed, drawn) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicU64::new(0)));
    let failed = Arc::clone(&armed);
    let once = promise("once", "it fails once").events((), move |(), _| {
        let fails = failed.compare_exchange(1, 2, Ordering::Relaxed, Ordering::Relaxed).is_ok();
        if fails { Err("it has failed".to_owned()) } else { Ok(()) }
    });
    // The first seed trusts no bus, so the second plan arms the promise.
    let simulation = boards(BOARDS).always(once).workload(move |draw, shape| {
        let number = draw.below(1 << 40) + 1;
        if drawn.compare_exchange(0, number, Ordering::Relaxed, Ordering::Relaxed).is_err_and(|first| first != number) {
            let _ = armed.compare_exchange(0, 1, Ordering::Relaxed, Ordering::Relaxed);
        }
        shape.operations(draw, |_, _| Operation::post("boards", "/boards/1"))
    });
    let error = simulation.try_check(dacapo_sim::simulation::Which::Seeds(vec![5, 6])).expect_err("it is no pass");
    assert!(error.to_string().contains("two runs of seed 6 differ"), "{error}");
}

#[test]
fn a_check_of_one_light_seed_counts_the_promises_of_the_bus() {
    assert!(boards(BOARDS).check(seed(7)).checks["completes_once"] > 0);
}
