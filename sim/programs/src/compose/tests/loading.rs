//! Values, `include` and `extends`. What is expected is what `docker compose config` 5.5 shows.

use super::{Folder, variables};

const A: &str = "services:\n  a:\n    command: sh\n";
const IMAGE: &str = "    image: x\n    x-dacapo: { command: sh }\n";

#[test]
fn a_value_without_quotation_marks_is_read_by_its_type() {
    let folder = Folder::of("typed");
    let pairs = "True=true|yes=yes|1.10=1.1|'1.10'=1.10|010=8|089=89|-0x1f=-31|1_000=1000|1e3=1000|1234567.0=1.234567e+06|\
                 0.00001=1e-05|1e999=1e999|12:30=12:30|!!str 010=010|!!binary aGk==hi|${NONE:-010}=010|2024-13-02=2024-13-02|\
                 2024-01-02=2024-01-02 00:00:00 +0000 UTC|2024-01-02T03:04:05+02:00=2024-01-02 03:04:05 +0200 +0200";
    for (written, expected) in pairs.split('|').map(|pair| pair.rsplit_once('=').unwrap()) {
        let hosts = folder.hosts(&[&format!("{A}{IMAGE}    environment:\n      V: {written}")]);
        assert_eq!(variables(&hosts[0]), format!("V={expected}"));
    }
}

#[test]
fn brackets_and_quotation_marks_may_go_on_at_any_indentation() {
    let text = "    environment: [\n    \"A=a\n  b\",\nB=c,\n\tC=d, \"D=\\'\"#c\n    ]\n    entrypoint: [env, -]\n";
    let folder = Folder::of("lenient");
    let host = folder.hosts(&[&format!("{A}{text}")]).remove(0);
    assert_eq!((variables(&host).as_str(), host.code.to_string().as_str()), ("A=a b B=c C=d D='", "env - sh"));
    assert!(folder.refusal(&format!("{A}{text}    wrong: 1")).contains(":11: `services.a.wrong`"));
}

#[test]
fn a_command_of_a_container_has_no_comments_and_ends_at_an_operator() {
    let text = br#"services: { a: { image: x, command: 'a #b "c;\d" && e', x-dacapo: { entrypoint: echo } } }"#;
    let compose = Folder::of("words").read(&[text]).unwrap();
    assert_eq!(compose.programs()[0].spec.code.to_string(), "echo a #b c;d");
    assert!(compose.notes().concat().contains("ends before `&`"));
}

#[test]
fn a_file_of_variables_sees_the_project_the_service_and_earlier_files() {
    let files = [("1.env", "A=$OWN\nGONE=1"), ("2.env", "B=$A-$COMPOSE_PROJECT_NAME"), ("3.env", "C='$A' #")];
    let keys = "    environment: [OWN=o, GONE]\n    env_file: [1.env, 2.env, { path: 3.env, format: raw }]";
    let hosts = Folder::of("chain").with(&files).hosts(&[&format!("name: My.Shop\n{A}{keys}")]);
    assert_eq!(variables(&hosts[0]), "A=o B=o-myshop C='$A' # OWN=o");
}

#[test]
fn an_included_file_has_its_own_folder_and_defaults_and_can_be_overridden() {
    let folder = Folder::of("include").with(&[
        (".env", "B=outer"),
        ("sub/.env", "A=inner\nB=inner"),
        ("sub/c.env", "C=c"),
        (
            "sub/in.yaml",
            "services: { b: { command: sh, environment: [A, B=$B, D=lost], env_file: c.env, ports: ['1:2'] } }",
        ),
        ("again.yaml", "include: [{ path: sub/in.yaml }]"),
    ]);
    let first = format!("include: [sub/in.yaml, again.yaml]\n{A}    environment: [A]");
    let [b, a] = &folder.hosts(&[&first, "services: { b: { environment: [D=d] } }"])[..] else { panic!("two hosts") };
    assert_eq!([variables(a), variables(b)], ["", "A=inner B=outer C=c D=d"]);
    assert_eq!(b.published, [(1, 2)]);
}

