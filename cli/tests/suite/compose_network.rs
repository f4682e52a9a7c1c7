//! Shared networks, stand-ins for the world outside, and the date at which runs begin.

#![cfg(target_os = "linux")]

use std::time::UNIX_EPOCH;

use crate::support::{
    programs::python,
    trial::{Trial, assert_prints, printed},
};

/// Takes an address and a port, and answers each request with that port and the caller's address.
const SERVER: &str = r#"
import socket, sys
server = socket.create_server((sys.argv[1], int(sys.argv[2])))
if sys.argv[2] == "443":
    import ssl
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("/etc/dacapo/cert.pem", "/etc/dacapo/key.pem")
    server = context.wrap_socket(server, server_side=True)
while True:
    try:
        caller, (address, _) = server.accept()
        text = f"{sys.argv[2]} for {address}"
        with caller:
            caller.recv(999)
            caller.sendall(f"HTTP/1.0 200 OK\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode())
    except OSError:
        pass
"#;

const ASK: &str = r#"sleep 1; for it; do echo "$it: $(curl -sm 3 $it || echo fails)"; done"#;

const TRACE: [&str; 7] = ["replay", "1", "--trace", "--profile", "calm", "--compose", "compose.yaml"];
const UNDER_FAULTS: [&str; 7] = ["sim", "-j1", "--seeds", "3", "--verify", "--compose", "compose.yaml"];

fn system(test: &str, services: &str) -> Option<Trial> {
    let (trial, services) = (Trial::of(test), services.replace("SERVE", &format!("{} -S server.py", python()?)));
    trial.write("server.py", SERVER);
    trial.write("ask", ASK);
    trial
        .write("compose.yaml", &format!("services:{services}\nx-dacapo: {{ clients: {{ c: sleep 3 }}, lasting: 3s }}"));
    Some(trial)
}

#[test]
fn services_have_the_networks_addresses_and_links_that_they_ask_for() {
    const SERVICES: &str = "
  app: { command: SERVE 127.0.0.1 81, networks: { n: { ipv4_address: 172.20.0.5 } }, ports: ['92:82'] }
  side: { command: SERVE 0.0.0.0 82, network_mode: 'service:app' }
  inner: { command: sh ask localhost:81 side:82, network_mode: 'service:side' }
  outer: { command: sh ask app:81 172.20.0.5:82 other:82, links: ['app:other'] }
  machine: { command: sh ask localhost:92, network_mode: host }
  alone: { command: sh ask app:82, network_mode: none }";
    let Some(trial) = system("shared-network", SERVICES) else { return };
    let expected = [
        "localhost:81: 81 for 127.0.0.1",
        "side:82: 82 for 172.20.0.5",
        "app:81: fails",
        "172.20.0.5:82: 82 for 10.",
        "other:82: 82 for",
        "localhost:92: 82 for",
        "app:82: fails",
    ];
    assert_prints(&printed(&trial, &TRACE), 0, &expected);
}

#[test]
fn a_shared_network_has_one_loopback_for_datagrams_and_one_power_supply() {
    const SERVICES: &str = "
  app: { command: SERVE 0.0.0.0 81 }
  hears: { command: SERVE.udp, network_mode: 'service:app' }
  says: { command: bash -c 'sleep 0.5; echo knock >/dev/udp/127.0.0.1/9', network_mode: 'service:app' }";
    let Some(trial) = system("shared-power", SERVICES) else { return };
    trial.write("server.py.udp", "import socket\ns = socket.socket(type=2)\ns.bind(('127.0.0.1', 9))\nwhile True: print('got', s.recv(9), flush=True)");
    trial.write("w.lua", "bus:workload(function() return { { service = 'app', path = '/' } } end)\nbus:faults({ { at = 2, lasting = 0.5, power_cut = 'app-0' } })");
    let trace = printed(&trial, &[&TRACE[..], &["--workload", "w.lua"]].concat());
    assert_prints(&trace, 0, &["got b'knock", "hears-0 stops: its machine lost its power"]);
}

#[test]
fn a_stand_in_answers_for_public_names_over_https_and_its_runs_repeat() {
    const SERVICES: &str = "
  pay: { command: SERVE 0.0.0.0 81, x-dacapo: { stands_in_for: [pay.example, '*.s3.example'] } }
  own: { command: SERVE 0.0.0.0 443, x-dacapo: { stands_in_for: own.s3.example } }
  app:
    command: sh ask https://pay.example http://pay.example '--tls-max 1.2 https://a.b.s3.example' https://own.s3.example
      'https://pay.example --cacert /list' 'https://pay.example --cacert other.pem' https://s3.example
    x-dacapo: { ca_files: [/list] }";
    let Some(trial) = system("stand-in", SERVICES) else { return };
    trial.write("other.pem", &rcgen::generate_simple_self_signed(["other".to_owned()]).unwrap().cert.pem());
    let expected = [
        "https://pay.example: 81 for",
        "http://pay.example: 81 for",
        "https://a.b.s3.example: 81 for",
        "https://own.s3.example: 443 for",
        "/list: 81 for",
        "app-0 does not trust the certificate of pay.example",
        "x-dacapo: { stands_in_for: [s3.example] }",
    ];
    assert_prints(&printed(&trial, &TRACE), 0, &expected);
    let campaign = printed(
        &trial,
        &[&UNDER_FAULTS[..], &["--client", "buyer=/bin/sh ask https://pay.example https://a.s3.example"]].concat(),
    );
    assert!(campaign.0 == 0 && !campaign.1.contains("differ"), "{campaign:?}");
}

#[test]
fn runs_and_preparations_have_the_date_that_is_set_and_a_saved_failure_keeps_it() {
    let trial = Trial::of("date");
    let set = |date: &str| {
        let app = r#"{ command: "sh -c 'cat /made; date -u +runs-%F; date +at-%s; sleep 9; exit 1'", x-dacapo: { prepare: ["sh -c 'date -u +made-%F >/made'"] } }"#;
        trial.write(
            "compose.yaml",
            &format!("services: {{ app: {app} }}\nx-dacapo: {{ clients: {{ c: 'true' }}, date: {date} }}"),
        );
    };
    set("2031-05-06");
    let campaign =
        ["sim", "--stats", "-j1", "--seeds", "1", "--profile", "calm", "--no-shrink", "--compose", "compose.yaml"];
    let found = printed(&trial, &campaign);
    assert_prints(&found, 1, &["runs begin at 2031-05-06T00:00:00Z"]);
    set("2040-02-03");
    assert_prints(&printed(&trial, &TRACE), 1, &["made-2040-02-02", "runs-2040-02-03"]);
    let saved = found.1.split(' ').find(|word| word.starts_with("bug-")).expect("it is saved");
    assert_prints(&printed(&trial, &["replay", saved, "--trace"]), 1, &["made-2031-05-05", "runs-2031-05-06"]);
    let now = UNIX_EPOCH.elapsed().unwrap().as_secs();
    let (_, today) = printed(&trial, &[&TRACE[..], &["--date", "today"]].concat());
    let at: u64 = today.split(' ').find_map(|word| word.strip_prefix("at-")?.parse().ok()).expect("it is printed");
    assert!((now + 3_600..now + 2 * 86_400).contains(&at) && !today.contains("--date today"), "{today}");
}
