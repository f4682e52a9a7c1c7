//! What a test in Rust is told: the story, what was not tested, what differs, what hangs, what was logged. And tests
//! that want one certain schedule.

use std::{
    env, fs,
    io::{BufRead as _, BufReader},
    path::PathBuf,
    process::{Command, Stdio},
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::Duration,
};

use dacapo_core::{Data, Expectation};
use dacapo_harness::Engine;
use dacapo_service::invariants::{Invariant, Workflow};
use dacapo_sim::prelude::*;

/// Gives each ticket to whoever asks first.
#[derive(Clone, Copy)]
struct Tickets {
    demands: bool,
    /// What its handler does besides.
    besides: fn(),
    /// What it answers with.
    number: fn() -> u64,
}

const TICKETS: Tickets = Tickets { demands: true, besides: || (), number: || 7 };
const CARELESS: Tickets = Tickets { demands: false, ..TICKETS };

impl Service for Tickets {
    type State = bool;

    fn name(&self) -> ServiceName {
        ServiceName::of("tickets")
    }

    fn types(&self) -> Vec<EventType> {
        vec![EventType::of("Sold"), EventType::of("Returned")]
    }

    fn apply(&self, _: &Key, sold: &mut bool, event: &Event) {
        *sold = event.event_type.as_str() == "Sold";
    }

    fn handle(&self, _: &Event, _: &mut Context<'_, bool>) -> Result<(), Interrupt> {
        (self.besides)();
        Ok(())
    }

    fn routes(&self) -> Vec<Route> {
        vec![Route { method: Method::Post, path: "/tickets/{id}" }]
    }

    fn request(&self, request: &Request, context: &mut Context<'_, bool>) -> Result<Response, Interrupt> {
        let ticket = Key::of(format!("ticket-{}", request.parameter("id")));
        if *context.state(&ticket)? {
            return Ok(Response::error(409, "it is sold"));
        }
        if self.demands {
            context.emit(EventType::of("Sold"), ticket, &1);
        } else {
            context.unguarded();
            context.emit_as(EventType::of("Sold"), ticket, Data::of(&1), Expectation::Any, None);
        }
        Ok(Response::json(200, &serde_json::json!({ "next": (self.number)() })))
    }
}

/// A customer for each of these paths, all at once.
fn asking(tickets: Tickets, paths: &'static [&str]) -> Simulation {
    let ask =
        |(customer, path): (u32, &&str)| Operation::post("tickets", *path).by(customer).at(Duration::from_millis(500));
    let sold_once = promise("sold_once", "a ticket is sold once").events((), |(), event| {
        if event.version.0 > 1 && event.event_type.as_str() == "Sold" {
            Err(format!("{} is sold again", event.key))
        } else {
            Ok(())
        }
    });
    Simulation::of([service(tickets, 2)])
        .workload(move |_, _| (0..).zip(paths).map(ask).collect())
        .always(sold_once)
        .faults(Faults::calm())
        .lasting(Duration::from_secs(1))
}

fn error_text(simulation: &Simulation, count: usize) -> String {
    simulation.try_check(seeds(count)).expect_err("it does not pass").to_string()
}

fn broken(simulation: &Simulation) -> Failure {
    simulation.try_check(seeds(20)).expect_err("it fails").broken().expect("a property is violated").clone()
}

#[test]
fn a_handler_that_never_succeeds_is_named_with_its_error() {
    let failing = service(TICKETS, 2).failing(|_, _| Some("the printer is gone".to_owned()));
    for engine in [Engine::Event, Engine::Stack] {
        let simulation =
            Simulation::of([failing.clone()]).workload(|_, _| vec![Operation::post("tickets", "/tickets/1")]);
        let failure = broken(&simulation.faults(Faults::calm()).engine(engine));
        assert_eq!(failure.property, "handlers_succeed");
        assert_eq!(failure.message, "tickets cannot handle Sold on ticket-1@1: the printer is gone");
    }
}

#[test]
fn a_test_reports_each_declared_invariant_that_it_breaks_in_any_engine() {
    for engine in [Engine::Event, Engine::Stack] {
        let simulation = asking(TICKETS, &["/tickets/1"])
            .declare(Workflow::new("loan", ["Sold"], ["Returned"]))
            .declare(Invariant::new("unsold", ()).on("Sold", |(), _| panic!("is sold")))
            .engine(engine);
        let failure = broken(&simulation);
        assert_eq!((failure.property.as_str(), failure.message.as_str()), ("unsold", "ticket-1: is sold"));
        assert!(failure.to_string().contains("loan: ticket-1: stuck after Sold"), "{failure}");
    }
    let misspelt = asking(TICKETS, &["/tickets/1"]).declare(Workflow::new("loan", ["Sould"], ["Returned"]));
    assert!(error_text(&misspelt, 2).contains("`loan` has judged no id"));
}

