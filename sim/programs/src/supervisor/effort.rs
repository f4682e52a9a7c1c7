//! The real time that a turn takes, and when the supervisor gives up on it.
//!
//! Only a loop whose registers repeat is known to be endless. Any other work may end, and gets far longer.
//!
//! Each look interrupts the program, and each question steps it through hundreds of instructions. So both are rare, until a thread
//! of the life has waited in a loop, which goes on until the next question. When they come changes no result.
//! A life that computes much, as in the imports of a large application, is asked later with each question that has found no loop.

use std::time::Duration;

/// A wait that outlasts the kernel's tick also sets no timer of the hardware, which is slow in a virtual machine.
const USUAL: Pace = Pace { look_every: Duration::from_millis(16), first_question: 1, growth: 8 };
const AFTER_SPIN: Pace = Pace { look_every: Duration::from_millis(2), first_question: 4, growth: 2 };

/// However many questions were in vain, the next comes after so many looks without a call.
const FIRST_QUESTION_MAX: u32 = 16;

/// After so much processor time without a wait, a process is examined for a loop that changes nothing.
pub(super) const SUSPECT_AFTER: Duration = Duration::from_secs(5);

/// Work without a wait that is taken to be endless, in processor time.
pub(super) const WORK_MAX: Duration = Duration::from_secs(60);

/// A wait that is not simulated, in real time.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(30);

/// A process that has used so much processor time does not wait. Answering the supervisor takes less.
const SIGN_OF_WORK: Duration = Duration::from_millis(100);

/// A process that makes no call is asked at least so often.
const ASK_EVERY: Duration = Duration::from_millis(512);

/// How closely a life is watched.
#[derive(Clone, Copy)]
pub(super) struct Pace {
    /// How long the supervisor waits before it looks whether the process is still there.
    pub(super) look_every: Duration,
    /// After so many looks without a call, a process is asked where it is.
    first_question: u32,
    /// It is asked again when its time without a call has grown by this factor.
    growth: u32,
}

impl Pace {
    /// For a life that has been asked so many `questions`.
    pub(super) fn of(has_spun: bool, questions: u32) -> Self {
        if has_spun {
            return AFTER_SPIN;
        }
        Self { first_question: (questions / 2).clamp(USUAL.first_question, FIRST_QUESTION_MAX), ..USUAL }
    }
}

/// What the supervisor sees of a life at one look.
#[derive(Default, Clone, Copy)]
pub(super) struct Look {
    pub(super) now_ns: u64,
    /// The process that has the turn, and its processor time.
    pub(super) runner: (u32, Duration),
    pub(super) calls: u64,
}

/// What one turn of a life has taken so far, since its clock last moved.
#[derive(Default)]
pub(super) struct Effort {
    pub(super) worked: Duration,
    /// The real time since `worked` was `worked_before_wait`.
    pub(super) waited: Duration,
    worked_before_wait: Duration,
    last: Look,
    /// The real time without a call, and what it was at the last question.
    quiet: Duration,
    asked_at: Option<Duration>,
}

impl Effort {
    pub(super) fn add(&mut self, look: Look, pace: Pace) {
        if look.now_ns != self.last.now_ns {
            *self = Self::default();
        }
        let last = std::mem::replace(&mut self.last, look);
        if look.runner.0 == last.runner.0 {
            self.worked += look.runner.1.saturating_sub(last.runner.1);
        }
        self.waited += pace.look_every;
        if self.worked >= self.worked_before_wait + SIGN_OF_WORK {
            (self.waited, self.worked_before_wait) = (Duration::ZERO, self.worked);
        }
        if look.calls == last.calls {
            self.quiet += pace.look_every;
        } else {
            (self.quiet, self.asked_at) = (Duration::ZERO, None);
        }
    }

    /// Returns whether the process is now to be asked where it is, and takes note of that.
    pub(super) fn asks(&mut self, pace: Pace) -> bool {
        let due = match self.asked_at {
            None => pace.look_every * pace.first_question,
            Some(last) => (last * pace.growth).min(last + ASK_EVERY),
        };
        if self.quiet >= due {
            self.asked_at = Some(self.quiet);
        }
        self.quiet >= due
    }

    /// Whether it has been asked since its last call.
    pub(super) const fn has_asked(&self) -> bool {
        self.asked_at.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the effort after two real minutes, in which a process has had this share of a processor.
    fn with_share(permille: u32) -> Effort {
        let mut effort = Effort::default();
        for n in 0..=7_500 {
            effort.add(Look { runner: (7, USUAL.look_every * n * permille / 1_000), ..Look::default() }, USUAL);
        }
        effort
    }

    #[test]
    fn work_without_calls_is_questioned_rarely_unless_its_life_has_spun() {
        for (has_spun, expected_ms) in [(false, [16, 128, 640, 1_152]), (true, [8, 16, 32, 64])] {
            let (mut effort, pace, mut asked_ms) = (Effort::default(), Pace::of(has_spun, 0), Vec::new());
            for _ in 0..100 {
                effort.add(Look::default(), pace);
                asked_ms.extend(effort.asks(pace).then_some(effort.quiet.as_millis()));
            }
            assert_eq!(asked_ms[..4], expected_ms);
            effort.add(Look { calls: 1, ..Look::default() }, pace);
            assert!(!effort.asks(pace) && !effort.has_asked());
        }
    }

    #[test]
    fn questions_in_vain_delay_the_next_one_within_a_bound_and_only_until_a_loop_is_found() {
        let first_ms = |has_spun, questions| {
            let pace = Pace::of(has_spun, questions);
            (pace.look_every * pace.first_question).as_millis()
        };
        assert_eq!([0, 10, u32::MAX].map(|questions| first_ms(false, questions)), [16, 80, 256]);
        assert_eq!(first_ms(true, u32::MAX), 8);
    }

    #[test]
    fn work_on_an_overloaded_machine_is_neither_endless_nor_a_wait() {
        let limits = |effort: Effort| (effort.worked > WORK_MAX, effort.waited > WAIT_MAX);
        assert_eq!([0, 100, 1_000].map(with_share).map(limits), [(false, true), (false, false), (true, false)]);
    }
}
