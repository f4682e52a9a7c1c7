//! Services start as under Compose: once, with the times of their health checks, and before the test.

use serde_json::json;

use super::{CLIENT, Project, trace};
use crate::support::trial::assert_prints;

#[test]
fn only_a_service_whose_second_start_has_an_effect_has_its_first_in_each_run() {
    let services = "services:
  db: { image: tiny, command: ['test -e /data/made || echo makes; touch /data/made; busybox date >> /log; echo $$RANDOM > /pid'] }
  seeds: { image: tiny, command: ['echo row >> /rows; echo has $$(cat /rows).'], depends_on: [db], expose: [80] }
  front: { image: tiny, command: ['test -e /made || echo makes; touch /made'], depends_on: [seeds], expose: [80] }
  counts: { image: tiny, command: ['n=$$(cat /n); echo $$((n + 1)) > /n; echo is at $$(cat /n)'] }
  fails: { image: tiny, command: ['mkdir /once || exit 1'] }
  asked: { image: tiny, command: ['echo row >> /rows; echo has $$(cat /rows).'], x-dacapo: { first_start: once } }";
    let settings =
        json!({ "Entrypoint": ["sh", "-c", "eval \"$0\"; exec httpd -f"], "ExposedPorts": { "80/tcp": {} } });
    let Some(project) = Project::of("once", &settings, &format!("{services}{CLIENT}")) else { return };
    for is_cached in [false, true] {
        let run = trace(&project, "");
        assert_prints(&run, 0, &["seeds-0 has row.", "front-0 makes", "counts-0 is at 1", "asked-0 has row row."]);
        assert_prints(&run, 0, &["a second start of seeds changes /rows", "a second start of fails does not come up"]);
        assert!(!run.1.contains("db-0 makes") && run.1.contains("preparing") != is_cached, "{}", run.1);
    }
}

#[test]
fn a_database_that_cannot_start_twice_is_reported_for_each_run() {
    let services = "services:
  db: { image: tiny, command: sh -c 'mkdir /data/once && exec httpd -f' }
  other: { image: tiny, command: httpd -f }";
    let settings = json!({ "Volumes": { "/data": {} } });
    let Some(project) = Project::of("twice", &settings, &format!("{services}{CLIENT}")) else { return };
    assert_prints(&trace(&project, ""), 2, &["the second start of db-0 failed", "`first_start: each_run`"]);
}

#[test]
fn a_health_check_has_the_times_and_the_shell_of_its_image_unless_the_service_states_others() {
    let check = json!({ "Test": ["CMD-SHELL", "test $OWN = shell"], "Interval": 40_000_000_000_u64 });
    let shell = ["busybox", "env", "OWN=shell", "sh", "-c"];
    let settings = json!({ "Cmd": ["httpd", "-f"], "Healthcheck": check, "Shell": shell });
    let services = "services:
  a: { image: tiny }
  b: { image: tiny, healthcheck: { interval: 1m7s }, depends_on: { a: { condition: service_healthy } } }
  eager: { image: tiny, healthcheck: { disable: true }, command: sh -c 'busybox nc c 80 -e true && exec httpd -f' }
  c: { image: tiny, healthcheck: { disable: true }, depends_on: { a: { condition: service_healthy } } }";
    let Some(project) = Project::of("intervals", &settings, &format!("{services}{CLIENT}")) else { return };
    assert_prints(&trace(&project, "--ready-within 2s"), 0, &["the programs are ready after 107."]);
}

#[test]
fn a_check_ends_at_its_timeout_and_one_without_retries_left_is_only_a_warning() {
    let services = "services:
  slow: { image: tiny, command: httpd -f, healthcheck: { test: sleep 2; true, interval: 3s, timeout: 1s, retries: 2, start_period: soon } }";
    let Some(project) = Project::of("timeouts", &json!({}), &format!("{services}{CLIENT}")) else { return };
    let said =
        ["ended at its `timeout`", "has used up its `retries`", "are ready after 13.", "start_period` cannot be read"];
    assert_prints(&trace(&project, ""), 0, &said);
}

#[test]
fn a_test_begins_when_a_server_that_listens_has_done_its_work() {
    let services = "services:
  app:
    image: tiny
    ports: ['8000:80']
    command: sh -c 'httpd -h /data; for n in 1 2 3; do echo loads; sleep 2; done; echo > /data/page; sleep 9999'
    x-dacapo: { first_start: each_run }";
    let Some(project) = Project::of("rest", &json!({}), services) else { return };
    project.trial.write("test.sh", "busybox wget -qO- 127.0.0.1:8000/page; echo the page came with $?; exit 1");
    assert_prints(&project.run("sim --images-from tiny.tar --test 'sh test.sh'"), 2, &["the page came with 0"]);
}
