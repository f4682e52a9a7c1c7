//! From a failure to its cause at the command line, with scripts that have mistakes: the right plan, the true story, and
//! nothing that passes by accident.

use std::{collections::BTreeSet, fs, process::Output};

use dacapo_testkit::repeats;
use serde_json::Value;

use crate::support::{Scratch, code, dacapo, run, stderr, stdout, write};

const PURSES: &str = include_str!("verdicts/purses.lua");
const WORKLOAD: &str = include_str!("verdicts/workload.lua");
const SIM: &str =
    "sim --services services --workload workload.lua --engine event --profile calm --operations 24 --lasting 2s";
const FILL: &str = r#"{ service = "purses", path = "/purses/ann/fill", body = { pence = 5 } }"#;

/// A directory with a service and a workload.
struct Project(Scratch);

impl Project {
    fn of(test: &str, service: &str, workload: &str) -> Self {
        let project = Self(Scratch::new(&format!("verdicts-{test}")));
        project.write("services/purses.lua", service);
        project.write("workload.lua", workload);
        project
    }

    fn write(&self, file: &str, text: &str) {
        write(&self.0, file, text);
    }

    fn run(&self, line: &str) -> Output {
        run(self.0.path(), &line.split(' ').collect::<Vec<_>>())
    }

    /// What a command prints that ends with this code.
    #[track_caller]
    fn says(&self, line: &str, exit: i32) -> String {
        let output = self.run(line);
        assert_eq!(code(&output), exit, "{line}: {}{}", stdout(&output), stderr(&output));
        stdout(&output)
    }

    fn objects(&self, line: &str, kind: &str) -> Vec<Value> {
        let text = stdout(&self.run(&format!("{line} --json")));
        let all = text.lines().map(|line| serde_json::from_str::<Value>(line).expect("each line is an object"));
        all.filter(|object| object["kind"] == kind).collect()
    }

    /// The id of the bug that a campaign finds.
    fn bug(&self) -> String {
        self.objects(&shrinking(), "bug").pop().expect("one is found")["id"].as_str().expect("has an id").to_owned()
    }
}

/// The campaign of the tests that need a small plan. That of seed 3 is the quickest to find.
fn shrinking() -> String {
    format!("{SIM} --seed {} -n 100", repeats(3, 1))
}

/// The service without the mistakes of these actions.
fn fixed(actions: &[&str]) -> String {
    actions.iter().fold(PURSES.to_owned(), |text, action| text.replace(&format!("[[{action}]] true"), "[[]] false"))
}

/// A workload of these requests.
fn asking(requests: &str) -> String {
    format!("bus:workload(function() return {{ {requests} }} end)\n")
}

#[track_caller]
fn has(text: &str, all: &[&str]) {
    for words in all {
        assert!(text.contains(words), "{words:?} is missing:\n{text}");
    }
}

#[test]
fn of_two_mistakes_under_one_promise_the_small_plan_shows_the_one_that_was_found() {
    let project = Project::of("two", PURSES, WORKLOAD);
    let place = |message: &Value| {
        message.as_str().and_then(|text| text.rsplit_once("sent at ")).expect("is named").1.to_owned()
    };
    let mut places = BTreeSet::new();
    let seeds = repeats("--seed 2 -n 2", "-n 10");
    for found in project.objects(&format!("{SIM} {seeds} --keep-going --no-shrink"), "violation") {
        project.write("plan.json", found["violation"]["plan"].as_str().expect("is there"));
        let small = project.objects("shrink plan.json --engine event --jobs 2", "shrunk").pop().expect("is told");
        assert_eq!(place(&small["message"]), place(&found["violation"]["message"]), "seed {}", found["seed"]);
        places.insert(place(&small["message"]));
    }
    assert!(places.iter().eq(["purses.lua:20", "purses.lua:26"]), "{places:?}");
}

#[test]
fn a_mistake_is_one_bug_and_one_report_however_many_seeds_find_it() {
    let project = Project::of("once", PURSES, WORKLOAD);
    let text = project.says(&format!("{SIM} -n 30 --keep-going --no-shrink"), 1);
    assert_eq!((text.matches("VIOLATED").count(), text.matches("other seeds").count()), (2, 2), "{text}");
    assert_eq!(project.objects("bugs list", "bug").len(), 2);
}