#[test]
fn a_failure_is_reported_in_the_words_of_the_test_and_its_page_says_the_same() {
    let simulation = asking(CARELESS, &["/tickets/1"; 3])
        .words(|event| Some(format!("{} went over the counter", event.key)))
        .state_words(|_, events| Some(format!("{} people had it", events.len())));
    let failure = broken(&simulation);
    let story = failure.told.join(" ");
    for words in [
        "ticket-1 went over the counter",
        "the same state (version 0)",
        "neither decision demanded",
        "Then 2 people had it.",
        "sim/tests/suite/verdicts.rs:",
        ": context.emit_as(",
    ] {
        assert!(story.contains(words), "{words}: {story}");
    }
    let page = fs::read_to_string(failure.picture.expect("is drawn")).expect("is there");
    assert!(
        failure.told.iter().all(|sentence| page.contains(&sentence.replace('&', "&amp;").replace('"', "&quot;"))),
        "{story}"
    );
    assert!(page.contains("Sold is decided on a stale state in tickets"), "{story}");
}

#[test]
fn plans_of_simulations_without_a_name_do_not_overwrite_each_other() {
    let (one, other) = (broken(&asking(CARELESS, &["/tickets/2"; 2])), broken(&asking(CARELESS, &["/tickets/3"; 2])));
    assert_eq!((one.seed, &one.property), (other.seed, &other.property));
    assert_ne!(one.saved, other.saved);
}

#[test]
fn a_regression_that_passes_by_its_timing_alone_fails() {
    let simulation = || asking(CARELESS, &["/tickets/4"; 2]);
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("retimed");
    fs::create_dir_all(&folder).expect("can be made");
    let (mut moved, file) = (broken(&simulation()).drawn, folder.join("moved.json"));
    let passes = (0..100).any(|_| {
        moved.operations[1].at_us += 10_000;
        fs::write(&file, moved.to_json()).expect("can be written");
        simulation().try_check(plan(&file)).is_ok()
    });
    assert!(passes, "far enough apart, the second customer is refused");
    assert_eq!(broken(&asking(CARELESS, &["/tickets/4"]).regressions(&folder)).regression, Some(file));
}

#[test]
fn what_was_not_tested_is_named_unless_it_was_meant_so() {
    let typo = || asking(TICKETS, &["/tickets/1", "/tikets/1"]).strict();
    let text = error_text(&typo(), 10);
    assert!(text.contains("tickets has no route for POST /tikets/1"), "{text}");
    assert!(text.contains("the handler of tickets for Returned was never called"), "{text}");
    assert!(asking(TICKETS, &["/tickets/1", "/tikets/1"]).try_check(seeds(10)).is_ok(), "it is only warned of");
    assert!(typo().untested(["/tikets/*", "Returned"]).try_check(seeds(10)).is_ok());
    let text = error_text(&asking(TICKETS, &["/tikets/1"]).untested(["*"]), 2);
    assert!(text.contains("no request succeeded (POST /tikets/1 got 404)"), "{text}");
}

#[test]
fn a_handler_that_is_never_called_is_a_warning_that_cargo_shows_and_fails_only_a_strict_check() {
    const TEST: &str = "a_handler_that_is_never_called_is_a_warning_that_cargo_shows_and_fails_only_a_strict_check";
    const NEVER: &str = "the handler of tickets for Returned was never called";
    let Some(mut command) = apart_with(TEST, || (), 10) else { return };
    let output = command.env_remove("RUST_TEST_NOCAPTURE").output().expect("runs");
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{text}");
    for words in ["WARNING: not everything was tested in 10 seeds", NEVER, "`.strict()`"] {
        assert!(text.contains(words), "{words}: {text}");
    }
    let error = asking(TICKETS, &["/tickets/1"]).strict().try_check(seeds(10)).expect_err("it is strict");
    assert!(matches!(error, CheckError::Inconclusive { .. }) && error.to_string().contains(NEVER), "{error}");
}

#[test]
fn what_differs_in_the_first_run_alone_is_named() {
    // As a file does that the first run writes.
    static WRITTEN: AtomicBool = AtomicBool::new(false);
    let number = || if WRITTEN.swap(true, Ordering::Relaxed) { 11 } else { 1 };
    let text = error_text(&asking(Tickets { number, ..TICKETS }, &["/tickets/1"]), 2);
    let field = text.lines().last().expect("there are some");
    assert!(field.starts_with("they differ in ") && field.contains(":1}") && field.contains(":11}"), "{text}");
}