#[test]
fn a_service_extends_others_whose_paths_begin_at_their_file() {
    let base = "services: { one: { extends: two, environment: [A=1, B=1] }, two: { command: sh, env_file: c.env, volumes: ['./c.env:/c'] } }";
    let folder = Folder::of("extends").with(&[("sub/base.yaml", base), ("sub/c.env", "C=c")]);
    let text = "services: { a: { extends: { file: sub/base.yaml, service: one }, environment: [A=a] }, b: { extends: a, env_file: !reset [] } }";
    let hosts = folder.hosts(&[text]);
    assert_eq!(hosts.iter().map(variables).collect::<Vec<_>>(), ["A=a B=1 C=c", "A=a B=1"]);
    assert!(format!("{:?}", hosts[1]).contains("/sub/c.env"));
}

#[test]
fn circles_and_wrong_names_are_refused() {
    let folder = Folder::of("circles");
    for (lines, expected) in [
        ("    extends: a", ":4: `services.a.extends` leads in a circle"),
        ("    extends: b", "names `b`, which is no service of this file"),
        ("include: [0.yaml]", ":4: `include` leads in a circle"),
        ("include: ['oci://a.example/b']", "names a remote file"),
        ("    network_mode: service:a", "waits for a circle"),
        ("    network_mode: service:b", "`b`, which is no service"),
        ("    scale: 2\n    networks: { n: { ipv4_address: 172.20.0.5 } }", "gives 172.20.0.5 to a second host"),
        ("    x-dacapo: { stands_in_for: 'https://pay.example' }", "without scheme and port"),
        ("x-dacapo: { date: 2300-01-01 }", "is no date from 1980 to 2199"),
    ] {
        let refusal = folder.refusal(&format!("{A}{lines}"));
        assert!(refusal.contains(expected), "{refusal}");
    }
}

#[test]
fn one_second_file_leaves_out_all_that_no_simulation_has() {
    let text = "
services:
  a: { command: sh, devices: [/dev/dri], volumes: ['/none/docker.sock:/s', 'v:/$$kept$GIVEN', '/dev/null:/hidden'], depends_on: [proxy] }
  b: { command: sh, gpus: all, volumes: [{ type: bind, source: /dev/zero, target: /n }] }
  proxy: { image: traefik, volumes: ['/none/docker.sock:/s'] }
  unused: { command: sh, gpus: all, profiles: [other] }";
    let folder = Folder::of("obstacles");
    let refusal = folder.refusal(text);
    assert_eq!(refusal.matches("`services.").count(), 5, "{refusal}");
    let hosts = folder.hosts(&[text, refusal.split("\n\n").nth(1).unwrap()]);
    assert!(hosts.len() == 2 && format!("{:?}", hosts[0]).contains("/$keptgiven") && !refusal.contains("given"));
}

#[test]
fn an_installed_program_only_gets_a_note_for_a_socket_that_is_not_there() {
    let compose = Folder::of("no-socket").read(&[format!("{A}    volumes: ['/none/docker.sock:/s']").as_bytes()]);
    assert!(compose.unwrap().notes().concat().contains("the socket of a container engine"));
}

#[test]
fn names_have_the_length_and_the_number_that_a_run_knows() {
    let folder = Folder::of("names");
    let text = |length| {
        format!(
            "services: {{ {}: {{ command: sh, scale: 64, x-dacapo: {{ stands_in_for: [a.b, c.d] }} }} }}",
            "a".repeat(length)
        )
    };
    assert_eq!(folder.hosts(&[&text(64)])[63].name.as_str().len(), 67);
    assert!(folder.refusal(&text(65)).contains("use up to 64 letters"));
    assert!(folder.read(&[text(1).as_bytes()]).unwrap().notes().concat().contains("the hosts have 320 names"));
}

#[test]
fn each_value_that_is_not_passed_on_as_written_has_a_note() {
    let folder =
        Folder::of("surprises").with(&[("e.env", "C=1\nD= #x\nE=\"\\bin\""), ("Dockerfile", "FROM x\nENV F=1")]);
    let keys = "    build: .\n    entrypoint: a \"\\d\"\n    env_file: e.env\n    environment: { A: True, B: 1, C: }";
    let notes = folder.read(&[format!("{A}{IMAGE}{keys}").as_bytes()]).unwrap().notes().join("\n");
    let expected =
        ["a gets A in", "C without a value", "D of e.env", "E of e.env", "a takes F from", "in the entrypoint of a"];
    assert!(expected.iter().all(|part| notes.contains(part)), "{notes}");
}
