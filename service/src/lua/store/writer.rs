//! The thread that writes changes to a state store, so that the instance does not wait for a disk.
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

/// The most changes in one transaction.
const BATCH_MAX: usize = 1_024;
/// The delay before a failed transaction is retried.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// The longest wait until a backend tries to catch up again. The wait doubles, since an attempt may write the whole state.
const CATCH_UP_AFTER_MAX: Duration = Duration::from_secs(4);

/// How long to wait for a flush: less than the shortest heartbeat deadline that a bus has by default.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Stores changes durably, in order.
pub(super) trait Backend: Send + 'static {
    /// How long to wait for its last changes at shutdown. `None` waits until they are written.
    const END_WITHIN: Option<Duration> = None;

    /// How long a change that can be rebuilt from the log waits for others, to share their transaction.
    const GATHERS_FOR: Duration = Duration::ZERO;

    /// Writes changes in one transaction, with the checkpoint after the last of them, if there is a new one.
    fn keep(&mut self, changes: &[Change], checkpoint: Option<&Checkpoint>) -> Result<(), StoreError>;

    /// Discards, in one transaction, all that can be rebuilt from the log.
    fn clear(&mut self) -> Result<(), StoreError>;

    /// Erases all traces of replaced values.
    fn scrub(&mut self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Writes the changes that it has accepted but deferred. It is called whenever no message is waiting.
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
    /// It is answered when all earlier messages are written.
    Flush(Sender<()>),
}

/// A state store that writes in a thread of its own. Dropping it waits until everything is written, the last attempt has
/// failed, or the backend's `END_WITHIN` is over.
pub(super) struct Writer {
    sender: Option<Sender<Message>>,
    thread: Option<JoinHandle<()>>,
    /// Disconnected when the thread is done.
    done: Mutex<Receiver<()>>,
    end_within: Option<Duration>,
    /// The checkpoint that the store had when it was opened.
    checkpoint: Option<Checkpoint>,
    /// Has one more owner for each scrub that is not done.
    scrubs: Arc<()>,
}

impl Writer {
    pub(super) fn start<K: Backend>(backend: K, checkpoint: Option<Checkpoint>) -> io::Result<Self> {
        let (sender, inbox) = channel();
        let mut work = Worker { backend, inbox, waiting: VecDeque::new(), ended: false, catch_up_after: RETRY_DELAY };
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

    /// Waits until all changes so far are written. Returns false if that takes too long, or would because of a scrub.
    pub(super) fn flush(&self) -> bool {
        if Arc::strong_count(&self.scrubs) > 1 {
            return false;
        }
        let (written, wait) = channel();
        self.send(Message::Flush(written));
        wait.recv_timeout(FLUSH_TIMEOUT).is_ok()
    }

    fn send(&self, message: Message) {
        if let Some(thread) = &self.sender {
            // The thread ends only after this end of the channel is dropped.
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

/// The state of the writer's thread.
struct Worker<K> {
    backend: K,
    inbox: Receiver<Message>,
    /// The messages that were received and not processed yet.
    waiting: VecDeque<Message>,
    /// Whether the channel is closed, so that no more messages will come.
    ended: bool,
    catch_up_after: Duration,
}

impl<K: Backend> Worker<K> {
    fn run(&mut self) {
        while let Some(first) = self.next() {
            self.drain_inbox();
            let done = match first {
                Message::Clear => self.retry(Backend::clear),
                // A later scrub covers this one.
                Message::Scrub(_) if self.waiting.iter().any(|later| matches!(later, Message::Scrub(_))) => true,
                Message::Scrub(_pending) => self.retry(Backend::scrub),
                Message::Flush(written) => {
                    // The caller may have timed out.
                    let _ = written.send(());
                    true
                }
                Message::Change(change, mut checkpoint) => {
                    let mut changes = vec![change];
                    while changes.len() < BATCH_MAX {
                        match self.waiting.pop_front() {
                            Some(Message::Change(change, newer)) => {
                                changes.push(change);
                                checkpoint = newer.or(checkpoint);
                            }
                            Some(other) => {
                                self.waiting.push_front(other);
                                break;
                            }
                            None => break,
                        }
                    }
                    self.retry(|keeper| keeper.keep(&changes, checkpoint.as_ref()))
                }
            };
            if !done {
                return;
            }
        }
    }

    /// Returns the next message, and lets the backend catch up while none is waiting. `None` ends the thread.
    fn next(&mut self) -> Option<Message> {
        while self.waiting.is_empty() {
            let Err(error) = self.backend.catch_up() else {
                self.catch_up_after = RETRY_DELAY;
                let first = self.inbox.recv().ok()?;
                // A change with a checkpoint can be rebuilt from the log, so it may wait for others.
                if matches!(first, Message::Change(_, Some(_))) && !K::GATHERS_FOR.is_zero() {
                    thread::park_timeout(K::GATHERS_FOR);
                }
                return Some(first);
            };
            if !self.back_off(&error, self.catch_up_after) {
                return None;
            }
            self.catch_up_after = (self.catch_up_after * 2).min(CATCH_UP_AFTER_MAX);
        }
        self.waiting.pop_front()
    }

    fn drain_inbox(&mut self) {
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

    /// Retries until the attempt succeeds, or has failed after the store was dropped. Returns whether it succeeded.
    fn retry(&mut self, mut attempt: impl FnMut(&mut K) -> Result<(), StoreError>) -> bool {
        while let Err(error) = attempt(&mut self.backend) {
            if !self.back_off(&error, RETRY_DELAY) {
                return false;
            }
        }
        true
    }

    /// Logs a failure, and waits. Returns whether to try again.
    fn back_off(&mut self, error: &StoreError, time: Duration) -> bool {
        if self.ended {
            tracing::warn!(%error, "cannot save the state; the next start rebuilds the missing part from the log");
            return false;
        }
        tracing::warn!(%error, "cannot save the state; trying again");
        thread::park_timeout(time);
        self.drain_inbox();
        true
    }
}
