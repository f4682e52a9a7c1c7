//! An ordinary service over HTTP, and what becomes of it.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use axum::{
    Json, Router,
    extract::{Path, State},
    http::StatusCode,
    routing::put,
};
use dacapo_programs::prelude::*;

type Notes = Arc<Mutex<BTreeMap<u64, u64>>>;

/// Keeps numbers in memory alone.
#[tokio::main]
async fn forgetful() {
    let app = Router::new().route("/notes/{id}", put(write).get(read)).with_state(Notes::default());
    let listener = tokio::net::TcpListener::bind("0.0.0.0:8080").await.expect("the port is free");
    axum::serve(listener, app).await.expect("it serves");
}

async fn write(State(notes): State<Notes>, Path(id): Path<u64>, Json(number): Json<u64>) -> StatusCode {
    notes.lock().expect("nobody panicked").insert(id, number);
    StatusCode::CREATED
}

async fn read(State(notes): State<Notes>, Path(id): Path<u64>) -> Result<Json<u64>, StatusCode> {
    notes.lock().expect("nobody panicked").get(&id).copied().map(Json).ok_or(StatusCode::NOT_FOUND)
}

fn notes() -> Simulation {
    Simulation::of_programs([program("notes", 1, forgetful)])
        .workload(|draw, shape| {
            shape.operations(draw, |draw, _| {
                let id = draw.below(20);
                Operation::put("notes", format!("/notes/{id}")).body(&(id + 1))
            })
        })
        .inspect(|asked| asked.iter().map(|note| Operation::get("notes", note.path.clone())).collect())
        .eventually(promise("written_is_there", "what was written can be read in the end").at_the_end(
            Vec::new(),
            |written, seen| {
                if let Seen::Answer(answer) = seen {
                    match (answer.at_the_end, answer.status) {
                        (false, 201) => written.push(answer.path.clone()),
                        (true, 200) => written.retain(|path| *path != answer.path),
                        _ => {}
                    }
                }
            },
            |missing| if missing.is_empty() { Ok(()) } else { Err(format!("{missing:?} cannot be read")) },
        ))
}

#[test]
fn without_faults_nothing_is_forgotten() {
    let checked = notes().faults(Faults::calm()).twice().check(seeds(5));
    println!("{checked}");
    assert!(checked.succeeded > 100, "{checked}");
}

#[test]
fn a_crash_takes_what_is_in_memory_alone() {
    let error = notes().faults(Faults::only([Family::CrashInstance])).try_check(seeds(20)).expect_err("it forgets");
    println!("{error}");
    let failure = error.broken().expect("a promise is broken");
    assert_eq!((failure.plan.operations.len(), failure.plan.faults.len()), (1, 1), "{error}");
}

#[test]
fn a_named_fault_that_programs_cannot_meet_is_inconclusive_as_with_the_command() {
    let error =
        notes().faults(Faults::only([Family::Delay, Family::CrashBus])).try_check(seeds(2)).expect_err("has no bus");
    assert!(error.to_string().contains("no fault of the kind `crash-bus` ever began"), "{error}");
}
