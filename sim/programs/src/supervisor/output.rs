//! What processes write: lines of programs, refusals of the loaded library, records and notes of the customers.

use std::{collections::VecDeque, io};

use dacapo_core::trace::{self, InProgram, Record, What};

use super::{MARK, Run, folds, process::Process, readiness::HEALTHY};
use crate::{
    assertions,
    customers::{self, Note, Visit},
    run_request::{Audit, Ending, Line},
};

/// How the library begins to say that a child has crashed.
const CRASH: &str = "crash of process ";

/// How it begins to say that the first process has ended with 0, and others have not.
const ORPHANS: &str = "its first process has ended";

/// Lines that are kept of what a life wrote last.
const LINES_MAX: usize = 40;

/// Lines of them that an error shows.
const SHOWN_MAX: usize = 12;

/// Of the line that says most.
const TELLING_CHARS_MAX: usize = 160;

/// What a life wrote last, each line with its time.
#[derive(Debug, Default)]
pub(super) struct LastOutput(VecDeque<(u64, String)>);

impl LastOutput {
    fn push(&mut self, now_ns: u64, line: &str) {
        if self.0.len() == LINES_MAX {
            self.0.pop_front();
        }
        self.0.push_back((now_ns, line.to_owned()));
    }

    /// The line that most likely says why the program ended. An error stands last in a traceback of Python, and before
    /// the frames in those of Node and Java.
    pub(super) fn telling(&self) -> String {
        let moment = self.0.back().map(|(at_ns, _)| *at_ns);
        let last = self.0.iter().rev().take_while(|(at_ns, _)| Some(*at_ns) == moment).map(|(_, line)| line.trim());
        let last = last.filter(|line| !line.starts_with("at ") && !line.starts_with("note: run with `RUST_BACKTRACE"));
        let with =
            |marks: &[&str]| last.clone().find(|line| marks.iter().any(|mark| line.to_lowercase().contains(mark)));
        let line =
            with(&["error:", "error [", "exception:"]).or_else(|| with(&["error", "fatal"])).or_else(|| with(&[""]));
        line.unwrap_or_default().chars().take(TELLING_CHARS_MAX).collect()
    }

    pub(super) fn tells_of_orphans(&self) -> bool {
        self.0.iter().rev().take(2).any(|(_, line)| line.starts_with(ORPHANS))
    }

    /// The last lines below a heading, for an error.
    pub(super) fn shown(&self) -> String {
        if self.0.is_empty() {
            return "  It wrote nothing.".to_owned();
        }
        let lines = self.0.iter().skip(self.0.len().saturating_sub(SHOWN_MAX));
        lines.fold("  Its last output:".to_owned(), |text, (_, line)| text + "\n    " + line)
    }
}

/// What the library says only because it was asked to. It is no part of the trace.
#[derive(Debug, PartialEq, Eq)]
enum Aside {
    /// A real path that the process has looked at.
    Input(String),
    /// A system call that it has made.
    Call(String),
}

/// What a life has written and the trace does not have yet, as it would be without asides.
#[derive(Debug, Default)]
pub(super) struct Unheard {
    lines: Vec<String>,
    /// The begin of a line that an aside has interrupted.
    half_line: String,
}

impl Unheard {
    /// Takes a line, and returns the aside at its end, if it has one.
    fn take(&mut self, line: &str) -> Option<Aside> {
        let found = line.match_indices(MARK).find_map(|(at, mark)| match line[at + mark.len()..].split_once(' ')? {
            ("input", path) => Some((at, Aside::Input(path.to_owned()))),
            ("call", text) => Some((at, Aside::Call(text.to_owned()))),
            _ => None,
        });
        let Some((at, aside)) = found else {
            // What the library says begins a line of its own, also behind words of a program that have no end yet.
            let is_ours = |(at, mark): &(usize, &str)| {
                ["refused ", "varies ", "appeared ", CRASH, ORPHANS, HEALTHY, folds::BEGIN]
                    .iter()
                    .any(|it| line[at + mark.len()..].starts_with(it))
            };
            if let Some((at, _)) = line.match_indices(MARK).find(is_ours) {
                self.half_line.push_str(&line[..at]);
                self.lines.push(line[at..].to_owned());
            } else {
                self.lines.push(std::mem::take(&mut self.half_line) + line);
            }
            return None;
        };
        self.half_line.push_str(&line[..at]);
        Some(aside)
    }
}

