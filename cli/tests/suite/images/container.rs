//! What entrypoints and health checks ask of their container.

use std::{fs, process::Command};

use serde_json::json;

use super::{CLIENT, project::Project, trace};
use crate::support::{stdout, trial::assert_prints};

/// `is COMMAND TEXT` complains unless the output ends with the text.
const PRELUDE: &str = r#"busybox --install -s /bin
is() { got=$(echo $(eval "$1" 2>&1)); case $got in *"$2") ;; *) echo "wrong: $1: $got";; esac; }"#;

/// Returns a project whose service `app` has these keys, and runs a script as its first process.
fn project(test: &str, keys: &str, script: &str) -> Option<Project> {
    let compose = format!(
        "configs: {{ script: {{ file: script }} }}
services:
  db: {{ image: tiny, command: httpd -f, x-dacapo: {{ first_start: each_run }} }}
  app: {{ image: tiny, command: sh /script, configs: [script], x-dacapo: {{ first_start: each_run }}, {keys} }}{CLIENT}"
    );
    let project = Project::of(test, &json!({}), &compose)?;
    project.trial.write("script", &format!("{PRELUDE}\n{script}\necho is through; sleep 999"));
    Some(project)
}

/// The script has no complaint, and the trace has these words.
fn assert_traces(test: &str, keys: &str, script: &str, words: &[&str]) {
    let Some(project) = project(test, keys, script) else { return };
    let run = trace(&project, "");
    assert!(!run.1.contains("wrong:") && !run.1.contains("refused"), "{}", run.1);
    assert_prints(&run, 0, words);
}

fn assert_passes(test: &str, keys: &str, script: &str) {
    assert_traces(test, keys, script, &["app-0 is through"]);
}

#[test]
fn process_1_gets_only_the_signals_that_it_handles_unless_there_is_an_init() {
    const SCRIPT: &str = r#"
for signal in TERM HUP STOP KILL; do kill -$signal 1; (kill -$signal 1); done
trap 'heard=yes' TERM; (kill 1); is 'echo $heard' yes
is 'sh -c "kill \$\$"; echo $?' 143"#;
    assert_passes("process-1", "init: false", SCRIPT);
    for (keys, signal, end) in [("init: true", "TERM", "died of signal 15"), ("", "ABRT", "died of signal 6")] {
        let Some(project) = project("init", keys, &format!("kill -{signal} 1")) else { return };
        let (_, text) = trace(&project, "");
        assert!(text.contains(end) && !text.contains("is through"), "{text}");
    }
}

#[test]
fn a_restart_does_not_wait_for_a_process_1_that_ignores_it() {
    let Some(project) = project("stop", "", "mkdir /began || echo begins again") else { return };
    let workload =
        "bus:workload(function() return { { at = 1, service = 'db', method = 'GET', path = '/version' } } end)
         bus:faults({ { at = 0.5, lasting = 0.1, restart = 'app-0' } })";
    project.trial.write("restart.lua", workload);
    assert_prints(&trace(&project, "--workload restart.lua"), 0, &["died of signal 15", "begins again"]);
}

#[test]
fn the_default_route_leads_to_the_gateway_if_there_is_a_network() {
    const SCRIPT: &str = r#"own=$(hostname -i)
is 'ip route' "default via 172.17.0.1 dev eth0 10.0.0.0/8 dev eth0 scope link src $own"
is 'ip route get 192.0.2.1' "192.0.2.1 via 172.17.0.1 dev eth0 src $own"
is 'ip route get 10.0.0.9' "10.0.0.9 dev eth0 src $own"
is 'route -n' '0.0.0.0 172.17.0.1 0.0.0.0 UG 0 0 0 eth0 10.0.0.0 0.0.0.0 255.0.0.0 U 0 0 0 eth0'
is 'ifconfig eth0 | grep -o "inet addr:[0-9.]*"' "$own""#;
    assert_passes("routes", "", SCRIPT);
    assert_passes("no-routes", "network_mode: none", "is 'ip route | wc -l; wc -l < /proc/net/route' '0 1'");
}

