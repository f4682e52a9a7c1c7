//! Most seeds of a user's default campaign on a bus are *light*: they test the user's code, and not the bus.
//!
//! * The seed alone decides whether it is light. Two of the first four seeds are not, and seven of the first twenty. Of later
//!   seeds, about nine in ten are light; for programs, three in four.
//! * A light seed trusts the bus: only promises that a service can break are judged. A violation is judged again with all.
//! * A light seed has the store in memory, caches with room, and only the faults that services can notice.
//! * It has more operations for a longer list of actions, unless the user has set their number.
//! * Most of its faults of calls last for the whole run, and all spare the same calls. An outage would end a workflow at its first call.
//! * Some light seeds leave the effects of those calls unknown. A plan with few requests has few calls, so it does that more often.
//! * The other seeds are *full*: they have all faults, stores and engines. Planned faults stay as they are in every seed.
//! * In all seeds, time mostly jumps only when few requests are left. A jump fires the timers of all workflows, and so ends them.
//! * A campaign that would be inconclusive adds a full seed for each light one, since what it lacks may need the other faults.

use dacapo_properties::Scenario;

use crate::{
    Engines, Family, Fault, Harm, Plan, Profile, Settings, Trigger,
    basics::draw::Stream,
    plans::plan::{planned::is_planned, rest::has_bus},
    runs::engine::Engine,
};

/// Among the first `TURNS` seeds, those in `FULL_TURNS` are full, as are those of the slower engines. For programs the
/// pattern repeats every `TURNS` seeds, so that they keep each style of run.
pub const TURNS: u64 = 20;
const FULL_TURNS: [u64; 3] = [16, 18, 19];

/// Later, one seed in each `LATER_TURNS` is full, since some faults need the event engine.
const LATER_TURNS: u64 = 100;
const LATER_FULL_TURN: u64 = 59;

/// These seeds are full too, since a campaign of a few seeds would otherwise never disturb the bus.
const EARLY_FULL_SEEDS: [u64; 2] = [2, 4];

/// Up to this seed, light seeds do not trust the bus, so that even the shortest campaign judges every promise.
const DOUBTING_SEEDS: u64 = 4;

/// The share of light seeds that leave effects unknown, in thousandths, is this divided by their requests, within the bounds.
const UNKNOWN_EFFECTS: usize = 8_000;
const UNKNOWN_EFFECTS_PERMILLE: (usize, usize) = (200, 700);

/// How many full seeds are added in one round, before the campaign is judged again.
const ROUND_SEEDS: usize = 4;

/// This leaves room for about four tours of the list of actions, with their rivals.
const OPERATIONS_PER_ACTION: usize = 7;
const OPERATIONS_MAX: usize = 400;

/// The share of light seeds that disturb no service. Delays would pull the requests of a race apart.
const QUIET_PERMILLE: u32 = 500;

/// The spread of latencies is divided by this, since a customer that is still busy comes too late for its race.
const SPREAD_DIVISOR: u64 = 3;

/// The share of later seeds in which time may jump at any moment. In all others, `BEFORE_JUMPS_PERCENT` of requests come first.
const EARLY_JUMPS_PERMILLE: u32 = 125;
const BEFORE_JUMPS_PERCENT: usize = 90;

/// Whether a campaign has light seeds, and what decides their number of operations.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Mix {
    #[default]
    Off,
    SizedByActions,
    SizedByUser,
}

impl Mix {
    /// Whether a scenario gets light seeds.
    pub(crate) fn applies_to(self, scenario: &dyn Scenario) -> bool {
        self != Self::Off && has_bus(scenario)
    }

    /// Draws the plan of a seed, with a function that draws it from any profile.
    pub fn draw<E>(
        self,
        scenario: &dyn Scenario,
        seed: u64,
        profile: &Profile,
        draw: impl FnOnce(&Profile) -> Result<Plan, E>,
    ) -> Result<Plan, E> {
        if !self.applies_to(scenario) {
            return draw(profile);
        }
        let mut plan = if is_light(scenario.has_programs_on_bus(), seed) {
            self.draw_light(scenario, seed, profile, draw)?
        } else {
            draw(profile)?
        };
        // A campaign of a few seeds cannot spare one.
        if seed <= DOUBTING_SEEDS || !Stream::new(seed, "early jumps").chance(EARLY_JUMPS_PERMILLE) {
            put_jumps_last(&mut plan);
        }
        Ok(plan)
    }

