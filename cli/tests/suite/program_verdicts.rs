//! What `dacapo sim --program` concludes: no false pass, no false alarm, and a report from which the cause can be named.

#![cfg(target_os = "linux")]

use std::{
    fs,
    io::{BufRead as _, BufReader, Write as _},
    process::Stdio,
};

use rustix::{
    fs::{CWD, Mode, mkfifoat},
    process::{Pid, Signal, kill_process},
};

use crate::support::{
    Scratch, code, dacapo,
    programs::{python, scratch},
    run, stderr, stdout,
};

/// One seed without faults.
const CALM: &str = "--seeds 1 --profile calm --lasting 2s --operations 8 --no-shrink";

/// Requests of several customers, two at a time.
const WRITES: &str = r#"
bus:workload(function(customers, operations)
  local requests = {}
  for n = 1, operations do
    requests[n] = { customer = n % customers, at = (n // 2) / 10, service = "app", method = "PUT", path = "/notes/" .. n, text = "note" }
  end
  return requests
end)
"#;

const CONFIRMED_IS_THERE: &str = r#"
bus:inspect(function(asked)
  local requests = {}
  for n, request in ipairs(asked) do requests[n] = { service = "app", path = request.path } end
  return requests
end)
bus:invariant("confirmed_is_there", function(seen)
  if seen.at_the_end and seen.body ~= "note" then return false, seen.path .. " is <lost> & gone" end
end)
"#;

const ALL_SUCCEED: &str = r#"
bus:invariant("all_succeed", function(seen)
  if seen.type == "answer" and (seen.status ~= 200 or seen.attempts > 1) then return false, "it got " .. seen.status end
end)
"#;

/// A folder with `moods.py` and a workload.
struct Trial {
    scratch: Scratch,
    python: String,
}

impl Trial {
    fn of(test: &str, workload: &[&str]) -> Option<Self> {
        let trial = Self { scratch: scratch(&format!("verdict-{test}")), python: python()? };
        trial.write("w.lua", &workload.concat());
        Some(trial)
    }

    fn write(&self, file: &str, text: &str) {
        let path = self.scratch.join(file);
        fs::create_dir_all(path.parent().expect("has one"))
            .and_then(|()| fs::write(path, text))
            .expect("can be written");
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.scratch.join(file)).expect("is there")
    }

    fn line(&self, verb: &str, mood: &str, flags: &str) -> String {
        format!("{verb} --program 'app={} -S moods.py {mood}' --workload w.lua {flags}", self.python)
    }

    /// All that a command prints, in one line, if it ends with this code and has these words.
    #[track_caller]
    fn says(&self, line: &str, exit: i32, words: &[&str]) -> String {
        let output = dacapo(self.scratch.path()).args(shlex::split(line).expect("is quoted")).output().expect("starts");
        let text = stderr(&output) + &stdout(&output);
        assert_eq!(code(&output), exit, "{line}\n{text}");
        let flat = text.split_whitespace().collect::<Vec<_>>().join(" ");
        for word in words {
            assert!(flat.contains(word), "{line}: {word:?} is not in\n{text}");
        }
        flat
    }

    #[track_caller]
    fn sim(&self, mood: &str, flags: &str, exit: i32, words: &[&str]) -> String {
        self.says(&self.line("sim", mood, flags), exit, words)
    }
}

#[test]
fn requests_that_never_overlap_are_warned_of_and_no_strict_pass() {
    let Some(trial) = Trial::of("overlap", &[&WRITES.replace("customer = n % customers,", "")]) else { return };
    trial.sim("well", CALM, 0, &["WARNING", "no two requests ever overlapped", "customer = n % customers"]);
    trial.sim("well", &format!("{CALM} --strict --stats"), 3, &["inconclusive", "no two requests ever overlapped"]);
    trial.write("w.lua", WRITES);
    trial.sim("well", &format!("{CALM} --strict --stats"), 0, &["responses app PUT /notes/* 200: 8"]);
}

#[test]
fn a_silent_call_that_depends_on_a_real_file_is_warned_of_and_no_strict_pass() {
    let Some(trial) = Trial::of("audit", &[WRITES]) else { return };
    trial.write("changing", &"0".repeat(77));
    trial.sim("peeks changing", &format!("{CALM} --verify --strict"), 0, &[]);
    // Each run takes the next 77 bytes out of a pipe.
    let path = trial.scratch.join("pipe");
    mkfifoat(CWD, &path, Mode::RWXU).expect("can be made");
    let mut pipe = fs::File::options().read(true).write(true).open(&path).expect("is there");
    (0..50).try_for_each(|n| write!(pipe, "{n:077}")).expect("can be written");
    let peeks = format!("peeks \"{}\"", path.display());
    let words = ["their traces are equal", "first system call that differs is one of app-0", "the other:", "RDRAND"];
    assert!(trial.sim(&peeks, &format!("{CALM} --verify"), 0, &words).contains("WARNING"));
    trial.sim(&peeks, &format!("{CALM} --verify --strict"), 3, &words);
}

#[test]
fn an_exit_without_a_fault_is_a_violation_unless_it_is_meant() {
    let Some(trial) = Trial::of("exit", &[WRITES]) else { return };
    trial.sim("dies", CALM, 1, &["VIOLATED keeps_running", "code 3", "the fourth request is too much"]);
    trial.sim("dies", &format!("{CALM} --may-exit app"), 0, &["exits app-0:"]);
    // A fault elsewhere in the run is no excuse.
    trial.write("w.lua", &format!("{WRITES} bus:faults({{ {{ at = 0, lasting = 0.01, pause = 'app-0' }} }})"));
    trial.sim("dies", CALM, 1, &["VIOLATED keeps_running"]);
}

#[test]
fn a_campaign_whose_writes_all_fail_is_inconclusive() {
    let health = WRITES.replace("return requests", "requests[1].method = 'GET' return requests");
    let Some(trial) = Trial::of("locked", &[&health]) else { return };
    let text =
        trial.sim("locked", &format!("{CALM} --stats"), 3, &["no request that changes something succeeded", "401: 7"]);
    assert!(!text.contains("passed"), "{text}");
}

#[test]
fn a_fault_that_is_named_begins_or_the_campaign_is_inconclusive() {
    let Some(trial) = Trial::of("named", &[WRITES]) else { return };
    let flags = "--seeds 1 --lasting 2s --operations 8 --faults";
    trial.sim("well", &format!("{flags} packet-loss,pause,power-cut"), 0, &["of 3 kinds"]);
    trial.sim("well", &format!("{flags} pause,crash-bus"), 3, &["no fault of the kind `crash-bus` ever began"]);
}

#[test]
fn a_failure_after_a_refused_call_is_undecided() {
    let Some(trial) = Trial::of("refused", &[WRITES]) else { return };
    let text = trial.sim("confines", CALM, 3, &["UNDECIDED", "refused app-0: chroot", "inconclusive"]);
    assert!(!text.contains("VIOLATED"), "{text}");
    trial.says(&trial.line("shrink 1", "confines", "--profile calm --operations 1"), 3, &["chroot"]);
}

#[test]
fn a_slow_answer_violates_nothing_and_patience_can_be_set() {
    let Some(trial) = Trial::of("slow", &[WRITES, ALL_SUCCEED]) else { return };
    trial.sim("slow", CALM, 0, &[]);
    trial.sim("slow", &format!("{CALM} --patience 500ms"), 1, &["VIOLATED all_succeed"]);
}

#[test]
fn requests_wait_until_the_program_is_ready_or_for_as_long_as_is_said() {
    let Some(trial) = Trial::of("ready", &[WRITES, ALL_SUCCEED]) else { return };
    trial.sim("late", CALM, 0, &[]);
    trial.sim("late", &format!("{CALM} --ready-within 0s"), 1, &["VIOLATED all_succeed"]);
    trial.sim("warming", CALM, 1, &["it got 404"]);
    trial.sim("warming", &format!("{CALM} --ready app:/health"), 0, &[]);
    trial.write("w.lua", WRITES);
    trial.sim("late", &format!("{CALM} --ready-within 19s"), 0, &["WARNING", "app-0 was not ready after 19"]);
}

#[test]
fn a_saved_plan_of_version_2_keeps_the_time_of_the_run() {
    let Some(trial) = Trial::of("version-2", &[WRITES, ALL_SUCCEED]) else { return };
    trial.sim("warming", &format!("{CALM} --report out"), 1, &[]);
    let plan = trial.read("out/plan-1.json").replace("warming", "late");
    for version in [2, 3] {
        trial.write(&format!("{version}.json"), &plan.replace("\"version\": 7", &format!("\"version\": {version}")));
    }
    trial.says("replay ./3.json", 0, &[]);
    trial.says("replay ./2.json", 1, &["VIOLATED all_succeed"]);
}

#[test]
fn a_program_that_cannot_start_or_speaks_no_http_is_a_usage_error() {
    let Some(trial) = Trial::of("usage", &[WRITES]) else { return };
    let words = ["3 tries", "moods.py unset", "code 1", "DATABASE_URL is not set"];
    trial.sim("unset", "--keep-going --junit out.xml", 2, &words);
    assert!(trial.read("out.xml").contains("DATABASE_URL is not set"));
    trial.sim("no-http", CALM, 2, &["HTTP"]);
}

#[test]
fn a_program_that_cannot_start_again_violates_a_property() {
    let crash = "bus:faults({ { at = 0.3, lasting = 0.1, crash = 'app-0' } })";
    let Some(trial) = Trial::of("again", &[WRITES, crash]) else { return };
    trial.sim("stale-lock", CALM, 1, &["VIOLATED starts_again", "FileExistsError", "/moods.lock"]);
}

#[test]
fn a_program_finds_its_directory_and_its_files() {
    let is_ann = r#"bus:invariant("is_ann", function(seen) return seen.type ~= "answer" or seen.body == "ann" end)"#;
    let Some(trial) = Trial::of("files", &[WRITES, is_ann]) else { return };
    trial.write("data/users", "ann");
    trial.sim("reads users", &format!("{CALM} --directory app:data"), 0, &[]);
    trial.sim("reads /etc/app/users", &format!("{CALM} --file app:/etc/app=data"), 0, &[]);
    trial.sim("reads /etc/users", &format!("{CALM} --file app:/etc/users=data/users"), 0, &[]);
    trial.sim("reads x", &format!("{CALM} --file app:x=nowhere"), 2, &["cannot read nowhere"]);
    // The name of a folder among the arguments is enough.
    trial.write("moods.py", &trial.read("moods.py").replace("open(sys.argv[2])", "open(sys.argv[2] + '/users')"));
    trial.sim("reads data", CALM, 0, &[]);
}

#[test]
fn a_workload_sends_headers_texts_forms_and_cookies_and_sees_times_and_attempts() {
    let workload = r#"
    bus:workload(function() return {
      { customer = 0, at = 1.25, service = "app", path = "/login", form = { name = "a&b" } },
      { customer = 0, after = { 1 }, service = "app", path = "/text", text = "<a>${1.token}",
        headers = { Authorization = "Bearer ${1.token}", Host = "shop.example" } },
      { customer = 1, after = { 1 }, service = "app", path = "/other" },
    } end)
    bus:invariant("as_it_was_sent", function(seen)
      if seen.type ~= "answer" then return end
      local got, sent = seen.body.headers, seen.body.body
      assert(seen.headers["set-cookie"] == "from=" .. seen.path .. "; Path=/" and seen.ended > seen.began)
      if seen.path == "/login" then
        assert(sent == "name=a%26b" and got["content-type"] == "application/x-www-form-urlencoded")
        assert(seen.began == 1.25, seen.began)
        assert(#seen.unanswered == 1 and seen.unanswered[1].status == 503)
      elseif seen.path == "/text" then
        assert(sent == "<a>t-1" and got.authorization == "Bearer t-1" and got.host == "shop.example")
        assert(got.cookie == "from=/login")
      else
        assert(got.cookie == nil)
      end
    end)"#;
    let Some(trial) = Trial::of("headers", &[workload]) else { return };
    trial.sim(
        "busy",
        &format!("{CALM} --stats"),
        0,
        &["POST /text 200: 1", "POST /other 200: 1", "invariants as_it_was_sent"],
    );
}

#[test]
fn a_lost_note_is_reported_first_and_can_be_examined_as_any_failure() {
    let Some(trial) = Trial::of("lost", &[WRITES, CONFIRMED_IS_THERE]) else { return };
    let flags = "--operations 20 --lasting 2s --faults power-cut";
    let words = [
        "VIOLATED confirmed_is_there: /notes/",
        "PUT /notes/",
        "power cut of app-0",
        "/notes-",
        "1 operation, 1 fault",
    ];
    let text = trial.sim("keeps", &format!("{flags} --stats --junit ci/junit.xml"), 1, &words);
    assert!(!text.contains("error:") && !text.contains("told above"), "{text}");

    let after = |label: &str| text.split(label).nth(1).unwrap().split(' ').next().unwrap().to_owned();
    let (page, recorded) = (trial.read(&after(" picture ")), after("dacapo view "));
    let head = page.split("<main").nth(1).unwrap().split("<svg").next().unwrap();
    assert!(head.contains("PUT /notes/") && head.contains("power cut of app-0"), "{head}");
    for file in ["run.html", "run.svg", "run.dot", "run.jsonl"] {
        trial.says(&format!("export {recorded} -o {file}"), 0, &[]);
        assert!(trial.read(file).contains("app-0"), "{file}");
    }
    let seed = after("failed: seed ");
    trial.says(&trial.line(&format!("replay {seed}"), "keeps", flags), 1, &["VIOLATED confirmed_is_there"]);

    let read = "import xml.etree.ElementTree as x
for case in x.parse('ci/junit.xml').iter('testcase'):
    print(case.get('name'), [(it.tag, it.get('message')[-16:], 'PUT /notes/' in it.text) for it in case])";
    let cases = std::process::Command::new(&trial.python).args(["-c", read]).current_dir(trial.scratch.path()).output();
    let cases = stdout(&cases.unwrap());
    assert!(cases.contains("confirmed_is_there [('failure', ") && cases.contains(", True)]"), "{cases}");
    assert!(cases.contains("keeps_running []") && cases.contains("campaign []"), "{cases}");
}

#[test]
fn a_campaign_that_is_ended_while_it_shrinks_keeps_its_failure() {
    let Some(trial) = Trial::of("interrupted", &[WRITES, CONFIRMED_IS_THERE]) else { return };
    let line = shlex::split(&trial.line("sim", "keeps", "--faults power-cut")).unwrap();
    let mut child =
        dacapo(trial.scratch.path()).args(line).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut notes = BufReader::new(child.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert!(notes.any(|note| note.starts_with("shrinking")));
    trial.says("bugs list", 0, &["confirmed_is_there"]);
    kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
    let output = child.wait_with_output().unwrap();
    let notes: Vec<String> = notes.collect();
    assert_eq!(code(&output), 1, "{output:?} {notes:?}");
    assert!(stdout(&output).contains("VIOLATED confirmed_is_there") && !notes.concat().contains("panic"), "{notes:?}");
    trial.says("bugs rerun", 1, &["smallest plan still fails"]);
}

/// Everything that a campaign starts has its stderr, which is closed only when all of it has ended.
#[test]
fn workers_end_with_a_campaign_that_is_killed() {
    let Some(trial) = Trial::of("killed", &[&WRITES.replace("local requests", "print('drawing') local requests")])
    else {
        return;
    };
    let line = shlex::split(&trial.line("sim", "well", "--json --seeds 100000 --jobs 2")).unwrap();
    let mut child =
        dacapo(trial.scratch.path()).args(line).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    assert!(BufReader::new(child.stdout.as_mut().unwrap()).lines().next().is_some());
    child.kill().unwrap();
    let output = child.wait_with_output().unwrap();
    assert!(!stderr(&output).contains("error") && !stderr(&output).contains("panic"), "{output:?}");
}

#[test]
fn a_new_program_passes_and_fails_with_its_mistake() {
    let Some(trial) = Trial::of("new", &[]) else { return };
    assert_eq!(code(&run(trial.scratch.path(), &["new", "program", "notes"])), 0);
    let folder = trial.scratch.join("notes");
    let passed = run(&folder, &["sim", "--seeds", "3"]);
    assert!(code(&passed) == 0 && stdout(&passed).contains("confirmed_note_is_there"), "{passed:?}");
    trial.write("notes/app.py", &trial.read("notes/app.py").replace("SYNC = True", "SYNC = False"));
    let failed = run(&folder, &["sim", "-j1", "--no-shrink", "--stats", "--settling", "6s"]);
    assert!(stdout(&failed).contains("--settling 6s --workload workload.lua"), "{failed:?}");
    assert!(code(&failed) == 1 && stdout(&failed).contains("VIOLATED confirmed_note_is_there"), "{failed:?}");
}

#[test]
fn the_list_of_faults_says_which_apply_to_programs() {
    let Some(trial) = Trial::of("list", &[]) else { return };
    trial.says("list faults", 0, &["power-cut bus, programs", "lookup programs"]);
    assert!(!trial.says("list faults", 0, &["crash-bus bus"]).contains("crash-bus bus,"));
}