impl Run<'_> {
    /// Takes the inputs and calls of a process after its turn, if it was asked for them. Its other lines wait, so that
    /// asking changes no record.
    pub(super) fn take_asides(&mut self, n: usize) -> io::Result<()> {
        if self.request.prepares() || self.request.audit == Audit::List {
            self.read(n)?;
        }
        if self.request.audit != Audit::None
            && n != self.customers()
            && let Some(hash) = self.hosts[n].new_calls()
        {
            self.tell(&Line::Calls(hash))?;
        }
        Ok(())
    }

    fn read(&mut self, n: usize) -> io::Result<()> {
        for mut line in self.hosts[n].process.as_mut().map(Process::said).unwrap_or_default() {
            // A marked line may quote such words, as the data of an event or of a call.
            if self.bus.is_some()
                && let Some(at) = line.find(folds::BEGIN).filter(|_| !line.contains(MARK))
            {
                line.insert(at, MARK);
            }
            match self.hosts[n].unheard.take(&line) {
                Some(Aside::Input(path)) => self.preparing.inputs.note(&path),
                Some(Aside::Call(text)) => self.tell(&Line::Call(self.plan_us(), self.names[n].clone(), text))?,
                None => {}
            }
        }
        Ok(())
    }

    /// Takes what a process has written.
    pub(super) fn hear(&mut self, n: usize) -> io::Result<()> {
        self.read(n)?;
        std::mem::take(&mut self.hosts[n].unheard.lines).into_iter().try_for_each(|line| self.said(n, &line))
    }

    /// Takes what a process that has ended wrote without an end of line.
    pub(super) fn hear_last_words(&mut self, n: usize) -> io::Result<()> {
        let host = &mut self.hosts[n];
        let rest = host.process.as_mut().and_then(Process::last_words).unwrap_or_default();
        let words = std::mem::take(&mut host.unheard.half_line) + &rest;
        self.said(n, &words)
    }

    fn said(&mut self, n: usize, line: &str) -> io::Result<()> {
        let name = self.names[n].clone();
        let Some(marked) = line.strip_prefix(MARK) else {
            let line = without_colours(line);
            if line.trim().is_empty() || self.take_assertion(n, &line)? || self.take_history(n, &line)? {
                return Ok(());
            }
            if let Some(start) = self.starts.get_mut(n).filter(|_| is_panic(&line)) {
                start.panic.get_or_insert_with(|| line.clone());
            }
            self.hosts[n].output.push(self.now_ns, &line);
            return self.record(&name, What::Said { text: line });
        };
        if marked.starts_with(folds::BEGIN) {
            return self.take_fold(n, marked);
        }
        if self.take_from_bus(n, marked)? {
            return Ok(());
        }
        match (marked.split_at_checked(1).filter(|_| n == self.customers()), of_library(marked)) {
            (Some(("@", record)), _) => self.take_record(trace::decode(record)?),
            (Some(("!", note)), _) => {
                self.take_note(serde_json::from_str(note)?);
                Ok(())
            }
            (_, Some(what)) => self.record(&name, What::Program(what)),
            _ => {
                self.starts.get_mut(n).into_iter().for_each(|start| start.awaits_health &= marked != HEALTHY);
                let is_judged = marked.starts_with(CRASH) && !self.hosts[n].was_asked();
                if let Some(start) = self.starts.get_mut(n).filter(|_| is_judged) {
                    start.panic.get_or_insert_with(|| marked.to_owned());
                }
                self.hosts[n].output.push(self.now_ns, marked);
                self.record(&name, What::Said { text: marked.to_owned() })
            }
        }
    }

    /// Takes a line of an SDK for assertions, and says whether that is all there is to do with it. A program that was told
    /// where to write them may have been told so in order that invariants see the lines.
    fn take_assertion(&mut self, n: usize, line: &str) -> io::Result<bool> {
        let Some(spec) = self.request.hosts.get(n).filter(|_| self.details.linux.is_some()) else { return Ok(false) };
        match assertions::read(line) {
            None => return Ok(false),
            Some(assertions::Line::Assertion(it)) => {
                self.record(&spec.name, What::Program(InProgram::Assertion(it)))?;
            }
            Some(assertions::Line::SetUp) => {
                self.starts[n].awaits_setup = false;
                self.record(&spec.name, What::Said { text: "its set-up is complete".to_owned() })?;
            }
            Some(assertions::Line::Other) => {}
            Some(assertions::Line::Unreadable(why)) => self.end(Ending::Unusable(format!(
                "an assertion of {} cannot be read: {why}\n  Its line: {}",
                spec.name,
                line.chars().take(TELLING_CHARS_MAX).collect::<String>()
            ))),
        }
        Ok(spec.variables.iter().all(|(name, _)| name != assertions::VARIABLES[0].0))
    }

    fn take_record(&mut self, Record { node, what, .. }: Record) -> io::Result<()> {
        self.follow(&what);
        match &what {
            What::OperationSent { operation, service, path, .. } => {
                self.asked.insert(*operation, (service.clone(), path.clone()));
            }
            // Another process asks in the end, with the same cookies.
            What::Program(InProgram::Headers { operation, headers }) => {
                let customer = self.index(&node).map(|host| (host - self.request.hosts.len()) as u32);
                if let Some((customer, (service, path))) = customer.zip(self.asked.remove(operation)) {
                    let visit = Visit { customer, service: &service, path: &path, now: customers::wall(self.now_ns) };
                    self.cookies.keep(visit, headers);
                }
            }
            _ => {}
        }
        self.record(&node, what)
    }

    fn take_note(&mut self, note: Note) {
        match note {
            Note::Ready(n) => self.starts[n].awaits_probe = false,
            Note::End(ending) => self.end(ending),
            Note::NotHttp(n, how) => {
                let spec = &self.request.hosts[n];
                let mut instances =
                    self.request.hosts.iter().zip(&self.starts).filter(|(it, _)| it.service == spec.service);
                // A program that dies of a request closes the connection, too.
                if instances.any(|(_, start)| start.has_spoken_http || start.has_exited) {
                    return;
                }
                let port = spec.port.map(u32::from).or_else(|| self.network.first_port(n)).unwrap_or_default();
                self.end(Ending::Unusable(format!(
                    "the workload speaks HTTP to {} at port {port}, which {how}; name a port at which it speaks HTTP \
                     without TLS (--port, `.port(…)`), ask a program that does, or use `.client(…)` in Rust\n{}",
                    spec.name,
                    self.hosts[n].output.shown()
                )));
            }
        }
    }
}

