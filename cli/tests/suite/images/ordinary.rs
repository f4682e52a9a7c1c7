//! What works with `docker compose up` works unchanged, also in a report that has travelled.

use std::{fs, process::Command};

use serde_json::json;

use super::{CALM, CLIENT, project::Project, word_after};
use crate::support::{code, stderr, stdout, trial::assert_prints};

/// Runs a script in the project, with Dacapo as `$0`.
fn shell(project: &Project, script: &str) -> (i32, String) {
    let mut command = Command::new("sh");
    command.args(["-ec", script, env!("CARGO_BIN_EXE_dacapo")]).current_dir(project.trial.scratch.path());
    command.env("DACAPO_CONTAINER_TOOL", "none").env("XDG_CACHE_HOME", project.trial.scratch.join(".cache"));
    let output = command.output().expect("starts");
    (code(&output), (stdout(&output) + &stderr(&output)).split_whitespace().collect::<Vec<_>>().join(" "))
}

#[test]
fn names_the_gateway_and_drivers_work_but_not_in_a_plan_from_before_them() {
    let long = "a-project-whose-name-is-longer-than-that-of-most";
    let services = format!(
        "name: {long}
services:
  customer: {{ image: tiny, entrypoint: [], ports: ['81:80'] }}
  customers: {{ image: tiny, entrypoint: '', scale: 2 }}
  asks:
    image: tiny
    entrypoint: sh /ask customer customers {long}-customers-2 {long}-customers-3 outer:81
    extra_hosts: ['outer:host-gateway']
    volumes: [./ask:/ask, site:/site]
volumes: {{ site: {{ driver_opts: {{ type: none, o: bind, device: ./site }} }} }}{CLIENT}"
    );
    let settings = json!({ "Entrypoint": ["absent"], "Cmd": ["httpd", "-f"] });
    let Some(project) = Project::of("ordinary", &settings, &services) else { return };
    let ask = r#"sleep 0.1; for it; do echo "$it=$(wget -qO- $it/version)."; done; echo "site=$(cat /site/page).""#;
    project.trial.write("ask", ask);
    project.trial.write(
        "w.lua",
        "bus:workload(function() return { { at = 1.5, service = 'customer', method = 'GET', path = '/version' } } end)
         bus:invariant('unanswered', function(seen) return seen.type ~= 'answer' or seen.service ~= 'customer' end)",
    );
    shell(&project, "mkdir site; echo bound > site/page");
    let found =
        project.run(&format!("sim -n 1 --no-shrink {CALM} --workload w.lua --port customer:80 --report .dacapo/r"));
    assert_prints(&found, 1, &["VIOLATED unanswered", "call customer customer-service"]);
    let said = ["customer=first", "customers=first", "-2=first", "-3=.", "outer:81=first", "site=bound"];
    assert_prints(&project.run("replay .dacapo/r/plan-1.json --trace"), 1, &said);
}

#[test]
fn a_misspelled_env_file_is_named_with_and_without_a_compose_file() {
    let Some(project) = Project::of("misspelled", &json!({}), "services: { app: { image: tiny } }") else { return };
    assert_prints(&project.run("sim --env-file absent.env"), 2, &["absent.env does not exist"]);
    fs::remove_file(project.trial.scratch.join("compose.yaml")).unwrap();
    assert_prints(&project.run("sim --test true --env-file absent.env"), 2, &["--env-file in absent.env"]);
}

#[test]
fn steps_and_the_shell_of_a_hold_are_programs_of_the_image() {
    let services = format!("services: {{ app: {{ image: tiny, command: httpd -f }} }}{CLIENT}");
    let Some(project) = Project::of("own-programs", &json!({}), &services) else { return };
    let flags = format!("{CALM} --prepare 'app:touch compose.yaml'");
    let held = shell(&project, &format!("echo 'echo has /c*' | \"$0\" replay 1 {flags} --hold 0.1s -- exec app"));
    assert_prints(&held, 0, &["has /compose.yaml"]);
}

