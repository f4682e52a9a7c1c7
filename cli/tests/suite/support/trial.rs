//! A folder with programs, and what is printed there: by the binary, by a simulated host, and by Linux to compare.

#![cfg(target_os = "linux")]

use std::process::Command;

use crate::support::{Scratch, code, programs::scratch, run, skip, stderr, stdout, write};

/// It ends the run when the host has said its last word.
pub(crate) const WORKLOAD: &str = r#"
bus:workload(function(_, _, seconds) return { { at = seconds - 0.1, service = "p", path = "/" } } end)
bus:invariant("goes_on", function(seen) return seen.text ~= "is over" end)"#;

pub(crate) struct Trial {
    pub(crate) scratch: Scratch,
    /// What starts the simulator.
    pub(crate) wrapper: Vec<&'static str>,
    /// Further flags, such as other programs.
    pub(crate) flags: Vec<String>,
}

impl Trial {
    pub(crate) fn of(test: &str) -> Self {
        let trial = Self { scratch: scratch(&format!("tree-{test}")), wrapper: Vec::new(), flags: Vec::new() };
        trial.write("w.lua", WORKLOAD);
        trial
    }

    pub(crate) fn write(&self, file: &str, text: &str) {
        write(&self.scratch, file, text);
    }

    /// Makes `./NAME`; none if the compiler is not installed.
    pub(crate) fn compile(&self, compiler: &str, name: &str, source: &str) -> Option<()> {
        self.write("source.c", source);
        let mut command = Command::new("sh");
        command
            .args(["-c", &format!("{compiler} -O1 -w -pthread -o {name} source.c")])
            .current_dir(self.scratch.path());
        let output = command.output().expect("starts");
        if code(&output) == 127 {
            skip(&format!("{compiler} is not installed"));
            return None;
        }
        assert!(output.status.success(), "{output:?}");
        Some(())
    }

    /// All that is printed of a run in which a shell runs this command.
    pub(crate) fn simulated(&self, command: &str) -> String {
        self.write("entry", &format!("export PATH=/usr/bin:/bin; {command}\necho is over; exec sleep 1000"));
        let line = [&self.wrapper[..], &[env!("CARGO_BIN_EXE_dacapo"), "replay", "1", "--trace", "--profile", "calm"]]
            .concat();
        let flags = ["--program", "p=/bin/sh entry", "--directory", "p:.", "--workload", "w.lua"];
        let output = Command::new(line[0])
            .args(&line[1..])
            .args(flags)
            .args(&self.flags)
            .current_dir(self.scratch.path())
            .output();
        output.map(|output| stdout(&output) + &stderr(&output)).expect("starts")
    }

    /// Returns all that is printed of the run.
    #[track_caller]
    pub(crate) fn prints_as_on_linux(&self, command: &str) -> String {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("{{ {command}; echo is over; }} 2>&1")]).env_clear().env("PATH", "/usr/bin:/bin");
        let real = stdout(&shell.current_dir(self.scratch.path()).output().expect("starts"));
        let text = self.simulated(command);
        assert!(real.lines().count() > 4, "{real}");
        assert_eq!(said(&text), real.lines().map(str::trim).collect::<Vec<_>>(), "{text}");
        text
    }
}

/// The lines of the host in a trace, up to its last word.
pub(crate) fn said(trace: &str) -> Vec<&str> {
    let steps = trace.lines().filter(|line| line.trim_start().starts_with("step "));
    let texts = steps.filter_map(|line| Some(line.split_once(" p-0 ")?.1.trim())).skip(1);
    let mut lines: Vec<_> = texts.filter(|text| !text.starts_with("refused ")).collect();
    lines.truncate(lines.iter().position(|line| *line == "is over").map_or(usize::MAX, |last| last + 1));
    lines
}

/// The exit code of a command, and all that it prints on single lines.
pub(crate) fn printed(trial: &Trial, words: &[&str]) -> (i32, String) {
    let output = run(trial.scratch.path(), words);
    (code(&output), (stdout(&output) + &stderr(&output)).split_whitespace().collect::<Vec<_>>().join(" "))
}

#[track_caller]
pub(crate) fn assert_prints((code, text): &(i32, String), expected: i32, parts: &[&str]) {
    assert!(*code == expected && parts.iter().all(|part| text.contains(part)), "{code}, {parts:?}: {text}");
}
