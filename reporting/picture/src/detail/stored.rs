//! Reads and writes the detail: as files in a recorded run's directory, and within a trace.

use std::{fs, io, path::Path};

use dacapo_core::{
    invocation::Invocation,
    json,
    trace::{self, Record},
};

use super::{Action, Detail, Kind};
use crate::run::Run;

/// The file of a recorded run that holds one action per line.
pub const DETAIL: &str = "detail.jsonl";
/// The file that holds the run's packets.
pub const PACKETS: &str = "packets.pcapng";
/// The file that holds the lines of the run's story.
pub const STORY: &str = "story.json";
/// The file that holds one reported state of a program per line.
pub const STATES: &str = "states.jsonl";
/// The file that describes the id that has failed.
pub const BREACH: &str = "breach.json";

impl Detail {
    /// Reads the detail of a recorded run. If its actions cannot be read, a note replaces them.
    pub fn of(run: &Run) -> Self {
        let file = run.path.join(DETAIL);
        if run.path.as_os_str().is_empty() {
            return Self::default();
        }
        let read = |text: String| text.lines().map(|line| Ok(serde_json::from_str(line)?)).collect();
        let note =
            |error| vec![Action::new(Kind::Note, format!("cannot read {DETAIL}: {error}; record the run again"))];
        // Without this file, the manifest still has the text of the story.
        let story = fs::read(run.path.join(STORY)).unwrap_or_default();
        let story = serde_json::from_slice(&story).unwrap_or_default();
        let states = fs::read_to_string(run.path.join(STATES)).unwrap_or_default();
        let invocations = states.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
        let actions =
            if file.exists() { fs::read_to_string(file).and_then(read).unwrap_or_else(note) } else { Vec::new() };
        let breach = serde_json::from_slice(&fs::read(run.path.join(BREACH)).unwrap_or_default()).ok();
        Self { actions, story, invocations, breach, ..Self::default() }
    }

    /// Writes its files into the directory of a run. A run without programs, which has no packets, has at most its story and breach.
    pub fn write(&self, directory: &Path) -> io::Result<()> {
        if !self.story.is_empty() || !self.packets.is_empty() {
            fs::write(directory.join(STORY), serde_json::to_string(&self.story)? + "\n")?;
        }
        if let Some(breach) = &self.breach {
            fs::write(directory.join(BREACH), serde_json::to_string(breach)? + "\n")?;
        }
        if self.packets.is_empty() {
            return Ok(());
        }
        fs::write(directory.join(DETAIL), self.actions.iter().map(|it| encode(it) + "\n").collect::<String>())?;
        let states: String = self.invocations.iter().filter_map(state_line).collect();
        if !states.is_empty() {
            fs::write(directory.join(STATES), states)?;
        }
        fs::write(directory.join(PACKETS), &self.packets)
    }

    /// Formats a trace with one record per line. The actions that follow a record become its member `detail`.
    pub fn trace(&self, records: &[Record]) -> String {
        let mut text = String::new();
        for record in records {
            text.push_str(&trace::encode(record));
            let actions: Vec<String> = self.after(record.step).map(encode).collect();
            if !actions.is_empty() {
                // Takes the closing brace off the record, to add a member.
                text.pop();
                text.extend([r#","detail":["#, &actions.join(","), "]}"]);
            }
            text.push('\n');
        }
        text
    }
}

/// Encodes an action as JSON. Only the story's steps keep the surrounding source lines, as a run may have thousands of actions.
fn encode(action: &Action) -> String {
    let mut action = action.clone();
    let mut to_strip = if action.is_told || action.is_deciding { None } else { action.source.as_deref_mut() };
    while let Some(source) = to_strip {
        (source.before, source.after) = (Vec::new(), Vec::new());
        to_strip = source.caller.as_deref_mut();
    }
    json::one_line(serde_json::to_string(&action).unwrap_or_else(|error| panic!("actions are plain data: {error}")))
}

fn state_line(Invocation { step, at, host, service, key, version, state, .. }: &Invocation) -> Option<String> {
    let line = serde_json::json!({
        "step": step, "at": at, "host": host, "service": service, "key": key, "version": version, "state": state.as_ref()?,
    });
    Some(format!("{line}\n"))
}
