//! Matches actions with the stacks that the hook in Node (`sources/node.cjs`) announces before its program acts.
//!
//! An action gets the stack of those open announcements of its process that match it. If their stacks differ, it gets none.

use std::collections::VecDeque;

use dacapo_picture::detail::{Action, Effect, Kind, meaning::Frame};
use serde::Deserialize;

use super::{Stack, ties::Thread};

/// A message that is not sent within this time has probably been abandoned.
const MESSAGE_WAIT_US: u64 = 10_000_000;
/// At most this many announcements are open. Beyond that, the oldest is dropped.
const OPEN_MAX: usize = 1_024;

#[derive(Default)]
pub(super) struct Announcements(VecDeque<Announcement>);

#[derive(Deserialize)]
struct Announcement {
    #[serde(rename = "dacapo_stack")]
    id: u64,
    process: u32,
    subject: Subject,
    frames: Vec<AnnouncedFrame>,
    #[serde(skip)]
    host: usize,
    #[serde(skip)]
    at_us: u64,
}

#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "snake_case")]
enum Subject {
    /// One message that begins with the first of these words, and contains the others in order.
    Message(Vec<String>),
    /// All calls on this file, until `End`.
    File { path: String, writes: bool },
    /// All file calls that the main thread makes, until `End`.
    Blocking,
    /// Ends the announcement that has the same id.
    End,
}

#[derive(Deserialize, PartialEq)]
struct AnnouncedFrame {
    file: String,
    line: u32,
    function: String,
    words: Vec<String>,
}

impl Announcements {
    /// Processes a line from the hook.
    pub(super) fn on_line(&mut self, host: usize, at_us: u64, line: &str) {
        let Ok(announced) = serde_json::from_str::<Announcement>(line) else { return };
        self.0.retain(|open| (open.host, open.process, open.id) != (host, announced.process, announced.id));
        if announced.subject != Subject::End {
            self.0.push_back(Announcement { host, at_us, ..announced });
        }
        if self.0.len() > OPEN_MAX {
            self.0.pop_front();
        }
    }

    pub(super) fn stop(&mut self, host: usize) {
        self.0.retain(|open| open.host != host);
    }

    /// The stack of the synchronous call that a thread is in, if any.
    pub(super) fn blocking(&self, thread: Thread) -> Stack {
        // A main thread has the number of its process, so no other thread finds anything.
        let mut own = self.0.iter().filter(|open| (open.host, open.process) == (thread.host, thread.number));
        let call = own.rfind(|open| open.subject == Subject::Blocking);
        call.map_or_default(|open| open.frames.iter().map(AnnouncedFrame::to_frame).collect())
    }

    /// Returns the stack for an action that happens now. The action must not be masked yet.
    pub(super) fn stack_of(&mut self, thread: Thread, now_us: u64, action: &Action) -> Option<Stack> {
        self.0.retain(|open| !matches!(open.subject, Subject::Message(_)) || open.at_us + MESSAGE_WAIT_US >= now_us);
        let fitting: Vec<usize> = (0..self.0.len()).filter(|index| self.0[*index].matches(thread, action)).collect();
        let oldest = *fitting.first()?;
        let is_certain = fitting.iter().all(|index| self.0[*index].frames == self.0[oldest].frames);
        let stack = is_certain.then(|| self.0[oldest].frames.iter().map(AnnouncedFrame::to_frame).collect());
        // A statement that is only being prepared will be sent again, so its announcement stays open.
        if action.is_message() && action.effect != Effect::Session {
            if !is_certain {
                // It is unknown which of the announcements remain, so their stacks are cleared.
                for index in fitting {
                    self.0[index].frames.clear();
                }
            }
            self.0.remove(oldest);
        }
        stack
    }
}

impl Announcement {
    fn matches(&self, thread: Thread, action: &Action) -> bool {
        let is_main = thread.number == thread.process;
        match &self.subject {
            _ if (self.host, self.process) != (thread.host, thread.process) => false,
            Subject::Message(words) => {
                matches!(action.kind, Kind::Call | Kind::Message) && has_words(&action.meaning.content, words)
            }
            Subject::File { path, writes } => {
                let is_on_path = action.is_on_file() && [&action.object, &action.meaning.source].contains(&path);
                // Node makes asynchronous file calls in other threads.
                is_on_path && !is_main && *writes != (action.effect == Effect::Read)
            }
            Subject::Blocking | Subject::End => false,
        }
    }
}

impl AnnouncedFrame {
    fn to_frame(&self) -> Frame {
        let mut frame = Frame::new(&self.file, self.line, &self.function);
        frame.words.clone_from(&self.words);
        frame
    }
}

fn has_words(text: &str, words: &[String]) -> bool {
    let mut own = text.split(|letter: char| !letter.is_alphanumeric() && letter != '_').filter(|word| !word.is_empty());
    let Some(((first, rest), verb)) = words.split_first().zip(own.next()) else { return false };
    verb.eq_ignore_ascii_case(first) && rest.iter().all(|word| own.any(|other| other == word))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{super::actions, *};

    /// The lines of the sent messages, after these were announced in lines 1, 2 and so on.
    fn lines(announced: &[&str], sent: &[&str]) -> Vec<Option<u32>> {
        let mut announcements = Announcements::default();
        for (line, text) in (1..).zip(announced) {
            let frames = json!([{"file": "/app.js", "line": line, "function": "", "words": []}]);
            let subject = json!({"message": text.split(' ').collect::<Vec<_>>()});
            announcements.on_line(
                0,
                0,
                &json!({"dacapo_stack": line, "process": 2, "subject": subject, "frames": frames}).to_string(),
            );
        }
        let line_of = |text: &&str| {
            let action = actions::build(Kind::Call, String::new(), text);
            Some(announcements.stack_of(Thread { host: 0, process: 2, number: 2 }, 0, &action)?.first()?.line)
        };
        sent.iter().map(line_of).collect()
    }

    #[test]
    fn an_announcement_serves_one_message_in_any_order() {
        assert_eq!(lines(&["get a", "set a"], &["SET a 1", "GET b", "GET a", "GET a"]), [Some(2), None, Some(1), None]);
    }

    #[test]
    fn equal_messages_from_two_lines_get_no_stack() {
        assert_eq!(lines(&["COMMIT", "COMMIT"], &["COMMIT", "COMMIT"]), [None, None]);
    }
}
