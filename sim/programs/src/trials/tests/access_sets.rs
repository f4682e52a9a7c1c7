//! The steps of a traced run of real programs can be held, and made to fail, in another run.

use std::{path::Path, sync::Arc, time::Duration};

use dacapo_core::ServiceName;
use dacapo_harness::plans::plan::{Aim, Hold, Piece, Trial, TrialRequest};

use crate::{
    Test, executable,
    script::{Access, AccessKind, AccessSet, Move, Part, Script, ScriptRun, Stage, baseline, blank},
    trials::runs::Runs,
};

const PYTHON: &str = "/usr/bin/python3";

/// The id of a request is its place here.
const PATHS: [&str; 5] = ["/show", "/add", "/later", "/pay", "/mail"];

/// Starts the counter under these names and with these arguments.
fn start(roles: &[(&str, &str)]) -> Option<Arc<Runs>> {
    if !Path::new(PYTHON).exists() {
        dacapo_testkit::skip("there is no /usr/bin/python3");
        return None;
    }
    let mut programs = Vec::new();
    for (name, mode) in roles {
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/src/trials/tests/counter.py");
        let python = executable(name, 1, PYTHON).copy(source, "/counter.py");
        let mut program = python.argument("-SB").argument("/counter.py").argument(*mode);
        if *name == "pay" {
            program.spec.aliases.push("pay.example".to_owned());
            program.spec.network.public_names.push("pay.example".to_owned());
        }
        programs.push(program);
    }
    Some(Runs::of(&programs, Duration::ZERO, Test::default()).unwrap())
}

fn play(runs: &Runs, first: Move, tried: Move) -> ScriptRun {
    play_after(runs, &[first], tried)
}

fn play_after(runs: &Runs, first: &[Move], tried: Move) -> ScriptRun {
    let mut trial = Trial::default();
    for (id, path) in (0..).zip(PATHS) {
        let mut request = TrialRequest::new(id, ServiceName::of("app"), 80, "POST".to_owned());
        request.path.push(Piece::Text(path.to_owned()));
        trial.requests.push(request);
    }
    let moves = [Move::Reach(Stage::Sent), tried, Move::Rest(40_000_000), Move::Send(Part::Look, 0)];
    runs.play(&baseline(&blank(""), &trial), Script([first, &moves].concat())).unwrap()
}

fn only_write(runs: &Runs, id: u32) -> Access {
    let access_set = AccessSet::of(&play(runs, Move::Trace, Move::Send(Part::Tried(0), id)), Part::Tried(0), id);
    assert_eq!(access_set.writes().len(), 1, "{access_set:#?}");
    access_set.accesses.into_iter().find(|access| access.kind == AccessKind::Write).unwrap()
}

#[test]
fn a_rival_comes_between_a_read_and_its_write_in_sqlite_and_in_files() {
    for (store, id, name) in
        [("delete", 1, "write to counts"), ("wal", 2, "write to counts"), ("file", 1, "write to count.txt")]
    {
        let Some(runs) = start(&[("app", store)]) else { return };
        let write = only_write(&runs, id);
        assert_eq!((&*write.name, write.late_us.is_some()), (name, id == 2));
        let mut hold = Hold::of(write.step.unwrap());
        hold.is_in_background = id == 2;
        let meet =
            |hold| play(&runs, Move::Aim(Aim::Hold(hold)), Move::Meet([(Part::Tried(0), id), (Part::Tried(1), 1)]));
        let met = meet(hold.clone());
        assert_eq!((&*met.responses[2].answer.body, &*met.hit.unwrap().access), ("1", name), "{store}");
        if store == "file" {
            hold.step.nth += 1;
            let missed = meet(hold);
            assert_eq!((&*missed.responses[2].answer.body, missed.hit.is_some()), ("2", false));
        }
    }
}

#[test]
fn calls_by_https_and_smtp_are_refused_silenced_and_held() {
    for (provider, id, [refusal, success]) in [("pay", 3, ["503", "200"]), ("mail", 4, ["451", "250"])] {
        let Some(runs) = start(&[("app", "file"), (provider, provider)]) else { return };
        let step = only_write(&runs, id).step.unwrap();
        let aimed = |aim| {
            let run = play(&runs, Move::Aim(aim), Move::Send(Part::Tried(0), id));
            let [call] = &run.calls[..] else { panic!("{run:#?}") };
            assert_eq!((call.is_in_doubt, call.has_arrived), (run.fault_step.is_some(), call.status > 0), "{run:#?}");
            (run.responses[0].answer.body.clone(), call.has_arrived, call.is_in_doubt, run.hit.unwrap().still_waits)
        };
        assert_eq!(aimed(Aim::Unavailable(step.clone())), (refusal.to_owned(), false, true, false));
        assert_eq!(aimed(Aim::Hold(Hold::of(step.clone()))), (success.to_owned(), true, false, false));
        // Only the mail has a timeout.
        let body = if provider == "pay" { "no answer in time" } else { "0" };
        assert_eq!(aimed(Aim::Silence(step)), (body.to_owned(), true, true, provider == "pay"));
    }
}

#[test]
fn a_request_has_the_functions_of_its_accesses_and_reading_them_changes_no_time() {
    let Some(runs) = start(&[("app", "wal"), ("pay", "pay")]) else { return };
    for (id, expected) in [(2, &["count"][..]), (3, &["pay", "serve"])] {
        let tried = Move::Send(Part::Tried(0), id);
        let plain = play(&runs, Move::Trace, tried.clone());
        let read = play_after(&runs, &[Move::Trace, Move::ReadStacks], tried);
        let frames = read.frames.iter().filter(|it| it.request == (Part::Tried(0), id)).flat_map(|it| &it.frames);
        let mut functions: Vec<&str> = frames.filter(|it| it.path == "/counter.py").map(|it| &*it.function).collect();
        functions.dedup();
        functions.retain(|name| *name != "sql");
        assert_eq!(functions, expected);
        assert_eq!((plain.frames.len(), plain.answered_us, plain.steps), (0, read.answered_us, read.steps));
    }
}