#[test]
fn the_sockets_of_all_its_processes_are_listed_while_they_are_open() {
    const SCRIPT: &str = r#"
httpd -f -p 127.0.0.1:81 & first=$!
httpd -p 82; sleep 0.1; sleep 9 | nc db 80 & sleep 0.3
is 'netstat -ltn' 'State tcp 0 0 127.0.0.1:81 0.0.0.0:* LISTEN tcp 0 0 :::82 :::* LISTEN'
is 'netstat -tn' ':80 ESTABLISHED'
is 'grep -c "0100007F:0051 00000000:0000 0A" /proc/1/net/tcp' 1
kill $first; sleep 0.1; is 'grep -c :0051 /proc/net/tcp' 0
is 'cd /proc/net; echo *' 'dev if_inet6 route tcp tcp6 udp udp6'"#;
    assert_passes("sockets", "", SCRIPT);
}

#[test]
fn mounts_are_listed_and_have_devices_of_their_own() {
    const SCRIPT: &str = r#"
is 'for path in / /etc /data /run; do stat -c %d $path; done' '2049 2049 2065 26'
is 'echo > /data/new; stat -c %d /data/new; stat -Lc %d /dev/stdin < /data/new' '2065 2065'
is 'grep " /data " /proc/1/mountinfo | cut -d" " -f2,3,5-8' '1 8:17 /data rw,relatime - ext4'
is 'grep -cF " /a\040b ext4 ro" /proc/mounts' 1"#;
    assert_passes("mounts", "volumes: [/data, './none:/a b:ro'], tmpfs: /run", SCRIPT);
}

#[test]
fn the_control_group_shows_the_limits_of_the_compose_file() {
    const SCRIPT: &str = "cd /sys/fs/cgroup; echo limits $(cat memory.max cpu.max pids.max)
is 'stat -fc %t .; stat -c %a:%u:%d . cpu.max; ls ..; echo pids.*' '63677270 555:0:25 444:0:25 cgroup pids.current pids.max'
is 'stat -Lc %i:%d /dev/stdin < cpu.max' $(stat -c %i:%d cpu.max)
is 'echo 1 > memory.max' 'Read-only file system'";
    for (keys, words) in [
        (
            "mem_limit: 1.5g, cpus: 0.5, pids_limit: -1",
            ["limits 1610612736 50000 100000 max", "exceeding a limit (app)"],
        ),
        (
            "deploy: { resources: { limits: { memory: 64MB, cpus: '2', pids: 9 } } }",
            ["limits 67108864 200000 100000 9", "is through"],
        ),
        ("mem_limit: much", ["limits max max 100000 max", "`services.app.mem_limit` must be a size"]),
    ] {
        assert_traces("limits", keys, SCRIPT, &words);
    }
}

#[test]
fn a_line_in_etc_hosts_adds_a_name_or_hides_a_service_under_glibc_and_in_a_static_program() {
    const SCRIPT: &str = r"httpd -p 81 -h /
addresses() { getent ahostsv4 $1 | grep STREAM | cut -d' ' -f1; }
is 'addresses db | cut -c-3' 10.
printf '127.0.0.1 db more # a comment\n127.0.0.2 more\n' >> /etc/hosts
is 'addresses db; addresses more' '127.0.0.1 127.0.0.1 127.0.0.2'
is 'wget -qO- db:81/version more:81/version' 'first first'";
    const GETENT: &str = "/usr/bin/getent";
    let libraries = stdout(&Command::new("ldd").arg(GETENT).output().expect("starts"));
    let files = libraries.split_whitespace().filter(|word| word.starts_with('/')).chain([GETENT]);
    let bind = |file| format!("{}:{file}:ro", fs::canonicalize(file).expect("exists").display());
    assert_passes("hosts", &format!("volumes: {:?}", files.map(bind).collect::<Vec<_>>()), SCRIPT);
}

#[test]
fn input_never_ends_with_stdin_open_and_is_a_terminal_with_tty() {
    const WAITS: &str = "exec 3<&0; cat <&3 & sleep 0.2; is 'test -e /proc/$!/cmdline && echo waits' waits";
    const TERMINAL: &str = r"
test -t 1 -a -t 2 || echo wrong: the output
is 'tty; echo $TERM; stty size' '/dev/pts/0 xterm 24 80'
is 'stty -echo; stty | grep -o .echo$' -echo
echo one > /dev/tty; echo two >&0; echo three > /proc/1/fd/1";
    assert_passes("no-input", "", "is 'cat; tty' 'not a tty'");
    assert_passes("input", "stdin_open: true", &format!("{WAITS}; is tty 'not a tty'"));
    let keys = "tty: true, healthcheck: { test: 'cat && ! test -t 2' }";
    let said = ["app-0 one", "app-0 two", "app-0 three", "app-0 is healthy"];
    assert_traces("terminal", keys, &format!("{WAITS}{TERMINAL}"), &said);
}
