//! A typed service with a `PATCH` route and a read model in SQLite, under faults.

use std::time::Duration;

use dacapo_service::typed::prelude::*;
use dacapo_sim::prelude::*;
use rusqlite::Connection;

#[derive(Serialize, Deserialize)]
enum TillEvent {
    Rung,
}

impl Events for TillEvent {
    const PREFIX: &str = "till-";
}

#[derive(Clone, Copy, PartialEq)]
enum Mistake {
    NoTransaction,
    KeepsRowsAfterARestore,
    WrongColumn,
}

struct Total {
    database: Connection,
    mistake: Option<Mistake>,
}

impl Total {
    fn run_unless(&self, mistake: Mistake, statement: &str) -> Result<(), Stop> {
        Ok(self.database.execute_batch(if self.mistake == Some(mistake) { "" } else { statement })?)
    }

    fn get(&self) -> Result<u32, Stop> {
        Ok(self.database.query_row("SELECT rung FROM total", [], |row| row.get(0))?)
    }
}

impl Storage for Total {
    fn checkpoint(&mut self) -> Result<String, Stop> {
        Ok(self.database.query_row("SELECT checkpoint FROM total", [], |row| row.get(0))?)
    }

    fn begin(&mut self) -> Result<(), Stop> {
        self.run_unless(Mistake::NoTransaction, "BEGIN")
    }

    fn commit(&mut self, checkpoint: &str) -> Result<(), Stop> {
        self.database.execute("UPDATE total SET checkpoint = ?", [checkpoint])?;
        self.run_unless(Mistake::NoTransaction, "COMMIT")
    }

    fn clear(&mut self) -> Result<(), Stop> {
        self.run_unless(Mistake::KeepsRowsAfterARestore, "UPDATE total SET rung = 0")
    }

    fn forget(&mut self, _: &Key) -> Result<(), Stop> {
        Ok(())
    }
}

fn tills(mistake: Option<Mistake>) -> Simulation {
    let total = ReadModel::new("total", move |directory| {
        let database = Connection::open(directory.join("total.db"))?;
        database.execute_batch("CREATE TABLE IF NOT EXISTS total AS SELECT 0 AS rung, '' AS checkpoint")?;
        Ok(Total { database, mistake })
    });
    let total = total.on(move |total, _, TillEvent::Rung, _| {
        let column = if mistake == Some(Mistake::WrongColumn) { "rang" } else { "rung" };
        Ok(total.database.execute_batch(&format!("UPDATE total SET rung = {column} + 1"))?)
    });
    let tills = Typed::new("tills")
        .read_model(total)
        .get("/total", |step: &mut Step<()>| Ok(Response::json(200, &step.read_model(Total::get)?)))
        .patch("/tills/{id}", |step: &mut Step<()>, till: Id<TillEvent>| {
            step.emit(&till, TillEvent::Rung);
            Ok(Response::json(200, &step.read_model(Total::get)?))
        });
    let agrees = promise("total_agrees", "the total is that of the log").at_the_end(
        (0_u32, None),
        |(rung, shown), seen| match seen {
            Seen::Event(event) => *rung += u32::from(event.event_type.as_str() == "Rung"),
            Seen::Answer(answer) => *shown = answer.json().ok().filter(|_| answer.at_the_end),
        },
        |(rung, shown)| if *shown == Some(*rung) { Ok(()) } else { Err(format!("{shown:?} is not {rung}")) },
    );
    Simulation::of([service(tills, 2)])
        .workload(|draw, shape| shape.operations(draw, |_, till| Operation::patch("tills", format!("/tills/{till}"))))
        .inspect(|_| vec![Operation::get("tills", "/total")])
        .eventually(agrees)
        .operations(20)
        .lasting(Duration::from_secs(3))
        .shrink_within(Duration::ZERO)
}

#[test]
fn a_read_model_agrees_with_the_log_under_all_faults_and_after_restores() {
    let checked = tills(None).strict().check(seeds(dacapo_testkit::repeats(20, 500)));
    assert!(checked.checks["read_models_do_not_fail"] > 100, "{checked}");
    tills(None).faults(Faults::only([Family::Restore, Family::CrashInstance, Family::FailingHandler])).check(seeds(10));
}

#[test]
fn mistakes_of_a_read_model_are_found() {
    for (mistake, faults, property) in [
        (Mistake::NoTransaction, Faults::only([Family::FailingHandler]), "total_agrees"),
        (Mistake::KeepsRowsAfterARestore, Faults::only([Family::Restore]), "total_agrees"),
        (Mistake::WrongColumn, Faults::calm(), "read_models_do_not_fail"),
    ] {
        let error = tills(Some(mistake)).faults(faults).try_check(seeds(20)).expect_err(property);
        println!("{error}");
        assert_eq!(error.broken().expect("a property is violated").property, property, "{error}");
    }
}

/// A release of a lamp whose only event has this variant.
macro_rules! lamps {
    ($(#[$attribute:meta])? $variant:ident) => {{
        #[derive(Serialize, Deserialize)]
        enum LampEvent {
            $(#[$attribute])?
            $variant,
        }

        impl Events for LampEvent {
            const PREFIX: &str = "lamp-";
        }

        #[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
        struct Lamp(bool);

        impl Entity for Lamp {
            type Event = LampEvent;

            fn apply(&mut self, _: LampEvent) {
                self.0 = !self.0;
            }
        }

        Typed::new("lamps").strict().post("/lamps/{id}", |step: &mut Step<Lamp>, lamp: Id<LampEvent>| {
            step.emit(&lamp, LampEvent::$variant);
            Ok(Response::json(200, &()))
        })
    }};
}

#[test]
#[should_panic(expected = "lamps does not fold Switched")]
fn an_update_that_renames_a_variant_of_a_strict_service_is_refused() {
    drop(Simulation::of([service(lamps!(Toggled), 2)]).updated_from(lamps!(Switched)));
}

#[test]
fn an_alias_that_never_comes_is_no_gap() {
    let lamps = lamps!(
        #[serde(alias = "Switched")]
        Toggled
    );
    Simulation::of([service(lamps, 2)])
        .workload(|draw, shape| shape.operations(draw, |_, lamp| Operation::post("lamps", format!("/lamps/{lamp}"))))
        .operations(20)
        .lasting(Duration::from_secs(3))
        .strict()
        .check(seeds(10));
}
