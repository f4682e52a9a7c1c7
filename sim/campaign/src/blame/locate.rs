//! Finds the step at which the share of failing continuations jumps, with few estimates: a coarse grid, then bisection
//! of the largest rise. The result is checked with more samples.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use super::share::Share;

/// The number of intervals in the first, coarse grid.
const GRID: u64 = 8;

/// A second estimate raises a step's total number of continuations by this factor.
const RECHECK_FACTOR: u64 = 3;

/// At most this many rises are estimated twice. Where the share does not jump, chance keeps producing new ones: a second
/// estimate that comes out higher than the first is itself a rise over the step before.
const CANDIDATES_MAX: usize = 4;

/// Estimates by step: of the continuations that branch off after it, so many fail.
pub(super) type Curve = BTreeMap<u64, Share>;

/// Whether a step is estimated for the first or the second time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Precision {
    /// For the first time.
    First,
    /// Again, with more continuations and others than before.
    Again,
}

impl Precision {
    /// The numbers of the continuations to try for a step, if the first estimate uses `first` of them.
    pub(super) fn samples(self, first: u64) -> Range<u64> {
        match self {
            Self::First => 0..first,
            Self::Again => first..first * RECHECK_FACTOR,
        }
    }
}

/// Narrows the steepest rise down to two neighbouring steps, and estimates both again, since among many estimates one is
/// now and then so far off that it looks like a rise. If another rise is then steeper, that is narrowed down next.
/// Returns the steepest of the pairs that were estimated twice.
///
/// `curve` must already hold an estimate for `last`. It keeps all estimates that were made, even if `estimate` fails.
pub(super) fn locate<E>(
    curve: &mut Curve,
    last: u64,
    estimate: &mut dyn FnMut(u64, Precision) -> Result<Share, E>,
) -> Result<(u64, u64), E> {
    assert!(curve.contains_key(&last), "the end is known");
    for index in 0..GRID {
        let step = last * index / GRID;
        if let std::collections::btree_map::Entry::Vacant(e) = curve.entry(step) {
            e.insert(estimate(step, Precision::First)?);
        }
    }
    let (mut candidates, mut rechecked) = (Vec::new(), BTreeSet::new());
    while candidates.len() < CANDIDATES_MAX {
        let (mut low, mut high) = steepest(curve);
        if candidates.contains(&(low, high)) {
            break;
        }
        while high - low > 1 {
            let middle = low + (high - low) / 2;
            curve.insert(middle, estimate(middle, Precision::First)?);
            (low, high) = steepest_of(curve, [(low, middle), (middle, high)]);
        }
        for step in [low, high] {
            if rechecked.insert(step) {
                let again = estimate(step, Precision::Again)?;
                curve.entry(step).and_modify(|share| *share = share.and(again));
            }
        }
        candidates.push((low, high));
    }
    Ok(steepest_of(curve, candidates))
}

/// The neighbouring estimates between which the share rises most.
pub(super) fn steepest(curve: &Curve) -> (u64, u64) {
    steepest_of(curve, curve.keys().copied().zip(curve.keys().copied().skip(1)))
}

/// Of these pairs of estimated steps, the one between which the share rises most; of equal ones the later.
fn steepest_of(curve: &Curve, gaps: impl IntoIterator<Item = (u64, u64)>) -> (u64, u64) {
    let rise = |low, high| curve[&high].permille() as i64 - curve[&low].permille() as i64;
    gaps.into_iter().max_by_key(|&(low, high)| (rise(low, high), low, high)).unwrap_or((0, 0))
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use dacapo_core::digest::digest_of;
    use proptest::prelude::*;

    use super::*;
    use crate::blame::SAMPLES;

    /// Samples a share in thousandths, by hashes.
    fn sampled(permille: u64, salt: u64, step: u64, look: Precision) -> Share {
        let samples = look.samples(SAMPLES);
        let of = samples.end - samples.start;
        let failing = samples.filter(|n| digest_of(salt, &(step, *n)) % 1_000 < permille).count() as u64;
        Share { failing, of }
    }

    fn located(last: u64, share: impl Fn(u64, Precision) -> Share) -> (u64, u64, usize) {
        let mut curve = Curve::from([(last, Share::CERTAIN)]);
        let mut estimates = 0;
        let Ok((low, high)) = locate::<Infallible>(&mut curve, last, &mut |step, look| {
            estimates += 1;
            Ok(share(step, look))
        });
        (low, high, estimates)
    }

    proptest! {
        #[test]
        fn a_point_of_no_return_is_found_through_the_noise(
            last in 2_u64..5_000,
            at in 0_u64..5_000,
            before in 0_u64..250,
            after in 950_u64..=1_000,
            salt in any::<u64>(),
        ) {
            // After the records before `at` everything is open; after record `at` it is all but lost.
            let at = at % last + 1;
            let share = |step, look| sampled(if step < at { before } else { after }, salt, step, look);
            let (low, high, estimates) = located(last, share);
            prop_assert_eq!((low, high), (at - 1, at));
            prop_assert!(estimates < 64, "{estimates} estimates");
        }

        #[test]
        fn where_the_share_rises_evenly_or_not_at_all_the_search_ends_soon(
            last in 2_u64..60_000,
            from in 0_u64..=1_000,
            salt in any::<u64>(),
        ) {
            let share = |step, look| sampled(from + (1_000 - from) * step / last, salt, step, look);
            let (low, high, estimates) = located(last, share);
            prop_assert_eq!(low + 1, high);
            // The grid; then four times 13 halvings and two second looks.
            prop_assert!(estimates <= 68, "{estimates} estimates");
        }
    }

    #[test]
    fn second_looks_that_come_out_higher_are_not_followed_back_step_by_step() {
        // The same continuation passes from every step, and none of those of the second look does.
        let share = |_, look: Precision| {
            let samples = look.samples(SAMPLES);
            Share { of: samples.end - samples.start, failing: samples.filter(|sample| *sample != 0).count() as u64 }
        };
        let (_, _, estimates) =
            located(1_000, |step, look| if step < 800 { share(step, look) } else { sampled(1_000, 0, step, look) });
        assert!(estimates < 48, "{estimates} estimates");
    }

    #[test]
    fn of_two_rises_the_greater_is_found() {
        let share = |step: u64, _| Share {
            failing: match step {
                0..700 => 1,
                700..900 => 5,
                _ => 23,
            },
            of: SAMPLES,
        };
        assert_eq!(located(1_000, share).1, 900);
    }

    #[test]
    fn where_nothing_is_open_until_the_end_the_end_is_to_blame() {
        let (low, high, _) = located(1_000, |_, _| Share { failing: 0, of: SAMPLES });
        assert_eq!((low, high), (999, 1_000));
    }

    #[test]
    fn what_was_estimated_is_kept_when_time_runs_out() {
        let (mut curve, mut left) = (Curve::from([(1_000, Share::CERTAIN)]), 9);
        let result = locate(&mut curve, 1_000, &mut |step, _| {
            left -= 1;
            if left == 0 { Err("time is out") } else { Ok(Share { failing: u64::from(step >= 500), of: 1 }) }
        });
        assert_eq!(result, Err("time is out"));
        assert_eq!(steepest(&curve), (375, 500));
    }
}
