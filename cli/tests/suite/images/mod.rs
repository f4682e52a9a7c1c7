//! Services run their container images, and failures travel with them.

#![cfg(target_os = "linux")]

mod building;
mod container;
mod ordinary;
mod project;
mod starts;

use std::{env, fs, process::Command, time::Duration};

use dacapo_programs::{CheckError, Compose, prelude::*};
use serde_json::json;

use self::project::Project;
use crate::support::{stderr, stdout, trial::assert_prints};

const CALM: &str = "--compose compose.yaml --profile calm --lasting 2s";
const CLIENT: &str =
    "\nx-dacapo: { images_from: tiny.tar, clients: { client: { image: tiny, entrypoint: cat /version } } }";

/// It fails in the first version of its image.
const FAILING: &str = "sh -c 'httpd; sleep 3; test $$(cat /version) != first || exit 3; sleep 999'";

fn trace(project: &Project, flags: &str) -> (i32, String) {
    project.run(&format!("replay 1 --trace {CALM} {flags}"))
}

fn word_after<'a>(text: &'a str, words: &str) -> &'a str {
    text.split(words).nth(1).and_then(|rest| rest.split([' ', ',']).next()).unwrap_or_else(|| panic!("{words}: {text}"))
}

#[test]
fn a_service_has_the_settings_of_its_image_unless_it_names_others() {
    let settings = json!({
        "Entrypoint": ["sh", "-c", "echo $0 $A $(id -u):$(id -g) $HOME $PWD; sleep 999"], "Cmd": ["usual"], "Env": ["A=image"],
        "User": "ann", "WorkingDir": "/data", "Healthcheck": { "Test": ["CMD", "test", "-e", "/version"] },
    });
    let services = "services:
  a: { image: tiny }
  b: { image: tiny, command: own, environment: [A=file], user: '5:6', working_dir: /new, depends_on: { a: { condition: service_healthy } } }
  c: { image: tiny, entrypoint: echo alone, healthcheck: { disable: true } }
  d: { image: tiny, x-dacapo: { command: echo installed } }";
    let Some(project) = Project::of("settings", &settings, &format!("{services}{CLIENT}")) else { return };
    let first = trace(&project, "");
    let said = [
        "a-0 usual image 7:8 /home/ann /data",
        "b-0 own file 5:6 / /new",
        "a-0 is healthy",
        "c-0 alone",
        "client-0 first",
    ];
    assert_prints(&first, 0, &said);
    assert_prints(&first, 0, &["unpacking tiny", "a runs the image tiny", "d runs the installed echo"]);
    let second = trace(&project, "--images");
    assert_prints(&second, 0, &["d runs the image tiny", "d-0 usual"]);
    assert!(!second.1.contains("unpacking") && !second.1.contains("alone usual"), "{}", second.1);
    project.image("windows", &settings, "first");
    assert_prints(&trace(&project, ""), 2, &["tiny is for windows/"]);
}

#[test]
fn a_server_has_its_first_start_once_and_no_job_runs_twice() {
    // Like a database, it is healthy while it still fills its volume.
    let script = "test -e /data/made || { echo makes; touch /data/made; httpd -p 127.0.0.1:81; sleep 20; $FAIL; echo whole > /data/made; }
                  cat /data/made; exec httpd -f";
    let settings = json!({ "Cmd": ["sh", "-c", script], "Volumes": { "/data": {} } });
    let services = "services:
  db: { image: tiny, healthcheck: { test: 'true' } }
  anew: { image: tiny, x-dacapo: { first_start: each_run } }
  shaky: { image: tiny, restart: always, command: sh -c '! mkdir /data/x && httpd -f' }
  job: { image: tiny, command: mkdir /data/once }
  after: { image: tiny, command: echo follows, depends_on: { job: { condition: service_completed_successfully } } }
  early: { image: tiny, command: mkdir /data/once, x-dacapo: { first_start: once } }";
    let Some(project) = Project::of("first", &settings, &format!("{services}{CLIENT}")) else { return };
    let run = trace(&project, "");
    assert_prints(
        &run,
        0,
        &[
            "first start and stop of db, shaky, early",
            "warning: the first start of shaky-0 failed",
            "db-0 whole",
            "anew-0 makes",
            "job-0 starts",
            "after-0 follows",
        ],
    );
    assert!(!run.1.contains("db-0 makes") && !run.1.contains("early-0"), "{}", run.1);
    assert_prints(
        &trace(&project, "--variable 'db:FAIL=exit 4'"),
        2,
        &["the first start of db-0 failed: it ended with code 4"],
    );
}

