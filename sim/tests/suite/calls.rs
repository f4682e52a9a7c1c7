//! Timers, calls to the outside and async handlers, under faults.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use dacapo_harness::plans::fault::Harm;
use dacapo_service::{
    Due, Tick, Timer,
    outside::{Call, Outcome},
};
use dacapo_sim::prelude::*;

type Handle = fn(&Event, &mut Context<'_, u64>) -> Result<(), Interrupt>;
type Beat = fn(&Tick<'_>, &mut Context<'_, u64>) -> Result<(), Interrupt>;

/// Counts the events of each key.
#[derive(Clone)]
struct Desk(Handle, Option<Beat>);

impl Service for Desk {
    type State = u64;

    fn name(&self) -> ServiceName {
        ServiceName::of("desk")
    }

    fn types(&self) -> Vec<EventType> {
        vec![EventType::of("Asked"), answered()]
    }

    fn outsides(&self) -> Vec<ServiceName> {
        vec![ServiceName::of("echo")]
    }

    fn key_lifetime(&self, _: &ServiceName) -> Option<std::time::Duration> {
        None
    }

    fn apply(&self, _: &Key, events: &mut u64, _: &Event) {
        *events += 1;
    }

    fn handle(&self, event: &Event, context: &mut Context<'_, u64>) -> Result<(), Interrupt> {
        self.0(event, context)
    }

    fn routes(&self) -> Vec<Route> {
        vec![Route { method: Method::Post, path: "/{key}" }]
    }

    fn request(&self, request: &Request, context: &mut Context<'_, u64>) -> Result<Response, Interrupt> {
        context.emit(EventType::of("Asked"), Key::of(request.parameter("key")), &());
        Ok(Response::json(202, &()))
    }

    fn timers(&self) -> Vec<Timer> {
        self.1.iter().map(|_| Timer::every(Duration::from_millis(500), "beat")).collect()
    }

    fn tick(&self, tick: &Tick<'_>, context: &mut Context<'_, u64>) -> Result<(), Interrupt> {
        self.1.map_or(Ok(()), |beat| beat(tick, context))
    }
}

fn answered() -> EventType {
    EventType::of("Answered")
}

fn call_once(event: &Event, context: &mut Context<'_, u64>) -> Result<(), Interrupt> {
    if event.event_type == answered() {
        return Ok(());
    }
    context.call(event.key.clone(), Call::post("echo", "/").timeout(Duration::from_millis(300)), answered())
}

/// Counts the requests under each idempotency key.
fn echo() -> Outside<BTreeMap<String, u32>> {
    outside("echo", BTreeMap::new(), |seen, request| {
        *seen.entry(request.idempotency_key.clone()).or_default() += 1;
        Response::json(200, &request.path)
    })
}

fn alone(desk: Desk) -> Simulation {
    Simulation::of([service(desk, 2)])
        .strict()
        .workload(|draw, shape| {
            shape.operations(draw, |draw, _| Operation::post("desk", format!("/k-{}", draw.below(4))))
        })
        .operations(10)
        .lasting(Duration::from_secs(5))
        .shrink_within(Duration::ZERO)
}

fn of_type<'a>(log: &'a [Event], name: &'a str) -> impl Iterator<Item = &'a Event> {
    log.iter().filter(move |event| event.event_type.as_str() == name)
}

fn in_the_end(holds: impl Fn(&BTreeMap<String, u32>, &[Event]) -> bool + Send + Sync + 'static) -> Eventually {
    promise("as_expected", "the run ends as the test expects")
        .outside_at_the_end(echo(), move |seen, log| if holds(seen, log) { Ok(()) } else { Err(format!("{seen:?}")) })
}

#[track_caller]
fn fails(simulation: Simulation, words: &str) {
    let error = simulation.faults(Faults::calm()).try_check(seed(1)).expect_err(words).to_string();
    assert!(error.split_whitespace().collect::<Vec<_>>().join(" ").contains(words), "{error}");
}

#[test]
fn each_fault_of_an_outside_repeats_requests_under_their_keys_on_every_engine() {
    let share_permille = 1_000;
    for (harm, repeats, engine) in [
        (Harm::OutsideSlow { extra_us: 1_000_000 }, true, Engine::Event),
        (Harm::OutsideFails { share_permille, applied: true }, true, Engine::Stack),
        (Harm::OutsideFails { share_permille, applied: false }, false, Engine::Event),
        (Harm::OutsideAnswerLost { share_permille }, true, Engine::Turmoil),
        (Harm::OutsideTwice { share_permille }, true, Engine::Event),
    ] {
        let expected = in_the_end(move |seen, log| {
            let succeeded = of_type(log, "Answered").filter(|it| it.data.to().is_ok_and(|it: Outcome| it.succeeded()));
            [succeeded.count(), seen.len()] == [of_type(log, "Asked").count(); 2]
                && seen.values().any(|times| *times > 1) == repeats
        });
        let fault = at(Duration::ZERO).lasting(Duration::from_secs(4)).harm(harm);
        let simulation = alone(Desk(call_once, None)).outside(echo()).faults(Faults::calm()).planned([fault]);
        simulation.eventually(expected).engine(engine).check(seed(1));
    }
}

#[test]
fn an_outside_that_is_down_for_ever_gives_outcomes_without_a_status() {
    let is_unknown = |event: &Event| event.data.to().is_ok_and(|it: Outcome| it.status.is_none());
    alone(Desk(call_once, None))
        .outside(outside("echo", (), |(), _| Response::error(503, "closed")))
        .eventually(in_the_end(move |_, log| of_type(log, "Answered").all(is_unknown)))
        .check(seeds(3));
}

#[test]
fn an_outside_without_a_stand_in_is_named() {
    fails(alone(Desk(call_once, None)), "nothing stands in for it");
}

#[test]
fn an_async_handler_does_each_step_once_under_every_fault() {
    let handle: Handle = |event, context| {
        context.flow(event, answered(), async |asked, flow| {
            // It has moved on when the handler goes on.
            let path = format!("/{}", flow.state(&asked.key)?);
            for step in ["First", "Second"] {
                let echoed: String = flow.call(Call::get("echo", &path)).await?.json().unwrap_or(path.clone());
                assert_eq!(echoed, path);
                flow.emit(EventType::of(step), asked.key.clone(), &asked.id);
                flow.schedule(EventType::of("Later"), asked.key.clone(), &(), Due::after(Duration::from_secs(9)))?;
            }
            Ok(())
        })
    };
    let each_once = in_the_end(|_, log| {
        let steps = |asked: &Event, step| of_type(log, step).filter(|it| it.data == Data::of(&asked.id)).count();
        of_type(log, "Asked").all(|asked| steps(asked, "First") == 1 && steps(asked, "Second") == 1)
            && of_type(log, "$TimerSet").count() == 2 * of_type(log, "Asked").count()
    });
    alone(Desk(handle, None)).outside(echo()).eventually(each_once).check(seeds(dacapo_testkit::repeats(10, 30)));
}

#[test]
fn an_async_handler_that_does_what_is_not_allowed_is_reported() {
    let waits: Handle = |event, context| context.flow(event, answered(), async |_, _| std::future::pending().await);
    let is_deaf: Handle = |event, context| context.flow(event, EventType::of("Other"), async |_, _| Ok(()));
    let differs: Handle = |event, context| {
        let call = Call::get("echo", format!("/{}", event.event_type));
        context.flow(event, answered(), async |_, flow| flow.call(call).await.map(drop))
    };
    for (handle, words) in [
        (waits, "waits for something that is not in the log"),
        (is_deaf, "add Other to `types`"),
        (differs, "calls GET /Answered of echo, where its former run calls GET /Asked"),
    ] {
        fails(alone(Desk(handle, None)).outside(echo()), words);
    }
}

fn beating() -> Simulation {
    let beat: Beat = |tick, context| {
        context.emit(EventType::of("Beaten"), Key::of("clock"), &(tick.time.0 / 500_000));
        Ok(())
    };
    let once = promise("once", "an interval takes effect once").events(BTreeSet::new(), |seen, event| {
        let is_again = event.key.as_str() == "clock" && !seen.insert(event.data.as_str().to_owned());
        if is_again { Err(format!("interval {:?} again", event.data)) } else { Ok(()) }
    });
    alone(Desk(call_once, Some(beat))).outside(echo()).always(once)
}

#[test]
fn no_interval_takes_effect_twice_under_any_fault() {
    assert!(beating().check(seeds(30)).checks["timers_do_not_fail"] > 100);
}

#[test]
fn no_interval_is_left_out_while_instances_restart_and_a_clock_jumps() {
    let second = |n| at(Duration::from_secs(n)).lasting(Duration::from_millis(700));
    let jump = |wall_us| Harm::ClockStep { host: dacapo_core::NodeName::of("desk-0"), wall_us, monotonic_us: 0 };
    let (ahead, back) = (second(2).harm(jump(1_000_000)), second(3).harm(jump(-2_000_000)));
    let without_gaps = in_the_end(|_, log| {
        let intervals: BTreeSet<u64> = of_type(log, "Beaten").filter_map(|event| event.data.to().ok()).collect();
        intervals.len() >= 10 && intervals.iter().zip(intervals.iter().skip(1)).all(|(one, next)| one + 1 == *next)
    });
    let faults = [second(1).crash("desk-1"), ahead, back, second(4).crash("desk-0")];
    beating().faults(Faults::calm()).planned(faults).eventually(without_gaps).check(seeds(3));
}

#[test]
fn a_timer_that_fails_fails_the_run() {
    let beat: Beat = |_, _| Err(Interrupt::Failed("out of step".to_owned()));
    fails(alone(Desk(call_once, Some(beat))).outside(echo()), "the timer beat fails with 500");
}