/// The record for a line of the library, if it has one of its own.
fn of_library(line: &str) -> Option<InProgram> {
    Some(match line.split_once(' ')? {
        ("refused", call) => InProgram::Refused { call: call.to_owned() },
        ("appeared", folder) => InProgram::Appeared { folder: folder.to_owned() },
        ("varies", rest) => {
            let (id, text) = rest.split_once(' ')?;
            InProgram::Variation { id: id.parse().ok()?, text: text.to_owned() }
        }
        _ => return None,
    })
}

/// The text of a line without what tells a terminal how to show it.
fn without_colours(line: &str) -> String {
    let mut text = String::with_capacity(line.len());
    let mut rest = line;
    while let Some((before, code)) = rest.split_once("\u{1b}[") {
        text.push_str(before);
        rest = code.trim_start_matches(|c: char| !('@'..='~').contains(&c));
        rest = rest.get(1..).unwrap_or_default();
    }
    text + rest
}

/// Whether a program of Rust says that it panicked.
fn is_panic(line: &str) -> bool {
    line.starts_with("thread '") && line.contains(" panicked at ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colours_of_a_terminal_are_no_text() {
        assert_eq!(without_colours("\u{1b}[2m00:01\u{1b}[0m \u{1b}[1;32m INFO\u{1b}[0m ready"), "00:01  INFO ready");
        assert_eq!(without_colours("plain"), "plain");
        assert_eq!(without_colours("cut \u{1b}[3"), "cut ");
    }

    #[test]
    fn an_aside_leaves_the_lines_as_they_would_be_without_it() {
        let mut unheard = Unheard::default();
        let lines = ["\u{1e}input /a b", "loading\u{1e}call sync() = 0", " is\u{1e}refused mount", " done", "input /d"];
        let asides: Vec<_> = lines.into_iter().filter_map(|line| unheard.take(line)).collect();
        assert_eq!(asides, [Aside::Input("/a b".to_owned()), Aside::Call("sync() = 0".to_owned())]);
        assert_eq!(unheard.lines, ["\u{1e}refused mount", "loading is done", "input /d"]);
    }

    #[test]
    fn the_error_is_found_wherever_a_language_puts_it() {
        let telling = |text: &str| {
            let mut output = LastOutput::default();
            output.push(1, "error: this one was handled long ago");
            text.lines().for_each(|line| output.push(2, line));
            output.telling()
        };
        assert_eq!(telling("Traceback:\n  File \"a.py\"\n    raise KeyError(7)\nKeyError: 7"), "KeyError: 7");
        assert_eq!(telling("a.js:3\n throw x\nTypeError: no\n    at onError: (a.js:3)\nNode.js v20"), "TypeError: no");
        assert_eq!(telling("starting\nno settings"), "no settings");
    }
}