#[test]
fn data_that_containers_have_left_is_in_no_run_and_no_report() {
    let command = "sh -c 'touch /b/pg/new; echo has /b/* /b/*/* only; httpd; sleep 1; exit 3'";
    let services = format!("services: {{ app: {{ image: tiny, volumes: [./b:/b], command: {command} }} }}{CLIENT}");
    let Some(project) = Project::of("left", &json!({}), &services) else { return };
    let script = format!(
        r#"mkdir -p b/pg b/my; cd b; touch app.py dump.rdb pg/base my/ca.pem my/ibdata my/undo
        chmod 0 dump.rdb pg my/ibdata my/undo; cd ..; trap 'chmod 700 b/pg' EXIT
        if [ $(id -u) = 0 ]; then chown -R 999 b/my; as='setpriv --bounding-set -dac_override,-dac_read_search'; fi
        $as "$0" sim -n 1 --no-shrink {CALM} --report out || echo copied out/repeat/b/*"#
    );
    let said = [
        "may not read: b/dump.rdb, b/my, b/pg",
        "has /b/app.py /b/my /b/pg /b/pg/new only",
        "copied out/repeat/b/app.py out/repeat/b/my out/repeat/b/pg",
    ];
    assert_prints(&shell(&project, &script), 0, &said);
}

#[test]
fn a_report_has_the_same_run_after_a_trip_through_an_artifact() {
    let services = format!(
        "services: {{ app: {{ image: tiny, volumes: [.:/p, ./linked:/l], command: '/l/start ${{WORD:?}} $COMPOSE_PROJECT_NAME' }} }}{CLIENT}"
    );
    let Some(project) = Project::of("trip", &json!({}), &services) else { return };
    let at = |path: &str| project.trial.scratch.join(path);
    project.trial.write("start", "echo $*; busybox stat -c '%N %a %i' /p/* /p/*/*; httpd; sleep 1; exit 3");
    let make = "mkdir -p shop/bin shop/empty; mv compose.yaml tiny.tar shop; mv start shop/bin; cd shop; chmod 750 bin/start empty
        echo WORD=given > .ci; ln -s bin linked; ln -s start bin/same; ln -s /version bin/outside";
    assert_prints(&shell(&project, make), 0, &[]);
    let flags = r#"--compose "$PWD/compose.yaml" --env-file "$PWD/.ci" --profile calm --lasting 2s"#;
    let sim = format!(r#"cd shop; "$0" sim -n 1 --no-shrink {flags} --report ../out --report-images"#);
    assert_prints(&shell(&project, &sim), 1, &["--env-file"]);
    let first = shell(&project, r#"cd shop; "$0" replay ../out/plan-1.json --json"#);

    let trip = "rm -r shop .cache; cp -rL out/repeat sent; rmdir sent/empty; find sent -type f -exec chmod 644 {} +; mv sent/.ci .";
    assert_prints(&shell(&project, trip), 0, &[]);
    let replay = r#"cd sent; "$0" replay ./*as-found.json --json"#;
    assert_prints(&shell(&project, replay.trim_end_matches("--json")), 2, &["lost its hidden files (.ci)"]);
    fs::rename(at(".ci"), at("sent/.ci")).unwrap();
    assert_prints(&shell(&project, replay), 1, &[word_after(&first.1, "\"fingerprint\":")]);
}

#[test]
fn partitions_of_two_checkouts_merge_although_their_paths_differ() {
    let services = format!("services: {{ app: {{ image: tiny, command: httpd -f }} }}{CLIENT}");
    let Some(project) = Project::of("checkouts", &json!({}), &services) else { return };
    let script = r#"for n in 1 2; do mkdir $n; cp compose.yaml tiny.tar $n; cd $n
        "$0" sim -n 2 --compose "$PWD/compose.yaml" --profile calm --lasting 2s --partition $n/2 --report ../parts || true; cd ..; done"#;
    shell(&project, script);
    let (_, merged) = project.run("bugs merge parts");
    assert!(merged.contains("2 of 2 finished") && merged.contains("seeds 2 in"), "{merged}");
}