#[test]
fn after_a_mistake_was_fixed_the_next_is_a_new_bug() {
    let project = Project::of("next", &fixed(&["lend"]), WORKLOAD);
    let first = project.bug();
    assert_eq!(project.bug(), first);
    project.write("services/purses.lua", &fixed(&["lend", "pay"]));
    for verb in ["replay", "bugs show", "bugs rerun"] {
        has(
            &project.says(&format!("{verb} {first}"), 0),
            &["fixed: it passes with", "scripts or programs have changed"],
        );
    }
    // The same line sends it, with the same words; only running the old plan tells them apart.
    let generous = fixed(&["lend", "pay"]).replacen("if not has(", "if data.pence ~= 9 and not has(", 1);
    project.write("services/purses.lua", &generous);
    project.write("workload.lua", &WORKLOAD.replace("pence = 5", "pence = 9"));
    assert_ne!(project.bug(), first);
}

#[test]
fn a_bug_that_has_only_lost_its_timing_is_not_fixed() {
    let project = Project::of("timing", PURSES, WORKLOAD);
    let id = project.bug();
    let file = format!(".dacapo/bugs/no_debts-{id}.json");
    let mut bug: Value =
        serde_json::from_slice(&fs::read(project.0.path().join(&file)).expect("is saved")).expect("is JSON");
    let passes = (0..500).any(|_| {
        let operations = bug["small"]["plan"]["operations"].as_array_mut().expect("a list");
        let spends = operations.iter_mut().rfind(|it| !it["path"].to_string().contains("fill")).expect("one does");
        spends["at_us"] = (spends["at_us"].as_u64().expect("a time") + 10_000).into();
        bug["plan"] = bug["small"]["plan"].clone();
        project.write(&file, &bug.to_string());
        code(&project.run(&format!("replay {id} --json"))) == 0
    });
    assert!(passes, "far enough apart, the second is refused");
    let text = project.says("bugs rerun", 1);
    has(&text, &["not fixed: nothing has changed"]);
    let command = text.split('`').nth(1).and_then(|command| command.split_once(' ')).expect("a command shows it").1;
    project.says(command, 1);
    project.says(&format!("bugs promote {id}"), 1);
}

