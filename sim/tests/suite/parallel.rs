//! A parallel check runs seeds in further processes, and tells what one process would.

use std::{
    env, fs,
    io::{BufRead as _, BufReader, Read as _, Write as _},
    path::PathBuf,
    process::{Command, Stdio},
    thread,
    time::Duration,
};

use dacapo_sim::prelude::*;

use crate::simulation::{BOARDS, boards};

fn is_worker() -> bool {
    env::var_os("DACAPO_WORKER_OF_CHECK").is_some()
}

fn has_cores() -> bool {
    thread::available_parallelism().is_ok_and(|cores| cores.get() > 1)
}

/// The check goes on only when a worker has begun a seed. So workers take part, however slowly they start.
#[expect(clippy::disallowed_methods, reason = "it waits for another process")]
fn with_workers(simulation: Simulation, name: &str) -> Simulation {
    let mark = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
    if !is_worker() {
        let _ = fs::remove_file(&mark);
    }
    simulation.always(promise("waits", "workers have begun").events((), move |(), _| {
        if is_worker() {
            fs::write(&mark, "").expect("can be written");
        }
        while has_cores() && !mark.exists() {
            thread::sleep(Duration::from_millis(10));
        }
        Ok(())
    }))
}

#[test]
fn a_pass_is_that_of_one_process() {
    let simulation = with_workers(boards(BOARDS), "parallel-pass");
    let (parallel, serial) = (simulation.clone().parallel().check(seeds(8)), simulation.check(seeds(8)));
    assert_eq!((parallel.fingerprint, &parallel.checks), (serial.fingerprint, &serial.checks));
    assert_eq!(parallel.to_string(), serial.to_string());
}

#[test]
fn the_first_failing_seed_is_that_of_one_process() {
    let is_full = promise("has_room", "no board has five notes")
        .events((), |(), event| ensure_room(event.event_type.as_str() == "Said" && event.version.0 == 5));
    let simulation = with_workers(boards(BOARDS), "parallel-failure").always(is_full).shrink_within(Duration::ZERO);
    let failure = |simulation: Simulation| {
        let error = simulation.try_check(seeds(60)).expect_err("some seed fills a board");
        error.broken().map(|failure| (failure.seed, failure.fingerprint)).expect("is a violation")
    };
    assert_eq!(failure(simulation.clone().parallel()), failure(simulation));
}

#[test]
fn a_check_on_another_thread_is_not_taken_for_the_parallel_one() {
    let with_room = |notes: u64| {
        let has_room = promise("has_room", "no board is full")
            .events((), move |(), event| ensure_room(event.event_type.as_str() == "Said" && event.version.0 == notes));
        boards(BOARDS).always(has_room).shrink_within(Duration::ZERO)
    };
    let lenient = with_room(99).always(promise("waits", "it has the same name").events((), |(), _| Ok(())));
    thread::spawn(move || lenient.parallel().check(seeds(2))).join().expect("passes");
    let strict = with_workers(with_room(6), "parallel-thread");
    let seed = |simulation: Simulation| simulation.try_check(seeds(60)).err()?.broken().map(|failure| failure.seed);
    assert_eq!(seed(strict.clone().parallel()).expect("fails"), seed(strict).expect("fails"));
}

fn ensure_room(is_full: bool) -> Result<(), String> {
    if is_full { Err("it is full".to_owned()) } else { Ok(()) }
}

#[test]
fn a_killed_test_leaves_no_worker() {
    const HANGS: &str = "DACAPO_TEST_HANGS";
    if env::var_os(HANGS).is_some() {
        let hangs = promise("hangs", "no seed ends").events((), |(), _| {
            if is_worker() || !has_cores() {
                std::io::stderr().write_all(b"begun\n").expect("is read");
            }
            loop {
                thread::park();
            }
        });
        boards(BOARDS).always(hangs).parallel().check(seeds(8));
    }
    let mut command = Command::new(env::current_exe().expect("a program has a place"));
    command.args(["--exact", "parallel::a_killed_test_leaves_no_worker"]).env(HANGS, "1");
    let mut test = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().expect("it can be started");
    let (mut said, mut line) = (BufReader::new(test.stderr.take().expect("is piped")), String::new());
    said.read_line(&mut line).expect("can be read");
    assert_eq!(line, "begun\n");
    test.kill().and_then(|()| test.wait()).expect("it can be killed");
    // Workers share that pipe, so it ends only with the last of them.
    said.read_to_string(&mut line).expect("can be read");
}
