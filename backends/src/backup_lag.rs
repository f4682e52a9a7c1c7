//! Tracks how far a follower (`dacapo backup --follow`) is behind the store, which is how much a lost disk would cost.
//!
//! * The lag is the time since a follower's file last held all that the store had. So it grows on an idle bus too, and a
//!   dead follower is noticed before anything is at risk.
//! * Of several followers, the most current one counts. One that was retired needs no removal.
//! * The bus saves that time in a file beside the store, so it outlives a restart, and `doctor` and the viewer can read it.
//! * No decision depends on that file. It is not synced, and an unreadable file counts as missing.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use dacapo_core::{Position, WallTime};
use serde::{Deserialize, Serialize};

/// A longer lag causes a warning. The alert in `ops/alerts.yaml` has the same threshold.
const LAG_MAX: Duration = Duration::from_secs(60);

/// The minimum time between two writes of the file.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);

/// The latest moment at which a following backup held everything.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LatestBackup {
    /// The backup's file, on the follower's machine.
    pub name: String,
    /// The end of the backup's log at that moment.
    pub position: Position,
    /// When the backup was complete, by the bus's clock.
    pub complete_at: WallTime,
}

impl LatestBackup {
    /// Reads the record that a bus has saved beside this store.
    pub fn of_store(store: &Path) -> Option<Self> {
        serde_json::from_slice(&fs::read(follower_file(store)).ok()?).ok()
    }

    /// The time since `complete_at`. The distance is absolute, so that a clock that was set back cannot hide a dead follower.
    pub fn lag(&self, now: WallTime) -> Duration {
        let micros = now.0.abs_diff(self.complete_at.0);
        Duration::from_millis(micros / 1_000)
    }

    /// Whether the lag is long enough to need an operator's attention.
    pub fn is_behind(&self, now: WallTime) -> bool {
        self.lag(now) > LAG_MAX
    }
}

/// Holds the [`LatestBackup`] of a running bus, and saves it to the file beside the store.
#[derive(Debug)]
pub(crate) struct BackupTracker {
    path: PathBuf,
    state: Mutex<TrackerState>,
}

#[derive(Debug, Default)]
struct TrackerState {
    latest: Option<LatestBackup>,
    /// The `complete_at` that was last handed over to be saved.
    saved_at: WallTime,
    is_saving: bool,
    /// Whether the last save failed. Of consecutive failures, only the first is logged.
    has_failed: bool,
}

impl BackupTracker {
    pub(crate) fn open(store: &Path) -> Self {
        let state = TrackerState { latest: LatestBackup::of_store(store), ..TrackerState::default() };
        Self { path: follower_file(store), state: Mutex::new(state) }
    }

    pub(crate) fn latest(&self) -> Option<LatestBackup> {
        self.state().latest.clone()
    }

    /// Updates the value in memory. If this returns true, the caller must [`save`](Self::save), on a thread that may block.
    pub(crate) fn update(&self, latest: LatestBackup) -> bool {
        let mut state = self.state();
        let needs_save = !state.is_saving && latest.lag(state.saved_at) >= SAVE_INTERVAL;
        if needs_save {
            state.saved_at = latest.complete_at;
            state.is_saving = true;
        }
        state.latest = Some(latest);
        needs_save
    }

    pub(crate) fn save(&self) {
        let written = self.write();
        let mut state = self.state();
        if let Err(error) = &written
            && !state.has_failed
        {
            tracing::warn!(%error, file = %self.path.display(), "the backup's lag cannot be noted for `doctor` and the viewer");
        }
        state.has_failed = written.is_err();
        state.is_saving = false;
    }

    fn write(&self) -> io::Result<()> {
        let partial = self.path.with_extension("follower-next");
        fs::write(&partial, serde_json::to_vec(&self.latest())?)?;
        fs::rename(&partial, &self.path)
    }

    fn state(&self) -> MutexGuard<'_, TrackerState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn follower_file(store: &Path) -> PathBuf {
    let mut path = fs::canonicalize(store).unwrap_or_else(|_| store.to_owned()).into_os_string();
    path.push(".follower");
    path.into()
}