#[test]
fn the_story_is_the_same_everywhere_and_fits_a_terminal() {
    let project = Project::of("story", PURSES, WORKLOAD);
    let text = project.says(&shrinking(), 1);
    let id = project.bug();
    let replay = project.says(&format!("replay {id}"), 1);
    let story =
        replay.split("\n\n").skip_while(|part| !part.contains("VIOLATED")).nth(1).expect("it follows the property");
    // The campaign tells it in brief.
    for version in [story, &text] {
        has(&version.replace("ben", "ann"), &["ann had ", "ann spent ", "decided", "demand", "Then ann had -"]);
    }
    assert!(
        text.lines().last().is_some_and(|last| last.starts_with("failed: ") && last.contains(" holds -")),
        "{text}"
    );
    has(&text, &["shrunk from 24 operations, 0 faults"]);
    has(&replay, &["s customer-", ", of seed "]);
    for (verb, exit) in [("bugs show", 0), ("blame --samples 2", 1)] {
        has(&project.says(&format!("{verb} {id}"), exit), &[story]);
    }
    let page = fs::read_to_string(project.0.path().join(format!(".dacapo/runs/{id}.html"))).expect("is drawn");
    // The page has markup in place of the brackets, and marks the lines to look at in their code.
    let (beginning, _) = story.split_once("\nlook at").expect("a line is named");
    let marked =
        beginning.replace('"', "&quot;").replace(" [", r#" <span class="faint mono">"#).replace("]\n", "</span>\n");
    has(&page, &marked.lines().map(str::trim).collect::<Vec<_>>());
    has(&page, &["This acts on the stale read."]);

    let narrow = dacapo(project.0.path()).args(shrinking().split(' ')).env("COLUMNS", "80").output().expect("runs");
    // Commands and acceptances stay in one line, to be copied.
    for line in (stdout(&narrow) + &stderr(&narrow))
        .lines()
        .filter(|line| !line.contains(env!("CARGO_BIN_EXE_dacapo")) && !line.contains("-- accept:"))
    {
        assert!(line.chars().count() <= 80, "{line}");
    }
}

#[test]
fn a_report_repeats_its_bug_where_the_scripts_never_were() {
    let (project, elsewhere) = (Project::of("report", PURSES, WORKLOAD), Scratch::new("verdicts-elsewhere"));
    let [services, workload] =
        ["services", "workload.lua"].map(|name| project.0.path().join(name).display().to_string());
    let report = elsewhere.path().display().to_string();
    let arguments = ["sim", "--services", &services, "--workload", &workload, "--profile", "calm", "--report", &report];
    let shorter = repeats(&["--operations=24", "--lasting=2s", "--seed=3", "--seeds=100"][..], &[]);
    assert_eq!(code(&run(project.0.path(), &[&arguments, shorter].concat())), 1);
    drop(project);
    let repeat = elsewhere.path().join("repeat");
    let how = fs::read_to_string(repeat.join("how-to-repeat.txt")).expect("is written");
    has(&how, &["-small.json", "-as-found.json"]);
    for command in how.lines().filter_map(|line| line.strip_prefix("    dacapo ")) {
        has(&stdout(&run(&repeat, &command.split(' ').collect::<Vec<_>>())), &["VIOLATED no_debts"]);
    }
}

#[test]
fn a_campaign_names_what_it_has_not_tested() {
    let service = format!("{PURSES}bus:add_event_listener('Lost', function() end)");
    let never = "bus:sometimes('a purse is full', function(event) return event.data.pence > 5 end)";
    let project = Project::of("untested", &service, &(asking(&FILL.replace("fill", "fil")) + never));
    let named = [
        "purses has no route for POST /purses/ann/fil",
        "no request succeeded",
        "the handler of purses for Lost was never called",
        "the route POST /purses/{id}/pay of purses was never called",
        "`a purse is full` never happened",
    ];
    has(&project.says(&format!("{SIM} -n 3"), 3), &named);
    project.write(
        "workload.lua",
        &(asking(FILL) + &never.replace('>', ">=") + "bus:untested('Lost') bus:untested('/purses/*')"),
    );
    assert!(project.says(&format!("{SIM} -n 3 --strict"), 0).lines().count() <= 9);
}

#[test]
fn what_is_never_called_is_a_warning_and_fails_only_a_strict_campaign() {
    let service = format!("{PURSES}bus:add_event_listener('Lost', function() end)");
    let project = Project::of("unreached", &service, &asking(FILL));
    let (sim, merge) = (format!("{SIM} -n 4"), "bugs merge .dacapo/partitions");
    let named = ["the handler of purses for Lost was never called", "the route POST /purses/{id}/pay of purses"];
    let ends = |line: &str, exit, [full, empty]: [&str; 2]| {
        let text = project.says(line, exit);
        has(&text, &named);
        assert_eq!(text.contains("passed: no violation in 4 seeds; "), exit == 0, "{text}");
        let summary = project.objects(line, "summary").pop().expect("is the last line");
        assert_eq!((&summary[full][0], &summary[empty]), (&named[0].into(), &serde_json::json!([])), "{line}");
    };
    let warns = |line: &str| ends(line, 0, ["warnings", "untested"]);
    let fails = |line: &str| ends(line, 3, ["untested", "warnings"]);
    let in_partitions = |line: &str| {
        for partition in ["1/2", "2/2"] {
            let text = project.says(&format!("{line} --partition {partition}"), 0);
            assert!(!text.contains("never called"), "a partition is not judged: {text}");
        }
    };
    warns(&sim);
    fails(&format!("{sim} --strict"));
    in_partitions(&sim);
    warns(merge);
    fails(&format!("{merge} --strict"));
    in_partitions(&format!("{sim} --strict"));
    fails(merge);
}

#[test]
fn a_campaign_without_a_success_or_without_its_situation_is_inconclusive_also_if_it_is_not_strict() {
    let never = "bus:sometimes('a purse is full', function(event) return event.data.pence > 5 end)";
    for (workload, why) in [
        (asking(&FILL.replace("fill", "pay")), "but no request succeeded"),
        (asking(FILL) + never, "but `a purse is full` never happened"),
    ] {
        has(&Project::of("in-vain", PURSES, &workload).says(&format!("{SIM} -n 3"), 3), &[why]);
    }
}

#[test]
fn a_workload_publishes_plans_faults_uses_answers_and_judges_the_end() {
    let requests = format!(
        "{FILL}, {{ event = {{ type = 'Moved', key = 'purse-ann', data = {{ pence = 2 }} }} }},
         {{ service = 'purses', path = '/purses/${{1.purse}}/pay', body = {{ pence = 7 }}, at = 8, after = {{ 1, 2 }} }}"
    );
    let rest = "bus:publisher('mint') bus:faults({ { at = 5, crash = 'purses-0' } })
        bus:failing(function(event, attempt) if attempt == 1 then return 'not yet' end end)
        bus:at_the_end('counted', function(events, answers)
          return false, #events .. ' events, last ' .. answers[#answers].path
        end)";
    let project = Project::of("control", PURSES, &(asking(&requests) + rest));
    has(
        &project.says(&format!("{SIM} --no-shrink"), 1),
        &["3 events, last /purses/ann/pay", "At 5.000s a fault begins: crash of purses-0"],
    );
    let id = &project.objects("bugs list", "bug")[0]["id"];
    has(&project.says(&format!("replay {} --trace", id.as_str().expect("a text")), 1), &[": not yet", "mint-"]);
    for (wrong, by, words) in [
        ("purses-0", "purse-0", "the host purse-0"),
        ("crash", "krash", "`krash`"),
        ("bus:publisher('mint')", "", "bus:publisher"),
    ] {
        project.write("workload.lua", &(asking(&requests) + &rest.replace(wrong, by)));
        let output = project.run(SIM);
        assert!(code(&output) == 2 && stderr(&output).contains(words), "{output:?}");
    }
}

#[test]
fn a_replay_shows_each_line_of_a_log_once_and_a_campaign_none() {
    let project = Project::of("logs", PURSES, &asking(FILL));
    assert!(!format!("{:?}", project.run(&format!("{SIM} -n 3"))).contains("filling"));
    let logs = project.objects("replay 1 --scenario lua:services:workload.lua --profile calm --verify", "log");
    assert!(logs.iter().map(|log| &log["text"]).eq(["INFO filling ann line=purses.lua:13"]), "{logs:?}");
}

#[test]
fn a_rebuild_handler_that_fails_is_named_by_its_line() {
    let project = Project::of("rebuild", PURSES, &asking(&FILL.replace('5', "'many'")));
    has(&project.says(SIM, 1), &["VIOLATED handlers_do_not_fail", "purses.lua:5"]);
}

#[test]
fn a_write_is_called_lost_only_if_no_rebuild_makes_it() {
    let listener = "bus:add_event_listener('Born', function(_, key, correlation)
          redis:set('purse-' .. key, { pence = 1 })
          bus:send('Moved', 'purse-' .. key, true, correlation, { pence = 1 })
        end)";
    let workload = asking("{ event = { type = 'Born', key = 'ann' } }") + "bus:publisher('town') bus:untested('/*')";
    let project = Project::of("lost", &(PURSES.to_owned() + listener), &workload);
    project.says(&format!("{SIM} -n 3"), 0);
    project.write("services/purses.lua", &(PURSES.to_owned() + &listener.replacen("purse-", "note-", 1)));
    has(&project.says(SIM, 1), &["writes note-ann", "lost in a rebuild"]);
}

