//! Runs the real following backup on a simulated disk of its own. It queries the store directly, between two commits.
//!
//! The follower is killed or loses power during its writes, syncs and renames, or after a step. Some replies are lost. Replies
//! are small in most runs, so that catching up takes many of them, with commits in between.

use std::{collections::BTreeMap, path::Path};

use dacapo_backends::sqlite::{
    Options,
    following::{Follower, Outcome, Step},
};
use dacapo_core::{
    digest::digest_of,
    planted::Planted,
    store::{Store, StoreError},
    trace::{FollowerState, What},
};
use dacapo_disk::Cut;
use dacapo_harness::runs::engine::chance::Chance;

use super::{
    Disk, DiskCondition, Omissions,
    restored::{self, RestoredBackup},
};

/// The name of the backup.
pub const FILE: &str = "follower.db";

/// The share of commits after which the follower takes a turn, in thousandths. Each turn costs a restore.
const TURNS_PERMILLE: u32 = 200;
const STEPS_PER_TURN: (u64, u64) = (1, 8);
const REPLIES_LOST_PERMILLE: u32 = 50;
const REPLY_BYTES: [usize; 3] = [2 << 10, 16 << 10, 1 << 20];

/// The machine of a follower.
pub struct FollowerHost {
    /// `None` after a crash. It is declared before the disk, so that it is dropped first.
    process: Option<Follower>,
    disk: Disk,
    chance: Chance,
    planted: Planted,
    /// The state and the digest of the file in the last record.
    recorded: Option<(FollowerState, u64)>,
    has_crashed: bool,
    /// Whether the backup has caught up again after a crash.
    pub(crate) has_resumed: bool,
}

impl FollowerHost {
    pub fn new(chance: &Chance, planted: Planted) -> Self {
        let disk = Disk::new(chance, Omissions::default());
        Self {
            process: None,
            disk,
            chance: chance.clone(),
            planted,
            recorded: None,
            has_crashed: false,
            has_resumed: false,
        }
    }

    /// Whether the follower takes a turn after the commit with this identity.
    pub(crate) fn is_due(&self, identity: u64) -> bool {
        self.chance.happens("follower's turn", &identity, TURNS_PERMILLE)
    }

    /// Lets the follower take a few steps. Returns an error if it fails without having crashed.
    pub fn turn(
        &mut self,
        store: &mut dyn Store,
        identity: u64,
        crashes_permille: u32,
    ) -> Result<FollowerState, String> {
        for step in 0..self.chance.between("follower's steps", &identity, STEPS_PER_TURN) {
            let identity = digest_of(identity, &step);
            let crashes = self.chance.happens("follower crashes", &identity, crashes_permille);
            // A crash point counts writes or syncs from here on, so the counts are reset.
            self.disk.take_counts();
            self.disk.set_faults(if crashes { self.draw_crash_point(identity) } else { DiskCondition::default() }, 0);
            self.disk.set_context(identity);
            let state = match self.step(store, identity) {
                // The follower has died within the step, so its result does not count.
                _ if self.disk.is_frozen() => FollowerState::Behind,
                stepped => stepped.map_err(|error| format!("the follower fails on a healthy disk: {error}"))?,
            };
            if state == FollowerState::Current && self.has_crashed {
                self.has_crashed = false;
                self.has_resumed = true;
            }
            if crashes {
                self.crash(identity);
            }
            if crashes || state != FollowerState::Behind {
                return Ok(state);
            }
        }
        Ok(FollowerState::Behind)
    }

    /// Restores a copy of the backup's file alone, and returns its record for the trace. `None` if there is nothing new to judge.
    pub(crate) fn record(&mut self, state: FollowerState) -> Result<Option<What>, String> {
        let Some(copy) = self.disk.file(FILE) else {
            let is_first_copy = self.recorded.is_none() && state == FollowerState::Behind;
            return if is_first_copy { Ok(None) } else { Err("the following backup is missing".to_owned()) };
        };
        let current = (state, digest_of(0, &copy));
        let is_unchanged = self.recorded.replace(current) == Some(current);
        if is_unchanged && state != FollowerState::Current {
            return Ok(None);
        }
        let RestoredBackup { recovered, events, completions } =
            restored::restore(&copy).map_err(|error| format!("the following backup cannot be restored: {error}"))?;
        Ok(Some(What::Followed { state, recovered: Box::new(recovered), events, completions }))
    }

    /// Returns all files of the follower's disk.
    pub fn files(&self) -> BTreeMap<String, Vec<u8>> {
        self.disk.model().files().into_iter().collect()
    }

    /// One request of the follower, with its reply. After a crash, the follower is started first.
    fn step(&mut self, store: &mut dyn Store, identity: u64) -> Result<FollowerState, StoreError> {
        let follower = match &mut self.process {
            Some(follower) => follower,
            none => {
                let bytes = REPLY_BYTES[self.chance.between("follower's replies", &identity, (0, 2)) as usize];
                let mut follower = Follower::open(Path::new(FILE), &self.disk.options(&Options::default()))?;
                // Nothing that a crash leaves behind may be reported as damage.
                if let Some(damage) = follower.check()?.into_iter().next() {
                    return Err(StoreError::Damaged(damage));
                }
                none.insert(follower.simulated(bytes, self.planted))
            }
        };
        let Some(request) = follower.request()? else { return Ok(FollowerState::Behind) };
        // An error of the bus's store is no fault of the follower, since that store has injected faults of its own.
        let Ok(reply) = store.changes(&request.to_json()) else { return Ok(FollowerState::Behind) };
        // `NoNotes` means that the store does not note its changes yet. It is then told to begin.
        let has_failed = Outcome::of(&reply)? == Outcome::NoNotes && store.note_changes().is_err();
        if has_failed || self.chance.happens("reply is lost", &identity, REPLIES_LOST_PERMILLE) {
            return Ok(FollowerState::Behind);
        }
        Ok(match follower.receive(&request, reply)? {
            Step::Current(_) => {
                // The follower's second copy, its *twin*, gets a forgetting only when the next step begins.
                follower.request()?;
                FollowerState::Current
            }
            Step::Behind { .. } => FollowerState::Behind,
            Step::Stopped(_) => FollowerState::Stopped,
        })
    }

    fn draw_crash_point(&self, identity: u64) -> DiskCondition {
        let nth = |most| Some(self.chance.between("follower's death", &identity, (1, most)));
        if self.chance.happens("follower dies in a write", &identity, 300) {
            DiskCondition { dies_at_write: nth(100), ..DiskCondition::default() }
        } else {
            DiskCondition { dies_at_sync: nth(16), ..DiskCondition::default() }
        }
    }

    fn crash(&mut self, identity: u64) {
        if self.chance.happens("follower loses power", &identity, 600) {
            self.disk.cut(Cut { entries_lost_permille: 500, ..Cut::default() });
        } else {
            self.disk.kill();
        }
        self.process = None;
        self.has_crashed = true;
    }
}
