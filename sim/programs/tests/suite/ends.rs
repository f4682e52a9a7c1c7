//! How programs end, and what is told of it.

#![expect(clippy::disallowed_methods, reason = "these programs sleep as others do: in simulated time")]

use std::{
    io::{Read, Write},
    net::TcpListener,
    sync::Mutex,
    time::Duration,
};

use dacapo_programs::prelude::*;

/// Answers whatever is sent with an empty 200.
fn serve() {
    let listener = TcpListener::bind("0.0.0.0:80").expect("the port is free");
    for stream in listener.incoming() {
        let mut stream = stream.expect("somebody calls");
        std::thread::spawn(move || {
            let _ = stream.read(&mut [0; 4096]);
            let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n");
        });
    }
}

fn serve_and(then: fn()) {
    std::thread::spawn(move || {
        std::thread::sleep(Duration::from_millis(700));
        then();
    });
    serve();
}

/// Customers ask this program for two seconds, without faults.
fn asking(program: Program) -> Simulation {
    Simulation::of_programs([program])
        .workload(|draw, shape| shape.operations(draw, |_, _| Operation::get("host", "/")))
        .lasting(Duration::from_secs(2))
        .shrink_within(Duration::ZERO)
        .faults(Faults::calm())
}

/// What is told of one run without faults; none if all is well.
fn told<M: Fn() + Copy + Send + 'static>(main: M) -> Option<String> {
    asking(program("host", 1, main)).try_check(seed(1)).err().map(|error| error.to_string())
}

fn tells<M: Fn() + Copy + Send + 'static>(main: M, words: &[&str]) {
    let told = told(main).expect("something is wrong");
    for word in words {
        assert!(told.contains(word), "{word:?} is not in\n{told}");
    }
}

#[test]
fn a_program_that_serves_is_left_alone() {
    assert_eq!(told(serve), None);
}

#[test]
fn a_program_that_ends_with_an_error_without_a_fault_is_told() {
    tells(|| serve_and(|| std::process::exit(3)), &["VIOLATED keeps_running", "host-0", "code 3"]);
}

#[test]
fn a_program_that_ends_well_or_is_meant_to_end_is_started_again() {
    assert_eq!(told(|| serve_and(|| std::process::exit(0))), None);
    asking(program("host", 1, || serve_and(|| std::process::exit(3))).may_exit()).check(seed(1));
}

#[test]
fn a_program_that_ends_because_of_a_fault_is_started_again() {
    let main = || {
        serve_and(|| {
            let before = std::time::Instant::now();
            std::thread::sleep(Duration::from_millis(500));
            if before.elapsed() > Duration::from_secs(1) {
                std::process::exit(3);
            }
            std::io::stdout().write_all(b"on time\n").expect("is heard");
        });
    };
    let lives = promise("begins_again", "a second life is on time, and is all that is").at_the_end(
        0,
        |lives, seen| *lives += u32::from(matches!(seen, Seen::Said { .. })),
        |lives| if *lives == 1 { Ok(()) } else { Err(format!("{lives} are")) },
    );
    let pause = at(Duration::from_millis(900)).lasting(Duration::from_secs(1)).pause("host-0");
    asking(program("host", 1, main)).planned([pause]).eventually(lives).check(seed(1));
}

#[test]
fn a_program_that_cannot_start_is_no_violation() {
    let told = told(|| std::process::exit(2)).expect("it cannot run");
    assert!(told.contains("3 tries") && !told.contains("VIOLATED"), "{told}");
}

#[test]
fn a_strict_check_needs_requests_that_overlap() {
    let error = asking(program("host", 1, serve)).customers(1).strict().try_check(seeds(2)).expect_err("none do");
    assert!(error.to_string().contains("no two requests ever overlapped"), "{error}");
}

#[test]
fn a_property_sees_the_headers_and_times_of_an_answer() {
    let at = Duration::from_millis(1_250);
    let exact = promise("exact", "the one answer is as it was").history(move |all| match all {
        [only] if only.began == at && only.ended > at && only.header("Content-Length") == Some("0") => Ok(()),
        _ => Err(format!("{all:?}")),
    });
    let workload = move |_: &mut dyn Draw, _| vec![Operation::get("host", "/").header("X-Token", "1").at(at)];
    asking(program("host", 1, serve)).workload(workload).eventually(exact).check(seed(1));
}

#[test]
fn a_panic_of_any_thread_is_told_with_its_place_and_time() {
    tells(|| serve_and(|| panic!("half of it is gone")), &["no_panic", "host-0", "ends.rs", "0.700s"]);
}

#[test]
fn an_abort_is_told() {
    tells(|| serve_and(|| std::process::abort()), &["no_panic", "host-0: it died of signal 6", "0.700s"]);
}

#[test]
fn a_stack_that_overflows_is_told() {
    fn deep(n: u64) -> u64 {
        let frame = std::hint::black_box([n; 512]);
        if n == u64::MAX { 0 } else { deep(n + 1) + frame[3] }
    }
    tells(|| serve_and(|| assert_eq!(deep(0), 0)), &["no_panic", "host-0", "died of signal 11"]);
}

#[test]
fn a_loop_that_never_ends_is_told() {
    tells(
        || {
            serve_and(|| {
                loop {
                    std::hint::spin_loop();
                }
            });
        },
        &["host-0: it did not stop to compute", "0.700s"],
    );
}

#[test]
fn a_deadlock_is_told_with_who_waits_since_when() {
    static LOCK: Mutex<()> = Mutex::new(());
    let main = || {
        let held = LOCK.lock();
        std::thread::spawn(|| drop(LOCK.lock()));
        std::thread::sleep(Duration::from_millis(300));
        std::mem::forget(held);
        let _listener = TcpListener::bind("0.0.0.0:80");
        drop(LOCK.lock());
    };
    tells(main, &["everything_ends", "host-0: 2 threads wait for a lock since"]);
}

/// Passes if the program begins a second life, and gets three seconds far in it, before the run is over.
fn comes_back<M: Fn() + Copy + Send + 'static>(main: M, fault: dacapo_harness::plans::plan::planned::Planned) {
    let main_that_tells = move || {
        std::thread::spawn(|| {
            std::thread::sleep(Duration::from_secs(3));
            std::io::stdout().write_all(b"at work\n").expect("is heard");
        });
        main();
    };
    Simulation::of_programs([program("host", 1, main_that_tells)])
        .workload(|_, _| vec![Operation::get("host", "/")])
        .lasting(Duration::from_secs(5))
        .settling(Duration::from_secs(20))
        .faults(Faults::calm())
        .planned([fault])
        .eventually(promise("comes_back", "it works in two lives").at_the_end(
            0,
            |lives, seen| *lives += u32::from(matches!(seen, Seen::Said { .. })),
            |lives| if *lives == 2 { Ok(()) } else { Err(format!("it works in {lives}")) },
        ))
        .check(seed(1));
}

#[test]
fn a_program_that_is_down_when_faults_end_has_all_the_time_to_settle() {
    comes_back(serve, at(Duration::from_secs(4)).lasting(Duration::from_secs(2)).crash("host-0"));
}

#[test]
fn a_program_that_ignores_sigterm_is_killed_and_started_again() {
    #[tokio::main(flavor = "current_thread")]
    async fn deaf() {
        let _ignored = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate());
        serve();
    }
    comes_back(deaf, at(Duration::from_secs(1)).restart("host-0"));
}