#[test]
fn a_test_chooses_its_faults_and_uses_an_earlier_answer_on_every_engine() {
    let second = Duration::from_secs;
    for engine in [Engine::Event, Engine::Stack, Engine::Turmoil] {
        let next = Operation::post("tickets", "/tickets/${1.next}").after(1).at(second(5));
        let checked = asking(TICKETS, &[])
            .workload(move |_, _| vec![Operation::post("tickets", "/tickets/1"), next.clone()])
            .planned([
                at(second(2)).cut("tickets-1", "bus"),
                at(second(3)).power_cut("bus"),
                at(second(4)).slow("tickets-1", "bus", Duration::from_millis(200)),
                at(second(5)).crash("tickets-0"),
                at(second(7)).restart("tickets-1"),
            ])
            .failing(|_, attempt| (attempt == 1).then(|| "not yet".to_owned()))
            .sometimes(situation("the next is sold").events((), |(), event| event.key.as_str() == "ticket-7"))
            .sometimes(mark("nacked"))
            .engine(engine)
            .check(seeds(2));
        assert!(checked.faults.values().eq(&[2; 5]), "{engine}: {:?}", checked.faults);
    }
}

/// Runs a test of this file in a process of its own, or, within that process, the simulation.
fn apart(test: &str, besides: fn()) -> Option<Command> {
    apart_with(test, besides, 3)
}

/// Like [`apart`], with so many seeds.
fn apart_with(test: &str, besides: fn(), count: usize) -> Option<Command> {
    const WITHIN: &str = "DACAPO_TEST_APART";
    if env::var_os(WITHIN).is_some() {
        asking(Tickets { besides, ..TICKETS }, &["/tickets/1"]).check(seeds(count));
        return None;
    }
    let mut command = Command::new(env::current_exe().expect("is known"));
    command
        .args(["--exact", &format!("verdicts::{test}")])
        .env(WITHIN, "1")
        .stdout(Stdio::null())
        .stderr(Stdio::piped());
    Some(command)
}

fn said(command: &mut Command) -> String {
    String::from_utf8(command.env("RUST_TEST_NOCAPTURE", "1").output().expect("runs").stderr).expect("is text")
}

#[test]
fn a_hang_is_named_before_the_process_is_killed() {
    let for_ever = || loop {
        thread::park();
    };
    let Some(mut command) = apart("a_hang_is_named_before_the_process_is_killed", for_ever) else { return };
    let mut child = command.spawn().expect("starts");
    let line = BufReader::new(child.stderr.take().expect("is piped")).lines().next();
    child.kill().and_then(|()| child.wait()).expect("can be ended");
    let line = line.expect("it says something").expect("is text");
    assert!(line.starts_with("seed 1 hangs after step ") && line.contains("handles Sold on ticket-1"), "{line}");
}

#[test]
fn logs_are_shown_once_and_of_one_seed() {
    let Some(mut command) = apart("logs_are_shown_once_and_of_one_seed", || tracing::info!(row = 3, "sold")) else {
        return;
    };
    let said = |command: &mut Command| {
        let is_summary = |line: &&str| ["invariants ", "responses ", "overlap "].iter().any(|it| line.starts_with(it));
        said(command).split_inclusive('\n').filter(|line| !is_summary(line)).collect::<String>()
    };
    assert_eq!(said(&mut command), "");
    let one = said(command.env("DACAPO_SEED", "2"));
    assert!(one.lines().count() == 1 && one.contains("s  tickets-") && one.contains("INFO sold row=3"), "{one}");
    let all = said(command.env("DACAPO_TRACE", "1"));
    let (before, after) = all.split_once(&one).expect("it is among the records");
    assert!(before.contains("receives deliver of") && after.contains("sends complete of"), "{all}");
}

#[test]
fn a_panic_has_its_backtrace_on_request() {
    #[inline(never)]
    fn out_of_paper() {
        panic!("it cannot print");
    }
    let Some(mut command) = apart("a_panic_has_its_backtrace_on_request", out_of_paper) else { return };
    for (wanted, is_there) in [("0", false), ("1", true)] {
        let text = said(command.env("RUST_BACKTRACE", wanted));
        assert!(text.contains("VIOLATED no_panic") && text.contains("out_of_paper") == is_there, "{text}");
    }
}