    fn draw_light<E>(
        self,
        scenario: &dyn Scenario,
        seed: u64,
        profile: &Profile,
        draw: impl FnOnce(&Profile) -> Result<Plan, E>,
    ) -> Result<Plan, E> {
        let mut light = Profile { disk_permille: 0, ..profile.clone() };
        let is_quiet = Stream::new(seed, "quiet").chance(QUIET_PERMILLE);
        light.families.retain(|kind, _| changes_outcomes(*kind) || (!is_quiet && disturbs_services(*kind)));
        if self == Self::SizedByActions {
            let for_actions = scenario.action_paths().len() * OPERATIONS_PER_ACTION;
            light.operations = light.operations.max(for_actions.min(OPERATIONS_MAX));
        }
        let mut plan = draw(&light)?;
        make_room(&mut plan.settings);
        if profile.families.contains_key(&Family::OutsideErrorStored) && !scenario.calls().is_empty() {
            leave_effects_unknown(&mut plan);
        }
        aim_at_calls(&mut plan);
        let trusts_bus = seed > DOUBTING_SEEDS && !scenario.has_programs_on_bus();
        plan.details.trusts_bus = trusts_bus;
        Ok(plan)
    }
}

/// Returns further seeds that make up for the light ones among `seeds`: equally many, with all faults. They come in rounds,
/// so that a campaign can end when it has tested enough. A last round of light seeds makes up for the early full ones,
/// which reach less of the user's code.
pub(super) fn making_up_for(is_of_programs: bool, seeds: &[u64]) -> Vec<Vec<u64>> {
    // A single seed is not made up for.
    let [_, .., last] = seeds else { return Vec::new() };
    let further = || (1..).map(|offset| last.wrapping_add(offset)).filter(|seed| !seeds.contains(seed));
    let count = seeds.iter().filter(|seed| has_light_turn(is_of_programs, **seed)).count();
    let full: Vec<u64> = further().filter(|seed| has_full_turn(is_of_programs, *seed)).take(count).collect();
    let mut rounds: Vec<Vec<u64>> = full.chunks(ROUND_SEEDS).map(<[u64]>::to_vec).collect();
    if seeds.iter().any(|seed| EARLY_FULL_SEEDS.contains(seed)) {
        rounds.push(further().filter(|seed| is_light(is_of_programs, *seed)).take(ROUND_SEEDS).collect());
    }
    rounds
}

/// Whether a light seed can have faults of this kind.
pub(super) fn is_of_light_seeds(kind: Family) -> bool {
    changes_outcomes(kind) || disturbs_services(kind)
}

fn is_light(is_of_programs: bool, seed: u64) -> bool {
    has_light_turn(is_of_programs, seed) && !EARLY_FULL_SEEDS.contains(&seed)
}

/// Whether a seed is light, or would be if it were not one of the `EARLY_FULL_SEEDS`.
fn has_light_turn(is_of_programs: bool, seed: u64) -> bool {
    Engines::Both.of(seed) == Engine::Event && !has_full_turn(is_of_programs, seed)
}

/// Whether a seed of the event engine has all faults.
fn has_full_turn(is_of_programs: bool, seed: u64) -> bool {
    if seed < TURNS || is_of_programs {
        FULL_TURNS.contains(&(seed % TURNS))
    } else {
        seed % LATER_TURNS == LATER_FULL_TURN
    }
}

fn changes_outcomes(kind: Family) -> bool {
    kind.is_of_outsides()
        || kind.is_of_deadlines()
        || matches!(kind, Family::RollingUpdate | Family::PersonForgotten | Family::RequestsExpire)
}