#[test]
fn a_bare_campaign_tests_the_project_of_its_folder() {
    let project = Project::of("bare", PURSES, WORKLOAD);
    let bare = SIM.replace(" --services services --workload workload.lua", "");
    assert!(project.says(&format!("{bare} --no-shrink"), 1).contains("VIOLATED"));
    assert!(project.says("sim bank --seeds 1", 0).contains("no_overdraft"));
}

#[test]
fn replay_takes_the_flags_of_the_campaign_and_both_list_the_requests() {
    let project = Project::of("flags", PURSES, WORKLOAD);
    let found = project.objects(&format!("{} --no-shrink", shrinking()), "seed").pop().expect("it ran");
    let replay = SIM.replacen("sim", &format!("replay {}", found["seed"]), 1);
    assert_eq!(project.objects(&replay, "summary")[0]["fingerprint"], found["fingerprint"]);
    for report in [project.says(&replay, 1), project.says(&shrinking(), 1)] {
        assert!(
            report.lines().any(|line| line.trim_start().starts_with("At ") && line.contains("POST /purses/")),
            "{report}"
        );
        assert!(!report.contains("told above") && !report.contains("holds for"), "{report}");
    }
}

#[test]
fn a_campaign_that_is_interrupted_has_not_passed() {
    use std::io::{BufRead as _, BufReader};
    let scratch = Scratch::new("verdicts-interrupted");
    let mut command = dacapo(scratch.path());
    let piped = std::process::Stdio::piped;
    let mut child = command
        .args(["sim", "bank", "--time", "1h", "--junit", "out.xml"])
        .stdout(piped())
        .stderr(piped())
        .spawn()
        .unwrap();
    // It listens for signals before it announces the campaign.
    BufReader::new(child.stderr.as_mut().unwrap()).read_line(&mut String::new()).unwrap();
    rustix::process::kill_process(rustix::process::Pid::from_child(&child), rustix::process::Signal::TERM).unwrap();
    let output = child.wait_with_output().unwrap();
    assert!(code(&output) == 130 && !stdout(&output).contains("passed"), "{output:?}");
    assert!(fs::read_to_string(scratch.join("out.xml")).unwrap().contains("<error message=\"interrupted: "));
}
