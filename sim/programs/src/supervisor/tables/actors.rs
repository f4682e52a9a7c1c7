//! Follows the calls of a recorded test: which thread opens a connection, listens, writes a hook's line or uses a file.

use std::io;

use dacapo_preload::{
    message::Message,
    observed::steps::{StepCall, StepKind},
};

use crate::{
    run_request::Line,
    supervisor::{Run, inbox::InboxItem},
    tables::copying::activity::{Activity, Actor},
};

impl Run<'_> {
    /// Takes a call of the test at this place, before the packets of its turn.
    pub(in crate::supervisor) fn take_call_of_test(&mut self, n: usize, bytes: Vec<u8>) -> io::Result<()> {
        let Some(call) = StepCall::decode(&bytes) else { return Ok(()) };
        self.follow_file_of_test(&call)?;
        let actor = actor_of(&call);
        match call.kind {
            StepKind::Listens => self.report(&Line::Activity(Activity::Listens(actor, call.result as u16)))?,
            StepKind::Connects => _ = self.tables.dumper.callers.insert(call.result as u32, actor),
            // It has to keep its place among the lines.
            StepKind::Reports => self.hosts[n].unread.push(InboxItem::Message(Message::Step(bytes))),
            _ => self.tables.dumper.take_call_on_file(&call, actor),
        }
        Ok(())
    }

    /// Tells who writes the next line of a hook.
    pub(in crate::supervisor) fn report_reporter(&mut self, bytes: &[u8]) -> io::Result<()> {
        let Some(call) = StepCall::decode(bytes) else { return Ok(()) };
        self.report(&Line::Activity(Activity::Reports(actor_of(&call))))
    }
}

const fn actor_of(call: &StepCall<'_>) -> Actor {
    Actor { process: call.process, thread: call.thread }
}
