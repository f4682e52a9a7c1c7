//! The requests of a test: any method, and answers that are used in the end.

use dacapo_programs::{Checker, ProgramScenario, prelude::*};

/// Each request is answered with its method and its path.
fn echoing(operation: Operation) -> Simulation {
    Simulation::of_programs([executable("app", 1, "/bin/sleep").argument("999")])
        .client(|_, operation: Operation| async move {
            Ok((200, format!("{} {}", operation.method_name(), operation.path)))
        })
        .ready_within(std::time::Duration::ZERO)
        .faults(Faults::calm())
        .workload(move |_, _| vec![operation.clone()])
}

#[test]
fn a_request_at_the_end_takes_path_and_answer_of_a_patch_but_not_its_method() {
    echoing(Operation::patch("app", "/a"))
        .inspect(|asked| vec![Operation::post("app", asked[0].path.clone()).text("${1}").after(asked[0].id)])
        .eventually(promise("echoed", "both requests are sent as they are written").history(|all| {
            let seen: Vec<[&str; 2]> = all.iter().map(|it| [&*it.sent, &*it.body]).collect();
            if seen == [["", "PATCH /a"], ["PATCH /a", "POST /a"]] { Ok(()) } else { Err(format!("{seen:?}")) }
        }))
        .check(seeds(1));
}

#[test]
fn a_plan_of_a_later_revision_is_refused() {
    let scenario = ProgramScenario::of("later", &[executable("app", 1, "/bin/true")], &[], None);
    let mut plan = dacapo_programs::draw(&scenario, 1, &dacapo_harness::Profile::swarm()).expect("is drawn");
    assert_eq!(plan.check(&scenario), Ok(()));
    plan.details.revision += 1;
    assert!(plan.check(&scenario).is_err_and(|error| error.to_string().contains("later version")));
}

#[test]
fn a_test_whose_client_or_checker_does_nothing_is_inconclusive_with_one_seed() {
    let reads = r#"{"type":"invoke","f":"read"}{"type":"ok","f":"read"}"#;
    let idle =
        Simulation::of_programs([executable("c", 1, "/bin/echo").argument(reads).client()]).faults(Faults::calm());
    for (simulation, words) in
        [(idle.clone(), "has reached a server"), (idle.eventually(Checker::Set), "`set` has judged nothing")]
    {
        let error = simulation.try_check(seeds(1)).expect_err("nothing is tested").to_string();
        assert!(error.starts_with("inconclusive") && error.contains(words), "{error}");
    }
}
