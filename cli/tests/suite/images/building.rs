//! Today's code is what runs, and an edit costs little.

use serde_json::json;

use super::{CALM, CLIENT, project::Project, trace};
use crate::support::trial::assert_prints;

const WAITS: &str = "\nx-dacapo: { clients: { client: { command: sleep 1 } } }";

#[test]
fn bases_are_built_first_and_no_earlier_build_passes_for_todays() {
    let services = "services:
  app: { build: { dockerfile_inline: FROM middle, additional_contexts: { middle: 'service:middle' } }, command: sleep 999 }
  middle: { build: { dockerfile_inline: FROM lowest }, profiles: [build] }
  base: { build: { dockerfile_inline: FROM scratch }, image: lowest, scale: 0 }";
    let compose = format!("{services}{WAITS}");
    let Some(project) = Project::of("bases", &json!({}), &compose).map(Project::with_docker) else { return };
    assert_prints(&trace(&project, ""), 0, &["built by docker"]);
    let asked = project.asked();
    let order = ["FROM scratch", " lowest\n", "FROM lowest", "middle=docker-image://", "FROM middle", "save "];
    assert!(order.map(|words| asked.find(words).expect(&asked)).is_sorted(), "{asked}");

    project.trial.write("forgetful", "");
    assert_prints(&trace(&project, ""), 2, &["`docker build` has left no image"]);
    project.trial.write("legacy", "");
    assert_prints(&trace(&project, ""), 0, &["built by docker"]);
    assert!(!project.asked().contains("save "), "the image is unchanged");

    project.trial.write("compose.yaml", &compose.replace("service:middle", "service:app"));
    assert_prints(&trace(&project, ""), 2, &["a circle of builds among app"]);
    project.trial.write("compose.yaml", &compose.replace("service:middle", "service:nobody"));
    assert_prints(&trace(&project, ""), 2, &["no such service has a `build`"]);
}

#[test]
fn an_image_is_pulled_when_its_policy_says_so_and_a_failed_pull_passes_no_strict_campaign() {
    let Some(project) = Project::of("pulls", &json!({}), "").map(Project::with_tool) else { return };
    let campaign = |flags: &str| project.run(&format!("sim -n 1 {CALM} {flags}"));
    project.trial.write("pulled", "");
    for (policy, pulls) in [("missing", false), ("daily", true), ("daily", false), ("always", true)] {
        let app = format!("services: {{ app: {{ image: tiny, pull_policy: {policy}, command: httpd -f -h / }} }}");
        let client = "x-dacapo: { clients: { client: { command: busybox wget -qO- http://app/version } } }";
        project.trial.write("compose.yaml", &format!("{app}\n{client}"));
        assert_prints(&campaign("--strict"), 0, &[]);
        assert_eq!(project.asked().contains("pull "), pulls, "{policy}");
    }
    project.trial.write("broken", "");
    let expected = ["app runs an earlier tiny, since `podman pull` has failed (too many requests)"];
    assert_prints(&campaign(""), 0, &expected);
    assert_prints(&campaign("--strict"), 3, &expected);
}

#[test]
fn a_tag_a_containerfile_and_a_bind_lead_to_no_earlier_build() {
    let services = "services:
  base: { build: { dockerfile_inline: FROM scratch, tags: ['shop:dev'], no_cache: '' }, scale: 0 }
  tagged: { image: 'shop:dev', command: sleep 999 }
  app: { build: ., command: sleep 999 }";
    let compose = format!("{services}{WAITS}");
    let Some(project) = Project::of("earlier", &json!({}), &compose).map(Project::with_tool) else { return };
    project.trial.write("Containerfile", "FROM shop:dev\nRUN --mount=type=bind,target=/in cp /in/version /");
    assert_prints(&trace(&project, ""), 0, &["tagged runs the image shop:dev"]);
    let asked = project.asked();
    assert!(!asked.contains("pull "), "{asked}");
    let words = ["--build-context=shop:dev=", "FROM shop:dev\nARG DACAPO_BIND_0="];
    assert!(words.iter().all(|it| asked.contains(it)) && !asked.contains("/Containerfile"), "{asked}");
}

