//! Files as people write them, read into hosts. `cli/tests/suite/compose.rs` runs some.

mod image_settings;
mod keys;
mod loading;

use std::{fs, path::PathBuf};

use dacapo_harness::basics::draw::Stream;

use super::{Compose, ComposeError};
use crate::system::{Condition, HostSpec};

/// A folder with files, for the length of a test.
struct Folder(PathBuf);

impl Folder {
    fn of(test: &str) -> Self {
        let folder = std::env::temp_dir().join(format!("dacapo-compose-{test}-{}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        Self(folder)
    }

    fn with(self, files: &[(&str, &str)]) -> Self {
        for (name, text) in files {
            let file = self.0.join(name);
            fs::create_dir_all(file.parent().unwrap()).and_then(|()| fs::write(file, text)).unwrap();
        }
        self
    }

    fn refusal(&self, text: &str) -> String {
        self.read(&[text.as_bytes()]).unwrap_err().to_string()
    }

    fn read(&self, texts: &[&[u8]]) -> Result<Compose, ComposeError> {
        let files: Vec<PathBuf> = (0..texts.len()).map(|n| self.0.join(format!("{n}.yaml"))).collect();
        files.iter().zip(texts).for_each(|(file, text)| fs::write(file, text).unwrap());
        Compose::read_with(files, &[("GIVEN", "given"), ("DACAPO_CONTAINER_TOOL", "none")])
    }

    fn hosts(&self, texts: &[&str]) -> Vec<HostSpec> {
        let compose = self.read(&texts.iter().map(|text| text.as_bytes()).collect::<Vec<_>>());
        compose.unwrap_or_else(|error| panic!("{error}")).programs().iter().flat_map(crate::Program::hosts).collect()
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// The variables of a host, without those that every host has.
fn variables(host: &HostSpec) -> String {
    let own = host.variables.iter().filter(|(name, _)| name != "PATH" && name != "HOME");
    own.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ")
}

const SHORT: &str = r#"
services:
  web:
    command: sh -c 'echo $$HOME'
    environment: [A=1.10, B=true, GIVEN, NONE]
    env_file: more.env
    depends_on: [db]
    volumes: ["./more.env:/etc/more:ro", "data:/data"]
    scale: 2
  db:
    command: sleep 9
    healthcheck: { test: "test -e /a", interval: 5s }
"#;

const LONG: &str = r#"
x-sleeps: &sleeps { command: [sleep, "9"], restart: always }
x-variables: &variables { A: 1.10, B: false }
services:
  db:
    <<: *sleeps
    restart: on-failure
    healthcheck: { test: [CMD-SHELL, test -e /a], interval: 5s }
  web:
    entrypoint: [sh, -c]
    command:
      - echo $$HOME
    environment:
      <<: [*variables]
      B: true
      GIVEN:
    env_file: [{ path: more.env }, { path: none.env, required: false }]
    depends_on: { db: { condition: service_started } }
    volumes:
      - { type: volume, source: data, target: /data/ }
      - { type: bind, source: more.env, target: /etc/more, read_only: true }
    deploy: { replicas: "${COUNT:-2}" }
volumes: { data: }
"#;

#[test]
fn short_and_long_forms_anchors_and_files_as_editors_save_them_give_the_same_hosts() {
    let folder = Folder::of("forms");
    fs::write(folder.0.join("more.env"), "A=lost\nC=${GIVEN}").unwrap();
    let hosts = folder.hosts(&[SHORT]);
    assert_eq!(
        hosts.iter().map(|it| (it.name.as_str(), it.machine.as_str())).collect::<Vec<_>>(),
        [("db-0", "db-0"), ("web-0", "web"), ("web-1", "web")]
    );
    let variables: Vec<String> = hosts[1].variables.iter().map(|(name, value)| format!("{name}={value}")).collect();
    assert_eq!(variables[..4], ["A=1.10", "B=true", "C=given", "GIVEN=given"]);
    assert_eq!(hosts[1].code.to_string(), "sh -c echo $HOME");
    assert_eq!(hosts[1].needs, [(hosts[0].service.clone(), Condition::Started)]);
    let windows = format!("\u{feff}{}", LONG.replace('\n', "\r\n"));
    let wide: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for text in [LONG.as_bytes(), windows.as_bytes(), &wide, LONG.replace('\n', " \r").trim_end().as_bytes()] {
        let same: Vec<HostSpec> =
            folder.read(&[text]).unwrap().programs().iter().flat_map(crate::Program::hosts).collect();
        assert_eq!(format!("{same:#?}"), format!("{hosts:#?}"));
    }
}

#[test]
fn a_later_file_merges_maps_joins_lists_and_replaces_commands() {
    let first = "services: { a: { image: x, command: [sleep, 1], environment: [A=1, B=1], volumes: [/v, /w], devices: [d] }, b: { image: y } }";
    let second = "
services:
  a:
    command: ['2']
    environment: { B: 2, A: !reset null }
    volumes: [other:/w]
    devices: !reset []
    x-dacapo: { entrypoint: sleep, spared: true }
  b: { x-dacapo: { skip: true } }
x-dacapo: { clients: { c: 'sleep 3' } }";
    let [a, c] = &Folder::of("merge").hosts(&[first, second])[..] else { panic!("b is left out") };
    assert_eq!((a.code.to_string().as_str(), a.variables[0].1.as_str()), ("sleep 2", "2"));
    assert_eq!(a.volumes, ["/v", "/w"].map(PathBuf::from));
    assert!(a.is_spared && c.is_client);
}

#[test]
fn a_variable_that_is_set_afterwards_replaces_that_of_the_file() {
    let folder = Folder::of("replaced");
    let compose = folder.read(&[b"services: { a: { command: sh, environment: [A=1] } }"]).unwrap();
    let program = compose.programs()[0].clone().variable("A", "2");
    let values = program.hosts().flat_map(|host| host.program.variables).filter(|(name, _)| name == "A");
    assert_eq!(values.map(|(_, value)| value).collect::<Vec<_>>(), ["2"]);
}

#[test]
fn services_that_name_one_volume_share_a_machine() {
    let text = "services: { a: { command: sh, volumes: [v:/a] }, b: { command: sh, volumes: [v:/b] }, c: { command: sh, volumes: [w:/a] } }";
    let hosts = Folder::of("share").hosts(&[text]);
    assert_eq!(hosts.iter().map(|it| it.machine.as_str()).collect::<Vec<_>>(), ["a", "a", "c-0"]);
    assert_eq!(hosts[1].links, [("/b".into(), "/a".into())]);
}

#[test]
fn secrets_and_configs_are_files() {
    let text = "
services: { a: { command: sh, secrets: [one, { source: two, target: other }], configs: [three] } }
secrets: { one: { file: 0.yaml }, two: { environment: GIVEN }, unused: { external: true } }
configs: { three: { content: is $GIVEN } }";
    let host = Folder::of("secrets").hosts(&[text]).remove(0);
    assert_eq!(host.files, [("/run/secrets/other".into(), b"given".into()), ("/three".into(), b"is given".into())]);
    assert_eq!(host.copies[0].0, PathBuf::from("/run/secrets/one"));
}

#[test]
fn what_is_ignored_is_said_once() {
    let text = "services: { a: &a { command: sh $NONE, ports: [80], networks: [n] }, b: *a }";
    let notes = Folder::of("ignored").read(&[text.as_bytes()]).unwrap().notes();
    assert_eq!(
        notes,
        ["without effect in a simulation: networks (a, b)", "variables without a value, taken as empty: NONE"]
    );
}

#[test]
fn what_cannot_be_honoured_is_refused_by_name_and_line() {
    let folder = Folder::of("refused");
    let laughs = (1..9).fold("x-0: &a0 [1]\n".to_owned(), |text, n| {
        text + &format!("    x-{n}: &a{n} [{}]\n", format!("*a{}, ", n - 1).repeat(9))
    });
    for (lines, expected) in [
        ("network: host", ":4: `services.a.network` is unknown, or cannot be honoured"),
        ("build: .", ":2: `services.a` is built as the image"),
        ("image: nats", "      x-dacapo:\n        command: sh\n"),
        ("x-dacapo: { comand: sh }", "`services.a.x-dacapo.comand` is unknown; use one of: command,"),
        ("x-dacapo: { command: no-such }", "runs \"no-such\", which is not in PATH"),
        ("command: ls", ":4: `command` is in line 3 already"),
        ("depends_on: [b]", ":4: `services.a.depends_on.b` is no service"),
        ("depends_on: [a]", "a circle of `depends_on` among a"),
        ("depends_on: { b: { condition: service_healthy } }\n  b: { command: sh }", "`b` has none"),
        ("user: ${NONE:?who}", ":4: the variable NONE is needed (who)"),
        ("volumes: [/dev/zero:/a]", "a socket or device"),
        ("volumes: [{ type: npipe, target: /a }]", "`services.a.volumes.type` cannot be honoured"),
        ("env_file: none.env", "none.env, which does not exist"),
        ("stop_signal: LATER", "`services.a.stop_signal` cannot be used"),
        ("secrets: [s]", "names \"s\", which the file's `secrets` do not define"),
        ("scale: 65", "more than 64 hosts"),
        ("\tuser: me", "this is no YAML"),
        ("\nx-dacapo: { clients: { a: sh } }", "`x-dacapo.clients.a` has the name of a service"),
        ("\n  a/b: { command: sh }", "`services.a/b` is no name of a host"),
        ("\nx-dacapo: { checks: [sets] }", ":5: `x-dacapo.checks` cannot be used: there is no check \"sets\""),
        ("\ninclude: [other.yaml]", ":5: `include` names"),
        (&laughs, "the file is too large"),
    ] {
        let error = folder
            .read(&[format!("services:\n  a:\n    command: sh\n    {lines}").as_bytes()])
            .unwrap_err()
            .to_string();
        assert!(error.contains(expected), "{lines}\n{error}");
    }
}

#[test]
fn a_damaged_file_is_read_or_refused_with_its_name() {
    const PIECES: [&str; 16] =
        ["", "\n", " ", ":", "- ", "[", "{", "$", "${", "'", "\"", "*sleeps", "!reset ", "null", "é", "\0"];
    let folder = Folder::of("damaged");
    fs::write(folder.0.join("more.env"), "").unwrap();
    for seed in 0..2_000 {
        let (mut draw, mut text) = (Stream::new(seed, "damage"), [SHORT, LONG][seed as usize % 2].to_owned());
        let from = draw.between(0, text.len() as u64 - 9) as usize;
        text.replace_range(from..from + draw.between(0, 8) as usize, draw.pick::<&str>(&PIECES));
        if let Err(error) = folder.read(&[text.as_bytes()]) {
            assert!(error.to_string().contains("0.yaml"), "seed {seed}: {error}");
        }
    }
}

#[test]
fn ports_are_read_in_every_form_that_fixes_one() {
    let text = "services: { a: { command: sh, ports: [80, '1:2', '127.0.0.1:3-4:5-6/tcp', '[::1]:7:8', '9:9/udp', '127.0.0.1::9',
        { published: 10, target: 11 }] } }";
    assert_eq!(Folder::of("ports").hosts(&[text])[0].published, [(1, 2), (3, 5), (4, 6), (7, 8), (10, 11)]);
}
