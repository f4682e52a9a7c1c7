//! What processes write: lines of programs, refusals of the loaded library, records and notes of the customers.

use std::{collections::VecDeque, io};

use dacapo_core::trace::{self, InProgram, Record, What};

use super::{MARK, Run, process::Process};
use crate::{
    customers::{self, Note, Visit},
    run_request::Ending,
};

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

    /// The last lines below a heading, for an error.
    pub(super) fn shown(&self) -> String {
        if self.0.is_empty() {
            return "  It wrote nothing.".to_owned();
        }
        let lines = self.0.iter().skip(self.0.len().saturating_sub(SHOWN_MAX));
        lines.fold("  Its last output:".to_owned(), |text, (_, line)| text + "\n    " + line)
    }
}

impl Run<'_> {
    /// Takes what a process has written.
    pub(super) fn hear(&mut self, n: usize) -> io::Result<()> {
        let lines = self.hosts[n].process.as_mut().map(Process::said).unwrap_or_default();
        lines.into_iter().try_for_each(|line| self.said(n, &line))
    }

    pub(super) fn said(&mut self, n: usize, line: &str) -> io::Result<()> {
        let name = self.names[n].clone();
        let Some(marked) = line.strip_prefix(MARK) else {
            let line = without_colours(line);
            if line.trim().is_empty() {
                return Ok(());
            }
            if let Some(start) = self.starts.get_mut(n).filter(|_| is_panic(&line)) {
                start.panic.get_or_insert_with(|| line.clone());
            }
            self.hosts[n].output.push(self.now_ns, &line);
            return self.record(&name, What::Said { text: line });
        };
        match (marked.split_at_checked(1).filter(|_| n == self.customers()), marked.strip_prefix("refused ")) {
            (Some(("@", record)), _) => self.take_record(trace::decode(record)?),
            (Some(("!", note)), _) => {
                self.take_note(serde_json::from_str(note)?);
                Ok(())
            }
            (_, Some(call)) => self.record(&name, What::Program(InProgram::Refused { call: call.to_owned() })),
            _ => self.record(&name, What::Said { text: marked.to_owned() }),
        }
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