/// Whether services can notice faults of this kind. To a service, most other kinds are only a longer wait.
fn disturbs_services(kind: Family) -> bool {
    use Family as F;
    let of_handlers = [F::SlowHandler, F::FailingHandler, F::PoisonEvent, F::CompletionLost, F::CompletionLate];
    let of_instances = [F::CrashInstance, F::StateDestroyed, F::LateService];
    let of_messages = [F::SlowPair, F::Hold, F::DuplicateAttempt];
    of_handlers.contains(&kind) || of_instances.contains(&kind) || of_messages.contains(&kind)
}

/// Gives caches and windows their default sizes, drops the demand for tokens, and narrows the ranges of times.
fn make_room(settings: &mut Settings) {
    let (plain, lane_open_max) = (Settings::plain(), settings.limits.lane_open_max);
    settings.limits = dacapo_core::Limits { lane_open_max, ..plain.limits };
    (settings.credit, settings.states_max, settings.guarded) = (plain.credit, plain.states_max, plain.guarded);
    for range in [&mut settings.latency_us, &mut settings.commit_us, &mut settings.read_us] {
        range.1 = range.0 + (range.1 - range.0) / SPREAD_DIVISOR;
    }
}

fn drawn_faults(faults: &mut [Fault]) -> impl Iterator<Item = &mut Fault> {
    faults.iter_mut().filter(|fault| !is_planned(fault))
}

/// Sometimes replaces all of a plan's faults of providers by a single one, which ends every call with an unknown effect.
///
/// Drawn faults seldom get that far. They spare most calls, each is off in half of the seeds, and the first one hides the others.
fn leave_effects_unknown(plan: &mut Plan) {
    let (least, most) = UNKNOWN_EFFECTS_PERMILLE;
    let permille = (UNKNOWN_EFFECTS / plan.operations.len().max(1)).clamp(least, most);
    let mut stream = Stream::new(plan.seed, "unknown effects");
    if !stream.chance(permille as u32) {
        return;
    }
    plan.faults.retain(|fault| is_planned(fault) || !fault.family.is_of_providers());
    plan.mask.retain(|kind, _| !kind.is_of_providers());
    let family = Family::OutsideErrorStored;
    let what = Harm::OutsideErrorStored { share_permille: 1_000, applied: stream.chance(500), status: None };
    // It gets the id that the first drawn fault of its family would have.
    let (id, duration_us) = (family as u32 * 100 + 1, plan.settings.duration_us);
    plan.faults.push(Fault { id, family, trigger: Trigger::At { us: 0 }, duration_us, what });
    plan.mask.insert(family, 1);
}

/// Makes most faults of calls last for the whole run.
fn aim_at_calls(plan: &mut Plan) {
    for fault in drawn_faults(&mut plan.faults).filter(|fault| fault.family.is_of_outsides()) {
        // If faults on the way to the provider always lasted for the whole run, few calls would reach it.
        let is_in_provider = fault.family.is_of_providers() && fault.family != Family::OutsideThrottles;
        if is_in_provider || Stream::new(plan.seed, &format!("aim of {}", fault.id)).chance(500) {
            (fault.trigger, fault.duration_us) = (Trigger::At { us: 0 }, plan.settings.duration_us);
        }
    }
    let aims_at_calls = plan.faults.iter().any(|fault| fault.family.is_of_outsides() || fault.awaits_workflow());
    plan.details.aims_at_calls = aims_at_calls;
}

/// Moves the faults that make time jump to the moment at which `BEFORE_JUMPS_PERCENT` of the requests have begun.
fn put_jumps_last(plan: &mut Plan) {
    let mut times_us: Vec<u64> = plan.operations.iter().map(|operation| operation.at_us).collect();
    times_us.retain(|at_us| *at_us < plan.settings.duration_us);
    times_us.sort_unstable();
    let Some(late_us) = times_us.get(times_us.len() * BEFORE_JUMPS_PERCENT / 100) else { return };
    for fault in drawn_faults(&mut plan.faults).filter(|fault| fault.awaits_workflow()) {
        fault.trigger = Trigger::At { us: *late_us };
    }
}