#[test]
fn without_a_tool_the_error_names_all_images_and_both_ways_on() {
    let services = "services: { app: { build: ., command: serve }, queue: { image: 'nats:2' } }";
    let Some(project) = Project::of("missing", &json!({}), &format!("{services}{CLIENT}")) else { return };
    let words = [
        "`services.app` is built",
        "has the image nats:2",
        "have: tiny:latest",
        "--images-from",
        "app: x-dacapo: command: serve",
    ];
    assert_prints(&trace(&project, ""), 2, &words);
}

#[test]
fn a_campaign_builds_once_a_replay_never_and_a_rerun_tries_the_fix() {
    let compose = format!(
        "services:
  app: {{ build: {{ context: ., target: last, args: [A=b] }}, image: own, command: \"{FAILING}\" }}
  worker: {{ image: own, command: sleep 999 }}
  local: {{ image: own, x-dacapo: {{ command: sleep 999 }} }}
x-dacapo: {{ clients: {{ client: {{ image: example.test/other, command: sleep 4 }} }} }}"
    );
    let Some(project) = Project::of("tool", &json!({}), &compose).map(Project::with_tool) else { return };
    let found = project.run(&format!("sim -n 1 --no-shrink {CALM}"));
    assert_prints(&found, 1, &["worker runs the image own", "built by podman", "keeps_running"]);
    let asked = project.asked();
    let times = ["build --tag", "--target=last --build-arg=A=b --format=docker --layers", "pull ", "save "];
    assert_eq!(times.map(|words| asked.matches(words).count()), [1; 4], "{asked}");

    project.image("linux", &json!({}), "second");
    let bugs = project.run("bugs list --json").1;
    let replay = format!("replay {}", word_after(&bugs, "\"id\":"));
    assert_prints(&project.run(&replay), 1, &["as the plan pins it", "keeps_running"]);
    assert_eq!(project.asked(), "");
    project.image("linux", &json!({ "Env": ["HALF=a fix"] }), "first");
    let again = project.run(&format!("sim -n 1 --no-shrink {CALM}"));
    assert_prints(&project.run(&replay), 1, &[word_after(&again.1, "app runs the image own ")]);
    assert_prints(
        &project.run(&format!("{replay} --images")),
        1,
        &["built by podman", "local runs the installed sleep"],
    );
    project.image("linux", &json!({}), "second");
    assert_prints(&project.run("bugs rerun"), 0, &["fixed", "the image of app differs"]);
    project.trial.write("broken", "");
    assert_prints(&project.run(&format!("{replay} --images")), 2, &["`podman build` has failed | step 2 is wrong"]);
}

#[test]
fn a_report_carries_its_images_and_another_image_of_the_same_name_is_refused() {
    let compose =
        format!("services: {{ app: {{ image: tiny, volumes: [./bound:/bound], command: \"{FAILING}\" }} }}{CLIENT}");
    let Some(project) = Project::of("report", &json!({}), &compose) else { return };
    let at = |path: &str| project.trial.scratch.join(path);
    fs::create_dir_all(at("bound/empty")).unwrap();
    std::os::unix::fs::symlink("empty", at("bound/link")).unwrap();
    assert_prints(
        &project.run(&format!("sim -n 1 --no-shrink {CALM} --partition 1/1 --report part --report-images")),
        1,
        &["secrets"],
    );
    fs::remove_file(at("tiny.tar")).unwrap();
    assert_prints(&project.run("bugs merge part --no-shrink --report out"), 1, &["writing the images"]);
    assert!(at("out/repeat/bound/link").is_dir());
    let how = fs::read_to_string(at("out/repeat/how-to-repeat.txt")).unwrap().replace('\n', " ");
    let plan = word_after(&how, "dacapo replay ");
    let here = project.run(&format!("replay out/repeat/{plan} --json"));
    let fingerprint = word_after(&here.1, "\"fingerprint\":");
    assert_prints(&project.run_in("out/repeat", &format!("replay {plan} --json")), 1, &["unpacking tiny", fingerprint]);

    project.image("linux", &json!({}), "second");
    fs::remove_dir_all(at(".cache")).unwrap();
    fs::remove_dir_all(at("out/repeat")).unwrap();
    assert_prints(&project.run("replay out/plan-1.json"), 2, &["app needs tiny", "tiny.tar has other files"]);
}

#[test]
fn read_pinned_gives_a_plan_its_image_and_read_gives_it_todays() {
    const NAME: &str = "images::read_pinned_gives_a_plan_its_image_and_read_gives_it_todays";
    let compose = format!("services: {{ app: {{ image: tiny, command: \"{FAILING}\" }} }}{CLIENT}");
    let Some(project) = Project::of("pinned", &json!({}), &compose) else { return };
    // The test starts itself again, so that it has a cache of its own.
    let Some(cache) = env::var_os("CACHE_OF_THE_TEST") else {
        let (mut again, cache) =
            (Command::new(env::current_exe().expect("is known")), project.trial.scratch.join("cache"));
        again.args(["--exact", NAME]).env("DACAPO_CONTAINER_TOOL", "none");
        let output = again.env("CACHE_OF_THE_TEST", &cache).env("XDG_CACHE_HOME", &cache).output().expect("starts");
        return assert!(stdout(&output).contains("1 passed"), "{}{}", stdout(&output), stderr(&output));
    };
    let files = [project.trial.scratch.join("compose.yaml")];
    let check = |compose: Result<Compose, _>, which| {
        let simulation = Simulation::of_compose(&compose.expect("is read")).faults(Faults::calm());
        simulation.shrink_within(Duration::ZERO).save_plans_in(project.trial.scratch.path()).try_check(which)
    };
    let Err(CheckError::Broken(found)) = check(Compose::read(&files), seed(1)) else {
        panic!("the first version fails")
    };
    let saved = found.saved.as_ref().expect("is saved");

    project.image("linux", &json!({}), "second");
    check(Compose::read(&files), plan(saved)).expect("today's image is mended");
    let again = check(Compose::read_pinned(&files, saved), plan(saved));
    assert!(matches!(&again, Err(CheckError::Broken(it)) if it.property == "keeps_running"), "{again:?}");

    fs::remove_dir_all(cache).unwrap();
    let refused = Compose::read_pinned(&files, saved).expect_err("only today's image is left").to_string();
    assert!(refused.contains("app needs tiny") && refused.contains("tiny.tar has other files"), "{refused}");
}

#[test]
fn a_test_can_be_a_service_with_an_image() {
    let compose = "services:
  app: { image: tiny, command: httpd -f -h /, ports: ['80:80'] }
  mock: { image: tiny, command: httpd -f -h /, profiles: [test] }
  e2e: { image: tiny, command: sh -c 'wget -qO- $$URL; exit 5', environment: [URL=http://mock/version], depends_on: [mock], profiles: [test] }";
    let Some(project) = Project::of("test", &json!({}), compose) else { return };
    let run =
        |words: &str| project.run(&format!("sim --stats --images-from . --test 'docker compose run --rm {words}'"));
    assert_prints(&run("e2e"), 2, &["e2e runs the image tiny", "it ended with code 5 | first"]);
    assert!(run("app wget -qO- http://app/version").1.contains("1 read,"));
    assert_prints(&run("nobody"), 2, &["use one of: app, mock, e2e"]);
}
