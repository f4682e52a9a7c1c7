//! How far the following backup is behind, which is how much a lost disk would cost.
//!
//! * The lag is the time since a follower's file last held all that the store had. So it grows on an idle bus too, and a
//!   dead follower is noticed before anything is at risk.
//! * Of several followers, the most current one counts. One that was retired needs no removal.
//! * The bus keeps that time in a file beside the store. So it outlives a restart, and `doctor` and the viewer can read it.
//! * No decision depends on that file. It is not synced, and one that cannot be read counts as none.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use dacapo_core::{Position, WallTime};
use serde::{Deserialize, Serialize};

/// A longer lag is warned of. The alert in `ops/alerts.yaml` has the same number.
const LAG_MAX: Duration = Duration::from_secs(60);

/// The file is written at most so often.
const SAVE_EVERY: Duration = Duration::from_secs(1);

/// The latest moment at which a following backup held everything.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LatestBackup {
    /// The backup's file, on the follower's machine.
    pub name: String,
    /// Where its log ended.
    pub position: Position,
    /// By the bus's clock.
    pub complete_at: WallTime,
}

impl LatestBackup {
    /// What a bus has noted beside this store.
    pub fn of_store(store: &Path) -> Option<Self> {
        serde_json::from_slice(&fs::read(note_beside(store)).ok()?).ok()
    }

    /// The time since then. A clock that was set back must not hide a dead follower, so the distance counts both ways.
    pub fn lag(&self, now: WallTime) -> Duration {
        Duration::from_millis(now.0.abs_diff(self.complete_at.0) / 1_000)
    }

    /// Whether an operator should look after it.
    pub fn is_behind(&self, now: WallTime) -> bool {
        self.lag(now) > LAG_MAX
    }
}

/// The [`LatestBackup`] of a running bus, and its file.
#[derive(Debug)]
pub(crate) struct BackupNote {
    path: PathBuf,
    state: Mutex<NoteState>,
}

#[derive(Debug, Default)]
struct NoteState {
    latest: Option<LatestBackup>,
    /// The `complete_at` that was last handed over to be saved.
    saved_at: WallTime,
    is_saving: bool,
    has_failed: bool,
}

impl BackupNote {
    pub(crate) fn open(store: &Path) -> Self {
        let state = NoteState { latest: LatestBackup::of_store(store), ..NoteState::default() };
        Self { path: note_beside(store), state: Mutex::new(state) }
    }

    pub(crate) fn latest(&self) -> Option<LatestBackup> {
        self.state().latest.clone()
    }

    /// Keeps it in memory. If this returns true, the caller must [`save`](Self::save), on a thread that may wait for a disk.
    pub(crate) fn update(&self, latest: LatestBackup) -> bool {
        let mut state = self.state();
        let is_due = !state.is_saving && latest.lag(state.saved_at) >= SAVE_EVERY;
        if is_due {
            state.saved_at = latest.complete_at;
            state.is_saving = true;
        }
        state.latest = Some(latest);
        is_due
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

    fn state(&self) -> MutexGuard<'_, NoteState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn note_beside(store: &Path) -> PathBuf {
    let mut path = fs::canonicalize(store).unwrap_or_else(|_| store.to_owned()).into_os_string();
    path.push(".follower");
    path.into()
}