#[test]
fn no_bug_is_fixed_by_an_image_that_stands_in_for_a_failed_pull() {
    const WORKLOAD: &str = r#"
bus:workload(function() return { { at = 0, service = "app", method = "GET", path = "/version" } } end)
bus:invariant("is_newer", function(seen) return seen.type ~= "answer" or not seen.body:find("first") end)"#;
    let compose = "services: { app: { image: tiny, pull_policy: always, command: httpd -f -h /, ports: ['80:80'] } }";
    let Some(project) = Project::of("substitute", &json!({}), compose).map(Project::with_tool) else { return };
    project.trial.write("w.lua", WORKLOAD);
    let campaign = format!("sim --compose compose.yaml --workload w.lua -n 1 --no-shrink {CALM}");
    assert_prints(&project.run(&campaign), 1, &["VIOLATED is_newer"]);
    project.image("linux", &json!({}), "second");
    project.trial.write("broken", "");
    assert_prints(&project.run("bugs rerun"), 3, &["undecided: app runs an earlier tiny"]);
    std::fs::remove_file(project.trial.scratch.join("broken")).unwrap();
    assert_prints(&project.run("bugs rerun"), 0, &["fixed"]);
}

#[test]
fn a_container_has_the_pipes_of_its_image_and_counts_only_its_own_links() {
    let script = "echo through > /data/pipe & echo $(cat /data/pipe; stat -c %h /version /etc/twin)";
    let settings = json!({ "Cmd": ["sh", "-c", script] });
    let compose = format!("services: {{ a: {{ image: tiny }}, b: {{ image: tiny, volumes: [/data] }} }}{CLIENT}");
    let Some(project) = Project::of("pipes", &settings, &compose) else { return };
    assert_prints(&trace(&project, ""), 0, &["a-0 through 1 2", "b-0 through 1 2"]);
}

#[test]
fn an_edit_repeats_no_first_start_of_a_database_unless_that_needs_another_host() {
    let services = "services:
  app: { image: tiny, command: httpd -f -h /, expose: [80] }
  db: { image: db, environment: [MAKE=echo own] }
  follower: { image: db, environment: ['MAKE=wget -qO- http://app/version'] }
x-dacapo: { images_from: [db.tar, tiny.tar], clients: { client: { command: sleep 1 } } }";
    let script = "test -e /data/made || { sleep 1; $MAKE > /data/made; }; echo has $(cat /data/made); exec httpd -f";
    let Some(project) = Project::of("edit", &json!({}), services) else { return };
    project.named_image("db", "linux", &json!({ "Cmd": ["sh", "-c", script], "Volumes": { "/data": {} } }), "");
    let results = || {
        let all = std::fs::read_dir(project.trial.scratch.join(".cache/dacapo/prepared")).unwrap();
        all.flatten().filter(|entry| entry.path().is_dir()).count()
    };
    assert_prints(&trace(&project, ""), 0, &["preparing the first start of db", "follower-0 has first"]);
    let before = results();
    project.image("linux", &json!({}), "second");
    let edited = trace(&project, "");
    assert_prints(&edited, 0, &["db-0 has own", "follower-0 has second"]);
    assert!(!edited.1.contains("preparing the first start of"), "{}", edited.1);
    assert_eq!(results(), before);
}

#[test]
fn a_service_that_names_the_image_of_another_runs_that_build_also_if_the_other_is_idle() {
    let compose = "name: shop
services:
  app: { build: ., command: sleep 999 }
  idle: { build: ., image: shop-jobs, deploy: { replicas: 0 } }
  worker: { image: shop-jobs, command: sleep 999 }
x-dacapo: { clients: { client: { image: shop-app, command: cat /version } } }";
    let Some(project) = Project::of("default-name", &json!({}), compose).map(Project::with_tool) else { return };
    assert_prints(&trace(&project, ""), 0, &["client runs the image shop-app"]);
    assert!(!project.asked().contains("shop-"), "the tool may have earlier builds under these names");
}
