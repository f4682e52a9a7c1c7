//! Tracks the calls of a recorded test: which thread opens a connection, listens, writes a hook's line or uses a file.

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
    /// Handles a call of the test, which is host `n`, before the packets of its turn.
    pub(in crate::supervisor) fn handle_test_call(&mut self, n: usize, bytes: Vec<u8>) -> io::Result<()> {
        let Some(call) = StepCall::decode(&bytes) else { return Ok(()) };
        self.track_test_file(&call)?;
        let actor = actor_of(&call);
        match call.kind {
            StepKind::Listens => self.report(&Line::Activity(Activity::Listens(actor, call.result as u16)))?,
            StepKind::Connects => _ = self.tables.dumper.callers.insert(call.result as u32, actor),
            // Queue it, so that it keeps its order among the lines of output.
            StepKind::Reports => self.hosts[n].pending_items.push(InboxItem::Message(Message::Step(bytes))),
            _ => self.tables.dumper.track_file_call(&call, actor),
        }
        Ok(())
    }

    /// Reports which thread writes the next line of a hook.
    pub(in crate::supervisor) fn report_hook_writer(&mut self, bytes: &[u8]) -> io::Result<()> {
        let Some(call) = StepCall::decode(bytes) else { return Ok(()) };
        self.report(&Line::Activity(Activity::Reports(actor_of(&call))))
    }
}

const fn actor_of(call: &StepCall<'_>) -> Actor {
    Actor { process: call.process, thread: call.thread }
}
