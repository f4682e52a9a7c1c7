//! Detects a spin loop, which waits for another thread without any system call, and makes its thread yield.
//!
//! When a process has made no call for a while, its thread is single-stepped. If all its registers return to the same values,
//! round after round, it makes no progress by itself. It then yields at the state of the round that has the lowest hash, so
//! it does not matter when the stepping began. A loop that counts is never taken for a spin loop.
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

/// The most instructions in one round of a loop.
const ROUND_MAX: usize = 256;

/// This many instructions have to repeat. A counter in memory shows in the flags within 256 rounds.
const PROOF_STEPS: usize = 1_024;

#[derive(Clone, Copy)]
struct Watch {
    steps: usize,
    /// The number of instructions in a round; 0 until the first state has recurred.
    round: usize,
    /// The thread has already yielded in this loop, and nothing has changed for it since.
    has_yielded: bool,
}

static WATCH: TurnCell<Watch> = TurnCell::new(Watch { steps: 0, round: 0, has_yielded: false });
/// The hash of the registers after each instruction of the round.
static STATES: [TurnCell<u64>; ROUND_MAX] = [const { TurnCell::new(0) }; ROUND_MAX];

/// Flags that the supervisor and a busy process exchange about endless loops, while the process has the turn.
#[repr(C)]
pub(crate) struct Suspicion {
    is_raised: AtomicBool,
    is_proven: AtomicBool,
    has_spun: AtomicBool,
}

impl Life {
    /// Returns whether some thread has yielded in a spin loop. Safe at any time.
    pub fn has_spun(&self) -> bool {
        self.suspicion.has_spun.load(Relaxed)
    }

    /// Returns whether a thread was found in a loop that nothing can end. That is only checked while `is_suspected` is true.
    pub fn is_stuck(&self, is_suspected: bool) -> bool {
        self.suspicion.is_raised.store(is_suspected, Relaxed);
        self.suspicion.is_proven.swap(false, Relaxed) && is_suspected
    }
}

/// Starts single-stepping a thread, if another thread could end its loop, or the supervisor suspects that it is endless.
pub(crate) fn watch(frame: Frame) {
    if (turns::has_peers() || life().suspicion.is_raised.load(Relaxed)) && !frame.is_stepping() {
        WATCH.set(Watch { steps: 0, round: 0, has_yielded: false });
        frame.set_stepping(true);
    }
}

/// Whether a `SIGTRAP` comes from single-stepping.
pub(crate) fn is_step(frame: Frame) -> bool {
    const TRACE: i32 = 2;
    // The third number of a `siginfo_t` is its code.
    frame.info()[2] == TRACE
}

/// Handles one single step: compares the registers with the last round's, and yields once a spin loop is proven.
pub(crate) fn step(me: usize, frame: Frame) {
    let state = frame.registers().fold(0, |hash, value| threads::mix(hash ^ value as u64));
    let Watch { steps, mut round, has_yielded } = WATCH.get();
    if round == 0 && steps > 0 && state == STATES[0].get() {
        round = steps;
    }
    // It is no loop if the first state has not recurred in time, or a later round differs from the first.
    let is_no_loop = if round == 0 { steps == ROUND_MAX } else { state != STATES[steps % round].get() };
    if is_no_loop || trap::is_in_library(frame.place()) {
        return frame.set_stepping(false);
    }
    if round == 0 {
        STATES[steps].set(state);
    }
    WATCH.set(Watch { steps: steps + 1, round, has_yielded });
    let is_proven = round > 0 && (has_yielded || steps >= PROOF_STEPS);
    if is_proven && !has_yielded && !turns::has_peers() {
        life().suspicion.is_proven.store(true, Relaxed);
        return frame.set_stepping(false);
    }
    // It yields only at the round's lowest state.
    if is_proven && STATES[..round].iter().all(|other| state <= other.get()) {
        yield_in_loop(me, frame);
    }
}

fn yield_in_loop(me: usize, frame: Frame) {
    // Another thread may be watched meanwhile.
    let (watch, states) = (WATCH.get(), STATES.each_ref().map(TurnCell::get));
    if !life().suspicion.has_spun.swap(true, Relaxed) {
        process::say(&[b"a thread waits in a loop without any call, and gives way"]);
    }
    turns::spin(me, !watch.has_yielded);
    STATES.iter().zip(states).for_each(|(to, from)| to.set(from));
    WATCH.set(Watch { has_yielded: true, ..watch });
    frame.set_stepping(signals::deliverable(threads::get(me)) == 0);
}
