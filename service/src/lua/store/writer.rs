//! The thread that writes changes, so that the machine does not wait for a disk.
//!
//! Changes are written in order; all that are waiting go into one transaction. A failed transaction is repeated until
//! it succeeds or the process ends. A store that is behind is no problem, since the rest is rebuilt from the log.

use std::{
    collections::VecDeque,
    io,
    sync::{
        Arc, Mutex,
        mpsc::{Receiver, RecvTimeoutError, Sender, TryRecvError, channel},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use dacapo_core::Event;

use super::{Change, StateStore, StoreError};
use crate::service::Checkpoint;

/// Changes of one transaction.
const BATCH_MAX: usize = 1_024;
/// How long it is waited before a failed transaction is tried again.
const AGAIN_AFTER: Duration = Duration::from_millis(500);
/// The longest wait until a keeper tries to catch up again; the wait doubles, since an attempt may write the whole state.
const CATCH_UP_AFTER_MAX: Duration = Duration::from_secs(4);

/// How long a flush is waited for: less than the shortest heartbeat deadline that a bus has by default.
const FLUSH_WITHIN: Duration = Duration::from_secs(1);

/// Something that keeps changes durably, in order.
pub(super) trait Keeper: Send + 'static {
    /// How long its last changes are waited for; none: until they are written.
    const END_WITHIN: Option<Duration> = None;

    /// How long a change that the log can tell again waits for others, to share their transaction.
    const GATHERS_FOR: Duration = Duration::ZERO;

    /// Writes them in one transaction, with the checkpoint that the last of them leaves, if there is a new one.
    fn keep(&mut self, changes: &[Change], checkpoint: Option<&Checkpoint>) -> Result<(), StoreError>;

    /// Throws everything away, in one transaction, but what no rebuild handler rebuilds.
    fn clear(&mut self) -> Result<(), StoreError>;

    /// Erases what is left of replaced values.
    fn scrub(&mut self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Writes what it has taken and put off. It is called whenever nothing waits.
    fn catch_up(&mut self) -> Result<(), StoreError> {
        Ok(())
    }
}

/// What the thread has to do.
enum Message {
    Change(Change, Option<Checkpoint>),
    Clear,
    /// It holds [`Writer::scrubs`] until it is done.
    Scrub(Arc<()>),
    /// Is answered when all before it is written.
    Flush(Sender<()>),
}

/// A store behind its thread. Dropping it waits until everything is written, the last attempt has failed, or the
/// keeper's time to end is over.
pub(super) struct Writer {
    sender: Option<Sender<Message>>,
    thread: Option<JoinHandle<()>>,
    /// Disconnected when the thread is done.
    done: Mutex<Receiver<()>>,
    end_within: Option<Duration>,
    /// What was found.
    checkpoint: Option<Checkpoint>,
    /// Has a further owner for each scrub that is not done.
    scrubs: Arc<()>,
}

impl Writer {
    pub(super) fn start<K: Keeper>(keeper: K, checkpoint: Option<Checkpoint>) -> io::Result<Self> {
        let (sender, inbox) = channel();
        let mut work = Work { keeper, inbox, waiting: VecDeque::new(), ended: false, catch_up_after: AGAIN_AFTER };
        let (working, done) = channel();
        let thread = thread::Builder::new().name("lua-state".to_owned()).spawn(move || {
            work.run();
            drop(working);
        })?;
        Ok(Self {
            sender: Some(sender),
            thread: Some(thread),
            done: Mutex::new(done),
            end_within: K::END_WITHIN,
            checkpoint,
            scrubs: Arc::default(),
        })
    }

    /// Waits until all is written that it was given. False if that takes too long, or would.
    pub(super) fn flush(&self) -> bool {
        if Arc::strong_count(&self.scrubs) > 1 {
            return false;
        }
        let (written, wait) = channel();
        self.send(Message::Flush(written));
        wait.recv_timeout(FLUSH_WITHIN).is_ok()
    }

    fn send(&self, message: Message) {
        if let Some(thread) = &self.sender {
            // The thread ends only after this end of the channel has.
            let _ = thread.send(message);
        }
    }
}

impl StateStore for Writer {
    fn save(&self, change: Change) {
        self.send(Message::Change(change, None));
    }

    fn follow(&self, change: Change, event: &Event) {
        self.send(Message::Change(change, Some(Checkpoint::of(event))));
    }

    fn checkpoint(&self) -> Option<Checkpoint> {
        self.checkpoint.clone()
    }

    fn clear(&self) {
        self.send(Message::Clear);
    }

    fn overwrite(&self, change: Change, event: Option<&Event>) -> bool {
        self.send(Message::Change(change, event.map(Checkpoint::of)));
        self.send(Message::Scrub(Arc::clone(&self.scrubs)));
        true
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.sender = None;
        let Some(thread) = self.thread.take() else { return };
        thread.thread().unpark();
        if let (Some(time), Ok(done)) = (self.end_within, self.done.get_mut())
            && done.recv_timeout(time) == Err(RecvTimeoutError::Timeout)
        {
            tracing::warn!("the state was not saved in time; the next start rebuilds the missing part from the log");
            return;
        }
        let _ = thread.join();
    }
}

/// The thread's work.
struct Work<K> {
    keeper: K,
    inbox: Receiver<Message>,
    /// What came and is not worked on yet.
    waiting: VecDeque<Message>,
    /// Nothing more will come.
    ended: bool,
    catch_up_after: Duration,
}

impl<K: Keeper> Work<K> {
    fn run(&mut self) {
        while let Some(first) = self.next() {
            self.take_what_came();
            let done = match first {
                Message::Clear => self.until_done(Keeper::clear),
                Message::Scrub(_) if self.waiting.iter().any(|later| matches!(later, Message::Scrub(_))) => true,
                Message::Scrub(_pending) => self.until_done(Keeper::scrub),
                Message::Flush(written) => {
                    // Whoever asked may have given up.
                    let _ = written.send(());
                    true
                }
                Message::Change(change, mut checkpoint) => {
                    let mut changes = vec![change];
                    while changes.len() < BATCH_MAX {
                        match self.waiting.pop_front() {
                            Some(Message::Change(change, left)) => {
                                changes.push(change);
                                checkpoint = left.or(checkpoint);
                            }
                            Some(other) => {
                                self.waiting.push_front(other);
                                break;
                            }
                            None => break,
                        }
                    }
                    self.until_done(|keeper| keeper.keep(&changes, checkpoint.as_ref()))
                }
            };
            if !done {
                return;
            }
        }
    }

    fn next(&mut self) -> Option<Message> {
        while self.waiting.is_empty() {
            let Err(error) = self.keeper.catch_up() else {
                self.catch_up_after = AGAIN_AFTER;
                let first = self.inbox.recv().ok()?;
                if matches!(first, Message::Change(_, Some(_))) && !K::GATHERS_FOR.is_zero() {
                    thread::park_timeout(K::GATHERS_FOR);
                }
                return Some(first);
            };
            if !self.wait_after(&error, self.catch_up_after) {
                return None;
            }
            self.catch_up_after = (self.catch_up_after * 2).min(CATCH_UP_AFTER_MAX);
        }
        self.waiting.pop_front()
    }

    fn take_what_came(&mut self) {
        loop {
            match self.inbox.try_recv() {
                Ok(message) => self.waiting.push_back(message),
                Err(TryRecvError::Empty) => return,
                Err(TryRecvError::Disconnected) => {
                    self.ended = true;
                    return;
                }
            }
        }
    }

    /// Tries until it succeeds, or has failed after the store was dropped.
    fn until_done(&mut self, mut attempt: impl FnMut(&mut K) -> Result<(), StoreError>) -> bool {
        while let Err(error) = attempt(&mut self.keeper) {
            if !self.wait_after(&error, AGAIN_AFTER) {
                return false;
            }
        }
        true
    }

    /// Tells of a failure; whether to try again.
    fn wait_after(&mut self, error: &StoreError, time: Duration) -> bool {
        if self.ended {
            tracing::warn!(%error, "cannot save the state; the next start rebuilds the missing part from the log");
            return false;
        }
        tracing::warn!(%error, "cannot save the state; trying again");
        thread::park_timeout(time);
        self.take_what_came();
        true
    }
}
