//! Measures the real time that a turn takes, and decides when the supervisor gives up on it.
//!
//! Only a loop whose registers repeat is known to be endless. Any other work may end, and is given far more time.
//!
//! Each *poll* interrupts the program, and each *inspection* single-steps it through hundreds of instructions. So both are rare
//! until one of its threads has busy-waited, since such a loop lasts until the next inspection. Their timing changes no result.
//! A program that computes a lot, as in a large application's imports, is inspected later each time that no loop was found.

use std::time::Duration;

/// A wait that outlasts the kernel's tick also avoids setting a hardware timer, which is slow in a virtual machine.
const USUAL: Pace = Pace { poll_every: Duration::from_millis(16), first_inspection: 1, growth: 8 };
const AFTER_SPIN: Pace = Pace { poll_every: Duration::from_millis(2), first_inspection: 4, growth: 2 };

/// However many inspections found nothing, the next comes after at most this many polls without a call.
const FIRST_INSPECTION_MAX: u32 = 16;

/// After this much processor time without a wait, a process is examined for a loop that changes nothing.
pub(super) const SUSPECT_AFTER: Duration = Duration::from_secs(5);

/// After this much processor time without a wait, work is assumed to be endless.
pub(super) const WORK_MAX: Duration = Duration::from_secs(60);

/// The longest real time that a process may spend in a wait that is not simulated.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(30);

/// A process that has used this much processor time is not waiting. Answering the supervisor takes less.
const SIGN_OF_WORK: Duration = Duration::from_millis(100);

/// A process that makes no call is inspected at least this often.
const INSPECT_EVERY: Duration = Duration::from_millis(512);

/// How closely an incarnation of a host is watched.
#[derive(Clone, Copy)]
pub(super) struct Pace {
    /// How long the supervisor waits before it polls whether the process is still there.
    pub(super) poll_every: Duration,
    /// After this many polls without a call, a process is inspected to see where it is.
    first_inspection: u32,
    /// It is inspected again when its time without a call has grown by this factor.
    growth: u32,
}

impl Pace {
    /// Returns the pace for an incarnation after this many `inspections`. `has_spun` says whether it has busy-waited.
    pub(super) fn of(has_spun: bool, inspections: u32) -> Self {
        if has_spun {
            return AFTER_SPIN;
        }
        Self { first_inspection: (inspections / 2).clamp(USUAL.first_inspection, FIRST_INSPECTION_MAX), ..USUAL }
    }
}

/// What the supervisor sees of an incarnation at one poll.
#[derive(Default, Clone, Copy)]
pub(super) struct Sample {
    pub(super) now_ns: u64,
    /// The process that has the turn, and its processor time.
    pub(super) runner: (u32, Duration),
    pub(super) calls: u64,
}

/// The time that one turn of an incarnation has taken so far, since its clock last moved.
#[derive(Default)]
pub(super) struct Effort {
    pub(super) worked: Duration,
    /// The real time since `worked` was `worked_before_wait`.
    pub(super) waited: Duration,
    worked_before_wait: Duration,
    last: Sample,
    /// The real time without a call, and its value at the last inspection.
    quiet: Duration,
    inspected_at: Option<Duration>,
}

impl Effort {
    pub(super) fn add(&mut self, sample: Sample, pace: Pace) {
        if sample.now_ns != self.last.now_ns {
            *self = Self::default();
        }
        let last = std::mem::replace(&mut self.last, sample);
        if sample.runner.0 == last.runner.0 {
            self.worked += sample.runner.1.saturating_sub(last.runner.1);
        }
        self.waited += pace.poll_every;
        if self.worked >= self.worked_before_wait + SIGN_OF_WORK {
            (self.waited, self.worked_before_wait) = (Duration::ZERO, self.worked);
        }
        if sample.calls == last.calls {
            self.quiet += pace.poll_every;
        } else {
            (self.quiet, self.inspected_at) = (Duration::ZERO, None);
        }
    }

    /// Returns whether the process should be inspected now, and if so records that.
    pub(super) fn should_inspect(&mut self, pace: Pace) -> bool {
        let threshold = match self.inspected_at {
            None => pace.poll_every * pace.first_inspection,
            Some(last) => (last * pace.growth).min(last + INSPECT_EVERY),
        };
        if self.quiet >= threshold {
            self.inspected_at = Some(self.quiet);
        }
        self.quiet >= threshold
    }

    /// Whether the process has been inspected since its last call.
    pub(super) const fn was_inspected(&self) -> bool {
        self.inspected_at.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the effort after two real minutes, in which a process has had this share of a processor.
    fn with_share(permille: u32) -> Effort {
        let mut effort = Effort::default();
        for n in 0..=7_500 {
            effort.add(Sample { runner: (7, USUAL.poll_every * n * permille / 1_000), ..Sample::default() }, USUAL);
        }
        effort
    }

    #[test]
    fn work_without_calls_is_questioned_rarely_unless_its_life_has_spun() {
        for (has_spun, expected_ms) in [(false, [16, 128, 640, 1_152]), (true, [8, 16, 32, 64])] {
            let (mut effort, pace, mut asked_ms) = (Effort::default(), Pace::of(has_spun, 0), Vec::new());
            for _ in 0..100 {
                effort.add(Sample::default(), pace);
                asked_ms.extend(effort.should_inspect(pace).then_some(effort.quiet.as_millis()));
            }
            assert_eq!(asked_ms[..4], expected_ms);
            effort.add(Sample { calls: 1, ..Sample::default() }, pace);
            assert!(!effort.should_inspect(pace) && !effort.was_inspected());
        }
    }

    #[test]
    fn questions_in_vain_delay_the_next_one_within_a_bound_and_only_until_a_loop_is_found() {
        let first_ms = |has_spun, questions| {
            let pace = Pace::of(has_spun, questions);
            (pace.poll_every * pace.first_inspection).as_millis()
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
