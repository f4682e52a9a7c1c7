//! Finds the frames that have merely started a server or an event loop, such as `app.run()`. Otherwise they would be blamed for
//! everything that libraries do by themselves.
//!
//! * Outer frames that a program also has when it accepts a connection have started a server.
//! * If a stack is still inside the function that waited in `epoll`, the frames that are unchanged since then have started a loop.
//!   A driver that waits there for its reply returns before the next statement, so that statement keeps its callers.

use std::collections::BTreeSet;

use super::Frame;

/// At most this many stacks of each kind are stored. A program has only a few, unless a driver waits in `epoll`.
const STACKS_MAX: usize = 256;

#[derive(Default)]
pub(super) struct Starters {
    servers: BTreeSet<Vec<Frame>>,
    loops: BTreeSet<Vec<Frame>>,
}

impl Starters {
    pub(super) fn on_accept(&mut self, stack: Vec<Frame>) {
        if self.servers.len() < STACKS_MAX {
            self.servers.insert(stack);
        }
    }

    pub(super) fn on_wait(&mut self, stack: Vec<Frame>) {
        if self.loops.len() < STACKS_MAX {
            self.loops.insert(stack);
        }
    }

    pub(super) fn drop_from(&self, stack: &mut Vec<Frame>) {
        let loops = self.loops.iter().filter(|waiting| is_within(stack, waiting));
        let starters = loops.chain(&self.servers).map(|other| shared_callers(stack, other)).max();
        stack.truncate(stack.len() - starters.unwrap_or(0));
    }
}

fn shared_callers(one: &[Frame], other: &[Frame]) -> usize {
    one.iter().rev().zip(other.iter().rev()).take_while(|(one, other)| one == other).count()
}

fn is_within(stack: &[Frame], waiting: &[Frame]) -> bool {
    let Some((waiter, callers)) = waiting.split_first() else { return false };
    let frame = stack.strip_suffix(callers).and_then(<[Frame]>::last);
    frame.is_some_and(|frame| frame.path == waiter.path && frame.function == waiter.function)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stack(text: &str) -> Vec<Frame> {
        let frames = text.split_whitespace().map(|frame| frame.split_once(':').unwrap());
        frames
            .map(|(name, line)| Frame { path: "a".into(), line: line.parse().unwrap(), function: name.into() })
            .collect()
    }

    #[test]
    fn only_frames_that_have_started_a_server_or_a_loop_are_dropped() {
        let mut starters = Starters::default();
        starters.on_accept(stack("accept:1 serve:2 main:3"));
        starters.on_wait(stack("run:4 main:5"));
        starters.on_wait(stack("wait:6 query:7 pay:8 worker:9"));
        for (whole, kept) in [
            ("pay:8 serve:3 main:3", "pay:8 serve:3"),
            ("run:4 main:5", ""),
            ("callback:1 run:4 main:5", "callback:1"),
            ("callback:1 run:5 main:5", "callback:1 run:5"),
            ("send:1 query:6 pay:8 worker:9", "send:1 query:6 pay:8 worker:9"),
            ("migrate:1 main:2", "migrate:1 main:2"),
        ] {
            let mut frames = stack(whole);
            starters.drop_from(&mut frames);
            assert_eq!(frames, stack(kept), "{whole}");
        }
    }
}
