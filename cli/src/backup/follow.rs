//! `dacapo backup --follow`: gives a follower its network and its clock.
//!
//! A bus that is away is waited for, also at the start. What only a person can repair ends the command.

use std::{path::Path, time::Duration};

use dacapo_backends::{
    clock::SystemClock,
    sqlite::{
        Options,
        following::{Follower, Request, Step},
    },
};
use dacapo_core::{Timestamp, hooks::Clock as _, store::StoreError};
use dacapo_service::{Client, ClientError};
use serde_json::json;

use crate::{
    exit::{Exit, Usage},
    interrupt::Interrupt,
    terminal::{Terminal, strong},
};

/// From the start of one step to that of the next. Shorter steps would write the same pages more often.
const STEP: Duration = Duration::from_millis(300);

/// How often the progress of catching up is printed. A shorter delay is not mentioned.
const PROGRESS_EVERY: Duration = Duration::from_secs(5);

/// The check in the background pauses for so many times as long as its last slice took, within these limits.
const SCRUB_PAUSE_FACTOR: u32 = 60;
const SCRUB_PAUSE_MIN: Duration = Duration::from_secs(3);
const SCRUB_PAUSE_MAX: Duration = Duration::from_secs(60);

/// Follows until it is interrupted, or must stop.
pub(super) fn run(terminal: &Terminal, bus: &Client, to: &Path, rate: Option<u64>) -> anyhow::Result<Exit> {
    let interrupt = Interrupt::listen()?;
    let follower = Follower::open(to, &Options::default()).map_err(|error| cli_error(to, error))?;
    let clock = SystemClock::new();
    let quiet_since = clock.now().monotonic;
    let mut driver = Driver {
        terminal,
        bus,
        to,
        rate,
        follower,
        clock,
        current_at: None,
        state: None,
        quiet_since,
        scrub_at: quiet_since + SCRUB_PAUSE_MIN,
    };
    let refusal = tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        tokio::select! {
            biased;
            () = interrupt.wait() => None,
            refusal = driver.follow() => Some(refusal),
        }
    });
    if let Some(refusal) = refusal {
        terminal.error(&anyhow::anyhow!(refusal?));
        return Ok(Exit::Refused);
    }
    driver.follower.level_twins().map_err(|error| cli_error(to, error))?;
    driver.follower.note_clean_stop();
    Ok(Exit::Passed)
}

/// What was printed last.
#[derive(Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "snake_case")]
enum State {
    Current,
    Behind,
    Waiting,
    Damaged,
}

struct Driver<'a> {
    terminal: &'a Terminal,
    bus: &'a Client,
    to: &'a Path,
    /// In bytes a second.
    rate: Option<u64>,
    follower: Follower,
    clock: SystemClock,
    /// The backup holds all that was committed before this time.
    current_at: Option<Timestamp>,
    state: Option<State>,
    /// When the backup was last current, or progress was last printed.
    quiet_since: Timestamp,
    /// When the next slice of the files is checked.
    scrub_at: Timestamp,
}

