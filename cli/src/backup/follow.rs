//! `dacapo backup --follow`: drives a `Follower`, which keeps a backup current, with a real network and clock.
//!
//! If the bus is unreachable, the command waits for it, also at the start. A problem that needs an operator ends the command.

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
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
    interrupt::Interrupt,
    strong,
};
use serde_json::json;

/// The time from the start of one step to the start of the next. Shorter steps would write the same pages more often.
const STEP_INTERVAL: Duration = Duration::from_millis(300);

/// How often the progress of catching up is printed. A shorter delay is not mentioned.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// The background check (*scrub*) pauses for this many times as long as its last slice took, within the limits below.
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
    // Each file of the backup has a second copy, its *twin*. After a clean stop, either one restores everything.
    driver.follower.level_twins().map_err(|error| cli_error(to, error))?;
    driver.follower.note_clean_stop();
    Ok(Exit::Passed)
}

/// The state of the backup, as last printed.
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
    /// The write limit, in bytes per second.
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
    /// Follows the bus until that is impossible, and returns the reason.
    async fn follow(&mut self) -> anyhow::Result<String> {
        let name = std::path::absolute(self.to)?.display().to_string();
        if !self.follower.take_clean_stop().map_err(|error| cli_error(self.to, error))? {
            if self.to.exists() {
                self.terminal.line(format_args!("{} {}: checking its files", strong("backup"), self.to.display()));
            }
            self.check_files()?;
        }
        let mut next_step = self.now();
        loop {
            tokio::time::sleep(next_step.since(self.now())).await;
            next_step = self.now() + STEP_INTERVAL;
            let mut request = match self.next_request() {
                Ok(Some(request)) => request,
                Ok(None) => {
                    self.report_progress("waits for a program that reads an earlier state of it");
                    continue;
                }
                Err(error) => {
                    self.repair(error)?;
                    continue;
                }
            };
            let sent = self.now();
            request.name.clone_from(&name);
            request.lag_ms = self.current_at.map(|at| sent.since(at).as_millis() as u64);
            let reply = match self.bus.backup_changes(request.to_json()).await {
                Ok(reply) => reply,
                Err(error @ ClientError::Answered { status: 401 | 403, .. }) => return Ok(error.to_string()),
                Err(error) => {
                    self.handle_bus_error(&error)?;
                    continue;
                }
            };
            // The earliest time for the next step that keeps within the rate limit.
            let paced = sent + Duration::from_millis(self.rate.map_or(0, |rate| reply.len() as u64 * 1_000 / rate));
            match self.follower.receive(&request, reply) {
                Ok(Step::Current(position)) => {
                    (self.current_at, self.quiet_since) = (Some(sent), self.now());
                    if self.state != Some(State::Current) {
                        self.print(State::Current, &format!("current at position {position}, and following"));
                    }
                    next_step = next_step.max(paced);
                }
                Ok(Step::Behind { position, end }) => {
                    self.report_kept_file();
                    self.report_progress(&format!("catching up, at position {position} of {end}"));
                    next_step = paced;
                }
                Ok(Step::Stopped(reason)) => {
                    // A damaged backup can look like one of another log.
                    if !self.check_files()? {
                        return Ok(reason);
                    }
                }
                Err(error) => self.repair(error)?,
            }
        }
    }

    /// Builds the next request to the bus. Also checks a slice of the files, if that is due.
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

    /// Repairs damaged files, which may explain `error`. Fails with `error` if none was damaged.
    fn repair(&mut self, error: StoreError) -> anyhow::Result<()> {
        if !matches!(error, StoreError::Full(_)) && self.check_files()? {
            return Ok(());
        }
        Err(cli_error(self.to, error))
    }

    /// Checks and repairs all files. Returns whether one was damaged.
    fn check_files(&mut self) -> anyhow::Result<bool> {
        let damage = self.follower.check().map_err(|error| cli_error(self.to, error))?;
        if !damage.is_empty() {
            self.current_at = None;
            self.print(State::Damaged, &format!("{}; check this disk", damage.join("; ")));
        }
        Ok(!damage.is_empty())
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

    /// Reports that the bus is unreachable, or fails if waiting cannot help.
    fn handle_bus_error(&mut self, error: &ClientError) -> anyhow::Result<()> {
        match error {
            // A proxy may answer 404 while the bus is away, but it does not list the routes of a bus.
            ClientError::Answered { server, status: 404, help, .. } if help.contains("/v1/events") => {
                return Err(Usage::error(format!(
                    "the bus at {server} cannot be followed, since it is older than 0.8.0; upgrade it, or \
                     back it up without --follow"
                )));
            }
            // The bus rejects the request itself, its host name, or backups as such.
            ClientError::Answered { status: 400 | 421 | 501, .. } => return Err(Usage::error(error.to_string())),
            _ if self.state == Some(State::Waiting) => {}
            _ => self.print(State::Waiting, &format!("waiting for the bus: {error}")),
        }
        Ok(())
    }

    fn report_progress(&mut self, message: &str) {
        if self.now().since(self.quiet_since) >= PROGRESS_INTERVAL {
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

/// Converts a store's error, whose own text would speak of a bus instead of a backup.
fn cli_error(to: &Path, error: StoreError) -> anyhow::Error {
    let reason = match error {
        StoreError::NotAStore(sentence) => return Usage::error(sentence),
        StoreError::Io(reason) => reason,
        StoreError::Damaged(reason) | StoreError::Violation(reason) => {
            format!(
                "a copy is damaged ({reason}); run `dacapo verify` on the bus's store, check the disks, and follow into a new file"
            )
        }
        error => error.to_string(),
    };
    anyhow::anyhow!("the backup {} cannot be kept current: {reason}", to.display())
}
