//! A loop that waits for another thread without any call.
//!
//! When a process has made no call for a while, its thread is stopped after each instruction. If all its registers come back
//! to the same values, round after round, it gets nowhere by itself. It then gives way at the one state of the round that has
//! the lowest hash, so it does not matter when it was asked. A loop that counts is never taken for such a one.
//!
//! If there is no other thread, the same proof tells the supervisor that the loop is endless.

use core::sync::atomic::{AtomicBool, Ordering::Relaxed};

use crate::{
    life::{Life, life},
    process,
    processor::Frame,
    signals,
    threads::{self, turns},
    trap,
    turn_cell::TurnCell,
};

/// The instructions of the longest round.
const ROUND_MAX: usize = 256;

/// So many instructions have to repeat. A counter in memory shows in the flags within 256 rounds.
const PROOF: usize = 1_024;

#[derive(Clone, Copy)]
struct Watch {
    steps: usize,
    /// 0 until the first state has come back.
    round: usize,
    /// The thread has given way in this very round, and nothing has changed for it since.
    has_given_way: bool,
}

static WATCH: TurnCell<Watch> = TurnCell::new(Watch { steps: 0, round: 0, has_given_way: false });
static STATES: [TurnCell<u64>; ROUND_MAX] = [const { TurnCell::new(0) }; ROUND_MAX];

/// What the supervisor and a process that computes tell each other, while that has the turn.
#[repr(C)]
pub(crate) struct Suspicion {
    is_raised: AtomicBool,
    is_proven: AtomicBool,
    has_spun: AtomicBool,
}

impl Life {
    /// Returns whether some thread has given way in a loop; at any time.
    pub fn has_spun(&self) -> bool {
        self.suspicion.has_spun.load(Relaxed)
    }

    /// Returns whether a thread was found in a loop that nobody can end. That is only looked for while `is_suspected`.
    pub fn is_stuck(&self, is_suspected: bool) -> bool {
        self.suspicion.is_raised.store(is_suspected, Relaxed);
        self.suspicion.is_proven.swap(false, Relaxed) && is_suspected
    }
}

/// Begins to watch a thread, if anybody could end its loop, or the supervisor suspects that it is endless.
pub(crate) fn watch(frame: Frame) {
    if (turns::has_company() || life().suspicion.is_raised.load(Relaxed)) && !frame.is_stepping() {
        WATCH.set(Watch { steps: 0, round: 0, has_given_way: false });
        frame.set_stepping(true);
    }
}

/// Whether a `SIGTRAP` says that one more instruction is done.
pub(crate) fn is_step(frame: Frame) -> bool {
    const TRACE: i32 = 2;
    frame.info()[2] == TRACE
}

/// One more instruction is done.
pub(crate) fn step(me: usize, frame: Frame) {
    let state = frame.registers().fold(0, |hash, value| threads::mix(hash ^ value as u64));
    let Watch { steps, mut round, has_given_way } = WATCH.get();
    if round == 0 && steps > 0 && state == STATES[0].get() {
        round = steps;
    }
    let is_lost = if round == 0 { steps == ROUND_MAX } else { state != STATES[steps % round].get() };
    if is_lost || trap::is_in_library(frame.place()) {
        return frame.set_stepping(false);
    }
    if round == 0 {
        STATES[steps].set(state);
    }
    WATCH.set(Watch { steps: steps + 1, round, has_given_way });
    let is_proven = round > 0 && (has_given_way || steps >= PROOF);
    if is_proven && !has_given_way && !turns::has_company() {
        life().suspicion.is_proven.store(true, Relaxed);
        return frame.set_stepping(false);
    }
    if is_proven && STATES[..round].iter().all(|other| state <= other.get()) {
        give_way(me, frame);
    }
}

fn give_way(me: usize, frame: Frame) {
    // Another thread may be watched meanwhile.
    let (watch, states) = (WATCH.get(), STATES.each_ref().map(TurnCell::get));
    if !life().suspicion.has_spun.swap(true, Relaxed) {
        process::say(&[b"a thread waits in a loop without any call, and gives way"]);
    }
    turns::spin(me, !watch.has_given_way);
    STATES.iter().zip(states).for_each(|(to, from)| to.set(from));
    WATCH.set(Watch { has_given_way: true, ..watch });
    frame.set_stepping(signals::due(threads::get(me)) == 0);
}