impl Driver<'_> {
    /// Returns why the bus cannot be followed.
    async fn follow(&mut self) -> anyhow::Result<String> {
        let name = std::path::absolute(self.to)?.display().to_string();
        if !self.follower.take_clean_stop().map_err(|error| cli_error(self.to, error))? {
            if self.to.exists() {
                self.terminal.line(format_args!("{} {}: checking its files", strong("backup"), self.to.display()));
            }
            self.check()?;
        }
        let mut due = self.now();
        loop {
            tokio::time::sleep(due.since(self.now())).await;
            due = self.now() + STEP;
            let mut request = match self.next_request() {
                Ok(Some(request)) => request,
                Ok(None) => {
                    self.progress("waits for a program that reads an earlier state of it");
                    continue;
                }
                Err(error) => {
                    self.repair(error)?;
                    continue;
                }
            };
            let asked = self.now();
            request.name.clone_from(&name);
            request.lag_ms = self.current_at.map(|at| asked.since(at).as_millis() as u64);
            let reply = match self.bus.backup_changes(request.to_json()).await {
                Ok(reply) => reply,
                Err(error @ ClientError::Answered { status: 401 | 403, .. }) => return Ok(error.to_string()),
                Err(error) => {
                    self.wait_for_bus(&error)?;
                    continue;
                }
            };
            let paced = asked + Duration::from_millis(self.rate.map_or(0, |rate| reply.len() as u64 * 1_000 / rate));
            match self.follower.receive(&request, reply) {
                Ok(Step::Current(position)) => {
                    (self.current_at, self.quiet_since) = (Some(asked), self.now());
                    if self.state != Some(State::Current) {
                        self.print(State::Current, &format!("current at position {position}, and following"));
                    }
                    due = due.max(paced);
                }
                Ok(Step::Behind { position, end }) => {
                    self.report_kept_file();
                    self.progress(&format!("catching up, at position {position} of {end}"));
                    due = paced;
                }
                Ok(Step::Stopped(why)) => {
                    // A damaged backup can look like one of another log.
                    if !self.check()? {
                        return Ok(why);
                    }
                }
                Err(error) => self.repair(error)?,
            }
        }
    }

    /// Also checks a slice of the files, if that is due.
    fn next_request(&mut self) -> Result<Option<Request>, StoreError> {
        let Some(request) = self.follower.request()? else { return Ok(None) };
        let began = self.now();
        if began >= self.scrub_at {
            self.follower.scrub(&request)?;
            let pause = self.now().since(began) * SCRUB_PAUSE_FACTOR;
            self.scrub_at = self.now() + pause.clamp(SCRUB_PAUSE_MIN, SCRUB_PAUSE_MAX);
        }
        Ok(Some(request))
    }

    /// Fails with the error, unless a damaged file explains it.
    fn repair(&mut self, error: StoreError) -> anyhow::Result<()> {
        if !matches!(error, StoreError::Full(_)) && self.check()? {
            return Ok(());
        }
        Err(cli_error(self.to, error))
    }

    /// Checks and repairs all files. Returns whether one was damaged.
    fn check(&mut self) -> anyhow::Result<bool> {
        let found = self.follower.check().map_err(|error| cli_error(self.to, error))?;
        if !found.is_empty() {
            self.current_at = None;
            self.print(State::Damaged, &format!("{}; check this disk", found.join("; ")));
        }
        Ok(!found.is_empty())
    }

    fn report_kept_file(&mut self) {
        let Some(aside) = self.follower.take_kept_aside() else { return };
        let message = format!(
            "goes on from its twin; the former file may have commits that the bus lacks, and is kept as {}, without \
             personal values",
            aside.display()
        );
        self.print(State::Damaged, &message);
    }

    /// Fails if waiting cannot help.
    fn wait_for_bus(&mut self, error: &ClientError) -> anyhow::Result<()> {
        match error {
            // A proxy may answer 404 while the bus is away, but it does not list the routes of a bus.
            ClientError::Answered { server, status: 404, help, .. } if help.contains("/v1/events") => {
                return Err(Usage::error(format!(
                    "the bus at {server} cannot be followed, since it is of release 0.4.0 or before; upgrade it, or \
                     back it up without --follow"
                )));
            }
            ClientError::Answered { status: 400 | 421 | 501, .. } => return Err(Usage::error(error.to_string())),
            _ if self.state == Some(State::Waiting) => {}
            _ => self.print(State::Waiting, &format!("waiting for the bus: {error}")),
        }
        Ok(())
    }

    fn progress(&mut self, message: &str) {
        if self.now().since(self.quiet_since) >= PROGRESS_EVERY {
            self.quiet_since = self.now();
            self.print(State::Behind, message);
        }
    }

    fn print(&mut self, state: State, message: &str) {
        self.state = Some(state);
        let path = self.to.display().to_string();
        self.terminal.object("following", &json!({ "path": path, "state": state, "message": message }));
        self.terminal.line(format_args!("{} {path}: {message}", strong("backup")));
    }

    fn now(&self) -> Timestamp {
        self.clock.now().monotonic
    }
}

/// The store's own sentences would speak of a bus.
fn cli_error(to: &Path, error: StoreError) -> anyhow::Error {
    let why = match error {
        StoreError::NotAStore(sentence) => return Usage::error(sentence),
        StoreError::Io(why) => why,
        StoreError::Damaged(why) | StoreError::Violation(why) => {
            format!(
                "a copy is damaged ({why}); run `dacapo verify` on the bus's store, check the disks, and follow into a new file"
            )
        }
        error => error.to_string(),
    };
    anyhow::anyhow!("the backup {} cannot be kept current: {why}", to.display())
}
