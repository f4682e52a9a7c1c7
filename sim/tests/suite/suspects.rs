//! `look at` names the handler that did nothing.

use dacapo_sim::{
    simulation::{CheckError, Failure},
    typed::prelude::*,
};

#[derive(Serialize, Deserialize)]
enum StayEvent {
    Booked,
    Reserved,
    Left,
    Freed,
}

impl Events for StayEvent {
    const PREFIX: &str = "stay-";
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
struct Stay {
    requests: u32,
}

impl Entity for Stay {
    type Event = StayEvent;

    fn apply(&mut self, event: StayEvent) {
        self.requests += u32::from(matches!(event, StayEvent::Booked | StayEvent::Left));
    }
}

fn desk() -> Typed<Stay> {
    Typed::new("desk").post("/stays/{stay}", |step: &mut Step<Stay>, stay: Id<StayEvent>| {
        match step.state(&stay)?.requests {
            0 => step.emit(&stay, StayEvent::Booked),
            1 => step.emit(&stay, StayEvent::Left),
            _ => return Err(refuse(409, "it is over")),
        }
        Ok(Response::json(200, "ok"))
    })
}

/// It forgets to free the room.
fn rooms() -> Typed<()> {
    Typed::new("rooms").on(|step: &mut Step<()>, stay: Id<StayEvent>, event: StayEvent| {
        if matches!(event, StayEvent::Booked) {
            step.emit(&stay, StayEvent::Reserved);
        }
        Ok(())
    })
}

fn failure(simulation: Simulation) -> Box<Failure> {
    let simulation = simulation.actions(Actions::of("desk", [Action::post("/stays/{stay}")]).ids("stay", 1));
    match simulation.operations(8).faults(Faults::calm()).try_check(seeds(5)) {
        Err(CheckError::Broken(failure)) => failure,
        other => panic!("the bug is not found: {other:?}"),
    }
}

#[test]
fn a_handler_that_forgets_a_variant_comes_first_and_a_service_that_only_folds_is_no_suspect() {
    let leaving = Workflow::new("leaving", types![StayEvent::Left], types![StayEvent::Freed]);
    let failure = failure(Simulation::of([service(desk(), 1), service(rooms(), 1)]).declare(leaving));
    let report = failure.to_string();
    let line = include_str!("suspects.rs").lines().position(|line| line.contains(r#"new("rooms")"#)).expect("is there");
    let first = report.lines().find(|line| line.starts_with("look at")).unwrap_or_default();
    assert!(first.ends_with(&format!("suspects.rs:{}, which runs, and emits nothing", line + 1)), "{report}");
    assert_eq!(report.matches("which runs, and emits nothing").count(), 1, "{report}");
    assert!(report.lines().count() <= 30, "{report}");
}
