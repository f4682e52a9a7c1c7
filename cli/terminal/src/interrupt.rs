//! Handles Ctrl-C, with one handler for the whole process.
//!
//! The first Ctrl-C requests an orderly end: campaigns drop the seeds that are running, servers close their connections.
//! The second ends the process at once.

use std::{
    process,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};

use dacapo_backends::clock::SystemClock;
use dacapo_core::{Now, Timestamp, hooks::Clock};
use tokio::{
    signal::unix::{Signal, SignalKind, signal},
    sync::Notify,
};

use crate::exit::Exit;

/// Whether the user has asked the process to end.
#[derive(Clone, Default)]
pub struct Interrupt {
    requested: Arc<AtomicBool>,
    notify: Arc<Notify>,
}

impl Interrupt {
    /// Listens for SIGINT, SIGTERM and SIGHUP from here on, unless the process does already.
    pub fn listen() -> anyhow::Result<Self> {
        static LISTENING: Mutex<Option<Interrupt>> = Mutex::new(None);
        let mut listening = LISTENING.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(interrupt) = &*listening {
            return Ok(interrupt.clone());
        }
        let interrupt = Self::default();
        let handle = interrupt.clone();
        ctrlc::set_handler(move || {
            if handle.requested.swap(true, Ordering::SeqCst) {
                process::exit(Exit::Interrupted as i32);
            }
            // This stores a permit, so a task that begins to wait later is woken too.
            handle.notify.notify_one();
        })?;
        Ok(listening.insert(interrupt).clone())
    }

    /// Whether the user has requested the end of the process.
    pub fn is_set(&self) -> bool {
        self.requested.load(Ordering::SeqCst)
    }

    /// Waits until the user requests the end. Only one task may wait.
    pub async fn wait(&self) {
        if !self.is_set() {
            self.notify.notified().await;
        }
    }
}

/// Finds out which signal has interrupted the process.
pub struct Signals([Signal; 3]);

impl Signals {
    /// Must be called in a Tokio runtime, after [`Interrupt::listen`].
    pub fn listen() -> std::io::Result<Self> {
        Ok(Self([signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?, signal(SignalKind::hangup())?]))
    }

    /// Returns the signal that has just come, in words.
    pub async fn received(&mut self) -> &'static str {
        let [terminate, interrupt, hangup] = &mut self.0;
        tokio::select! {
            biased;
            _ = terminate.recv() => "SIGTERM",
            _ = interrupt.recv() => "SIGINT",
            _ = hangup.recv() => "SIGHUP; its terminal was closed, or somebody meant to reload it, which it cannot",
            // The signal came before these streams were created.
            () = tokio::time::sleep(std::time::Duration::from_millis(100)) => "a signal",
        }
    }
}

/// The clock of a search. After Ctrl-C it jumps past every deadline, so the search ends and reports what it has found.
pub struct SearchClock {
    system: SystemClock,
    interrupt: Interrupt,
}

impl SearchClock {
    /// Creates the clock, and calls [`Interrupt::listen`].
    pub fn begin() -> anyhow::Result<Self> {
        Ok(Self { system: SystemClock::default(), interrupt: Interrupt::listen()? })
    }
}

impl Clock for SearchClock {
    fn now(&self) -> Now {
        let now = self.system.now();
        if self.interrupt.is_set() { Now { monotonic: Timestamp(u64::MAX), ..now } } else { now }
    }
}
