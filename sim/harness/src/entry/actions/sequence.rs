//! Draws requests from a list of actions.
//!
//! * A run has several sequences side by side. Each has ids of its own, except those that the list spells out.
//! * Each sequence draws its own rates: it leaves some actions out, favours others, and is more or less orderly and hurried.
//! * It grows by one of the [`moves`], follows one of the [`stories`], or is one of the [`contests`]. It may then get [`rivals`].
//! * What a request needs is added before it. It is sent only if that has succeeded.
//! * A making may use up an id, as an order does a quote. The list does not say so, and a refused making loses all that follows.
//!   So each sequence takes some pools for *single-use*: it makes a new id of those for each making that needs one.
//! * A race is a request of another customer at about the same time.
//! * Some sequences let timers of their ids fire before they go on.
//! * Requests that wait for an event keep their delays, so that an outage does not turn them all into one race.
//!
//! A placeholder such as `{order}` or `{order2}` is the *name* of an id from the *pool* `order`. An action that creates ids
//! of a pool is a *maker* of it. Actions, ids and steps are referred to by their indices.

mod contests;
mod moves;
mod rivals;
mod stories;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use dacapo_core::details::{AwaitedEvent, AwaitedTimers};
use dacapo_properties::{
    Operation,
    scenario::{Draw, DrawnWorkload},
};
use serde_json::Value;

use self::stories::{StoryProgress, StoryTurns};
use super::{
    Definition, Pool,
    catalogue::{Catalogue, Draft},
    echo::Echoes,
    placeholders::{NUMBER, Values},
};
use crate::{
    entry::simulation::Shape,
    runs::engine::fill::{event_field, plain},
};

/// The upper bounds of a pause before a request, and of a gap in a race, are drawn from these lists.
const PAUSES_US: [u64; 5] = [100_000, 400_000, 1_500_000, 1_500_000, 4_000_000];
const RACE_GAPS_US: [u64; 4] = [0, 0, 5_000, 30_000];

/// The chances, in percent, that a hurried request races, that a sequence uses a whole pool, and that a maker takes a new id.
const RACE_IF_HURRIED: u64 = 60;
const WHOLE_POOL: u64 = 60;
const NEW_ID: u64 = 85;

/// The chance, in percent, that a maker which takes no new id is left out, and does not try an old one.
const LEFT_OUT_WITHOUT_NEW_ID: u64 = 50;

/// The chances, in percent, that a sequence takes a pool for single-use: if its ids only lead on to another id, and otherwise.
const SINGLE_USE_IF_LEADING_ON: u64 = 90;
const SINGLE_USE: u64 = 15;

/// A sequence has this many tries for each request, because an action may find no ids.
const TRIES: usize = 6;

/// A sequence lets at most this many timers fire.
const TIMERS_MAX: usize = 3;

/// A sequence that takes more than half of the time ends by this share of it. Time jumps at the end of a run, which would
/// otherwise cut off the last steps of every long workflow.
const LONG_ONES_END_AT_PERCENT: u64 = 75;

/// Pauses after a timer are divided by this, since a run has limited time to go from timer to timer.
const HASTE_AFTER_TIMERS: u64 = 4;

/// The ids of a request by their names, as indices into [`Sequence::ids`].
type Bindings = BTreeMap<String, usize>;

/// Draws sequences until the run has `shape.operations` requests.
pub(super) fn draw_all(
    catalogue: &Catalogue<'_>,
    draw: &mut dyn Draw,
    shape: Shape,
    first_id: u64,
) -> Result<DrawnWorkload, String> {
    let (mut drawn, mut counters) = (DrawnWorkload::default(), BTreeMap::new());
    let DrawnWorkload { operations, actions, .. } = &mut drawn;
    let mut stories = StoryTurns::draw(catalogue.stories.len(), draw);
    for _ in 0..shape.operations * TRIES {
        if operations.len() >= shape.operations {
            break;
        }
        let mut sequence = Sequence {
            catalogue,
            shape,
            first_id: first_id + operations.len() as u64,
            rates: DrawRates::draw(catalogue, draw),
            moment: Moment { customer: shape.customer(draw), ..Moment::default() },
            draw,
            counters: &mut counters,
            limits: BTreeMap::new(),
            ids: Vec::new(),
            recent_ids: Bindings::new(),
            hidden: BTreeSet::new(),
            preparing: BTreeSet::new(),
            story: None,
            echoes: Echoes::default(),
            steps: Vec::new(),
        };
        sequence.fill_pools();
        let room = shape.operations - operations.len();
        if let Some(story) = stories.next(operations.len()) {
            sequence.follow_story(&catalogue.stories[story])?;
            stories.count(sequence.steps.len());
        } else {
            sequence.grow(room)?;
        }
        sequence.cut_to(room);
        // Actions are numbered from 1 here.
        actions.extend(sequence.steps.iter().map(|step| u16::try_from(step.action + 1).unwrap_or(0)));
        operations.extend(sequence.into_operations());
    }
    Ok(drawn)
}

/// How one sequence draws. All figures are in percent.
struct DrawRates {
    weights: Vec<u64>,
    /// The chance that it takes the next action of the list.
    orderly: u64,
    /// The chance that it keeps the ids of its last requests.
    sticky: u64,
    /// The chance that it makes no pause.
    hurried: u64,
    /// The chance that it lets a timer fire first.
    patient: u64,
    /// Its pauses are divided by this.
    haste: u64,
    single_use_pools: BTreeSet<String>,
}

impl DrawRates {
    fn draw(catalogue: &Catalogue<'_>, draw: &mut dyn Draw) -> Self {
        let mut single_use_pools = BTreeSet::new();
        for pool in catalogue.made_pools() {
            if draw.chance(if catalogue.only_leads_on(pool) { SINGLE_USE_IF_LEADING_ON } else { SINGLE_USE }) {
                single_use_pools.insert(pool.to_owned());
            }
        }
        let mut weights = Vec::new();
        for (index, action) in catalogue.actions.list.iter().enumerate() {
            // A factor of 0 leaves an action out. That never happens to the first action, or to a maker.
            let least_factor = u64::from(index == 0 || action.makes.is_some());
            weights.push(action.weight_in_percent() * draw.pick(&[least_factor, 1, 1, 1, 3]));
        }
        Self {
            weights,
            orderly: *draw.pick(&[0, 50, 90]),
            sticky: *draw.pick(&[30, 70, 90]),
            hurried: *draw.pick(&[10, 40, 80]),
            patient: *draw.pick(&[0, 0, 0, 20]),
            haste: 1,
            single_use_pools,
        }
    }

    /// Draws the index of an action by the weights.
    fn any_action(&self, draw: &mut dyn Draw) -> usize {
        weighted_index(&self.weights, draw)
    }
}

/// Draws an index, each as often as its weight says. At least one weight must be above 0.
fn weighted_index(weights: &[u64], draw: &mut dyn Draw) -> usize {
    let mut left = draw.below(weights.iter().sum());
    let mut index = 0;
    while left >= weights[index] {
        left -= weights[index];
        index += 1;
    }
    index
}

struct Id {
    pool: String,
    value: Value,
    /// The step that must succeed before it is used.
    made_by: Option<usize>,
    /// The other ids of the request that has made it.
    made_with: Bindings,
}

/// Who sends a request, and when within its sequence.
#[derive(Clone, Copy, Default)]
struct Moment {
    customer: u32,
    at_us: u64,
    /// How many timers may fire before the request, and the time at which the sequence paused for the last one.
    timers: usize,
    last_timer_us: u64,
}

/// A request of a sequence.
#[derive(Clone)]
struct Step {
    action: usize,
    draft: Draft,
    operation: Operation,
    event: Option<AwaitedEvent>,
    bindings: Bindings,
    /// The steps that must succeed first.
    after: BTreeSet<usize>,
    /// Further such steps, which only set its time.
    also_after: BTreeSet<usize>,
    /// Whether it is sent together with others. Its event then adds no pause, since theirs come at other times.
    is_contested: bool,
    moment: Moment,
}

struct Sequence<'a> {
    catalogue: &'a Catalogue<'a>,
    draw: &'a mut dyn Draw,
    shape: Shape,
    first_id: u64,
    /// How many ids of each pool the whole run has.
    counters: &'a mut BTreeMap<String, u64>,
    rates: DrawRates,
    /// How many ids of a pool this sequence may have.
    limits: BTreeMap<&'a str, usize>,
    ids: Vec<Id>,
    /// The ids that were used last.
    recent_ids: Bindings,
    /// The ids that the next requests must not use, so that they get others.
    hidden: BTreeSet<usize>,
    /// Present while the requests must keep their order.
    story: Option<StoryProgress>,
    /// The actions whose needs are being added. None of them can be among those needs.
    preparing: BTreeSet<usize>,
    echoes: Echoes,
    moment: Moment,
    steps: Vec<Step>,
}

impl Sequence<'_> {
    /// Draws how many ids of each pool the sequence may have. The ids that no action makes exist from the start.
    fn fill_pools(&mut self) {
        for (name, pool) in &self.catalogue.actions.pools {
            let spare = pool.size() - self.catalogue.ids_needed(name);
            let unused = if self.draw.chance(WHOLE_POOL) { 0 } else { self.draw.below(spare as u64 + 1) as usize };
            self.limits.insert(name, pool.size() - unused);
            if self.catalogue.makers(name).is_empty() {
                for _ in unused..pool.size() {
                    let value = self.new_value(name);
                    self.ids.push(Id { pool: name.clone(), value, made_by: None, made_with: Bindings::new() });
                }
            }
        }
    }

    fn new_value(&mut self, pool: &str) -> Value {
        if let Some(Pool::Shared(values)) = self.catalogue.actions.pools.get(pool) {
            let mut unused = values.clone();
            // A value that is listed twice is used up twice, and so stays favoured.
            for id in self.ids.iter().filter(|id| id.pool == pool) {
                if let Some(index) = unused.iter().position(|value| *value == id.value) {
                    unused.remove(index);
                }
            }
            return self.draw.pick(if unused.is_empty() { values } else { &unused }).clone();
        }
        let counter = self.counters.entry(pool.to_owned()).or_default();
        *counter += 1;
        format!("{pool}{counter}").into()
    }

    /// Adds a request of the action at `index`, if it finds its ids. `is_needed` says that another request waits for it.
    fn perform(&mut self, index: usize, is_needed: bool) -> Result<(), String> {
        if self.preparing.insert(index) {
            self.add_with_needs(index, is_needed)?;
            self.preparing.remove(&index);
        }
        Ok(())
    }

    /// Adds a request of an action after those that it needs. It gives up, without an error, if a need cannot be met.
    fn add_with_needs(&mut self, index: usize, is_needed: bool) -> Result<(), String> {
        let action = &self.catalogue.actions.list[index];
        let (mut bindings, mut after) = (Bindings::new(), BTreeSet::new());
        if let Some(predecessor) = self.catalogue.predecessor(action) {
            let Some(earlier) = self.choose_step(predecessor)? else { return Ok(()) };
            bindings.clone_from(&self.steps[earlier].bindings);
            after.insert(earlier);
        }
        let mut new_id_pool = None;
        if let Some(pool) = &action.makes {
            bindings.remove(pool);
            let can_try_old_id = action.id_field.is_none() && !self.candidates(pool, &bindings).is_empty();
            let needs_new_id = is_needed || !can_try_old_id;
            if !self.is_full(pool) && (needs_new_id || self.draw.chance(NEW_ID)) {
                new_id_pool = Some(pool);
            } else if !can_try_old_id || self.draw.chance(LEFT_OUT_WITHOUT_NEW_ID) {
                return Ok(());
            }
        }
        let draft = self.draft(index)?;
        if !self.bind_all(&draft.names, new_id_pool, &mut bindings)? {
            return Ok(());
        }
        after.extend(bindings.values().filter_map(|id| self.ids[*id].made_by));
        if let Some(pool) = new_id_pool {
            let id = self.make_id(pool, action, &bindings);
            bindings.insert(pool.clone(), id);
        }
        let moment = self.next_moment(index, &after);
        let waiting = self.story.as_mut().and_then(|story| story.add(self.steps.len(), action));
        self.add_step(index, draft, bindings, after, moment).also_after.extend(waiting);
        Ok(())
    }

    /// Binds all names of a request, but that of the id which it makes. Returns whether ids were found.
    fn bind_all(&mut self, names: &[String], made: Option<&String>, bindings: &mut Bindings) -> Result<bool, String> {
        let hidden_before = self.hidden.clone();
        if let Some(pool) = made {
            let owners = self.ids.iter().filter(|id| id.pool == *pool).flat_map(|id| id.made_with.values());
            let used_up: Vec<usize> = owners.copied().filter(|owner| self.is_single_use(*owner)).collect();
            self.hidden.extend(used_up);
        }
        let mut are_found = true;
        for name in names.iter().filter(|name| Some(*name) != made) {
            are_found = are_found && self.bind(name, bindings)?;
        }
        self.hidden = hidden_before;
        Ok(are_found)
    }

    /// Whether a making uses an id up, and another can take its place.
    fn is_single_use(&self, id: usize) -> bool {
        let pool = &self.ids[id].pool;
        self.rates.single_use_pools.contains(pool) && !self.is_full(pool)
    }

    /// Drops the requests for which the run has no room.
    fn cut_to(&mut self, room: usize) {
        self.steps.truncate(room);
        for step in &mut self.steps {
            step.also_after.retain(|other| *other < room);
        }
    }

    fn draft(&mut self, index: usize) -> Result<Draft, String> {
        self.echoes.draft(self.catalogue, index, self.draw)
    }

    fn count_ids(&self, pool: &str) -> usize {
        self.ids.iter().filter(|id| id.pool == pool).count()
    }

    fn is_full(&self, pool: &str) -> bool {
        self.limits.get(pool).is_some_and(|limit| self.count_ids(pool) >= *limit)
    }

    /// Chooses an earlier request of an action. It adds one if there is none.
    fn choose_step(&mut self, action: usize) -> Result<Option<usize>, String> {
        if self.usable_steps(action).is_empty() {
            self.perform(action, true)?;
        }
        let mut earlier = self.usable_steps(action);
        // A repeat is often refused, and nothing after it would be sent.
        let mut seen = BTreeSet::new();
        earlier.retain(|step| seen.insert(&self.steps[*step].bindings));
        Ok(self.choose(&earlier, earlier.last().copied()))
    }

    /// The requests of an action that are about no hidden id, and in a story about none that a newer one has replaced.
    fn usable_steps(&self, action: usize) -> Vec<usize> {
        let is_newer_made = |id: usize, recent: usize| recent > id && self.ids[recent].made_by.is_some();
        let is_replaced = |name: &String, id: usize| {
            self.story.is_some() && self.recent_ids.get(name).is_some_and(|recent| is_newer_made(id, *recent))
        };
        let is_usable = |step: &Step| {
            step.action == action
                && step.bindings.iter().all(|(name, id)| !self.hidden.contains(id) && !is_replaced(name, *id))
        };
        (0..self.steps.len()).filter(|index| is_usable(&self.steps[*index])).collect()
    }

    /// Binds `name` to an id, together with the ids that it was made with. Returns whether an id was found.
    fn bind(&mut self, name: &str, bindings: &mut Bindings) -> Result<bool, String> {
        if bindings.contains_key(name) {
            return Ok(true);
        }
        let pool = self.catalogue.pool_of(name);
        let mut makers = self.catalogue.makers(pool).to_vec();
        makers.retain(|maker| !self.preparing.contains(maker));
        // If there is no id yet, a maker is asked for one.
        if self.candidates(name, bindings).is_empty() && !makers.is_empty() && !self.is_full(pool) {
            let maker = *self.draw.pick(&makers);
            self.perform(maker, true)?;
        }
        let candidates = self.candidates(name, bindings);
        let Some(id) = self.choose(&candidates, self.recent_ids.get(name).copied()) else { return Ok(false) };
        // `{order}` brings the ids that it was made with, but `{order2}` does not.
        if name == pool {
            bindings.extend(self.ids[id].made_with.clone());
        }
        bindings.insert(name.to_owned(), id);
        Ok(true)
    }

    /// The ids to which `name` can be bound: those that the request does not have yet, and that were not made with other ids.
    fn candidates(&self, name: &str, bindings: &Bindings) -> Vec<usize> {
        let pool = self.catalogue.pool_of(name);
        let mut candidates = Vec::new();
        for (index, id) in self.ids.iter().enumerate().filter(|(_, id)| id.pool == pool) {
            let is_taken =
                bindings.values().any(|bound| self.ids[*bound].pool == pool && self.ids[*bound].value == id.value);
            let agrees = id.made_with.iter().all(|(other, its)| bindings.get(other).is_none_or(|bound| bound == its));
            // A further id such as `{order2}` need not agree.
            let is_further_id = name != pool;
            if !is_taken && !self.hidden.contains(&index) && (agrees || is_further_id) {
                candidates.push(index);
            }
        }
        candidates
    }

    /// Chooses one of `among`. `recent` is favoured, as much as the sequence is sticky.
    fn choose(&mut self, among: &[usize], recent: Option<usize>) -> Option<usize> {
        match recent {
            _ if among.is_empty() => None,
            Some(recent) if among.contains(&recent) && self.draw.chance(self.rates.sticky) => Some(recent),
            _ => Some(*self.draw.pick(among)),
        }
    }

    /// Adds the id that the next step makes.
    fn make_id(&mut self, pool: &str, action: &Definition, bindings: &Bindings) -> usize {
        let step = self.steps.len();
        let (value, made_by) = match (&action.id_field, self.catalogue.actions.pools.get(pool)) {
            // The service chooses the id, so a reference such as `${7.id}` stands for it.
            (Some(field), _) => {
                let field = event_field(field).unwrap_or(field);
                (format!("${{{}.{field}}}", self.operation_id(step)).into(), Some(step))
            }
            // Another sequence may have made a shared id already, so a refusal of this request blocks nothing.
            (None, Some(Pool::Shared(_))) => (self.new_value(pool), None),
            (None, _) => (self.new_value(pool), Some(step)),
        };
        self.ids.push(Id { pool: pool.to_owned(), value, made_by, made_with: bindings.clone() });
        self.ids.len() - 1
    }

    fn operation_id(&self, step: usize) -> u64 {
        self.first_id + step as u64
    }

    fn add_step(
        &mut self,
        index: usize,
        draft: Draft,
        bindings: Bindings,
        after: BTreeSet<usize>,
        moment: Moment,
    ) -> &mut Step {
        let action = &self.catalogue.actions.list[index];
        let mut values =
            Values(bindings.iter().map(|(name, id)| (name.clone(), self.ids[*id].value.clone())).collect());
        values.0.insert(NUMBER.to_owned(), self.operation_id(self.steps.len()).into());
        // An id that comes from the awaited event is sent as a reference to that event's field.
        if let (Some(made), Some(of_event)) = (&action.makes, action.id_of_event()) {
            values.0.insert(made.clone(), of_event.into());
        }
        let service = self.catalogue.actions.service_of(action).expect("the catalogue has checked it");
        let mut operation = Operation::request(&action.method, service, values.fill_path(&action.path));
        if !draft.body.is_null() {
            operation = operation.body(&values.fill_body(&draft.body));
        }
        let event = action.after_event.as_ref().map(|event| event.filled(|text| values.fill_text(text)));
        self.recent_ids.extend(bindings.clone());
        let (also_after, is_contested) = (BTreeSet::new(), false);
        self.steps.push_mut(Step {
            action: index,
            draft,
            operation,
            event,
            bindings,
            after,
            also_after,
            is_contested,
            moment,
        })
    }

    /// Advances the sequence's moment by a pause or the gap of a race, and perhaps past a timer. Returns that of the request.
    fn next_moment(&mut self, action: usize, after: &BTreeSet<usize>) -> Moment {
        if !self.draw.chance(self.rates.hurried) {
            let longest_us = *self.draw.pick(&PAUSES_US);
            self.moment.at_us += self.draw.below(longest_us) / self.rates.haste;
        } else if self.draw.chance(RACE_IF_HURRIED) {
            self.moment = self.racing(self.moment);
        }
        if !self.steps.is_empty() && self.moment.timers < TIMERS_MAX && self.draw.chance(self.rates.patient) {
            self.let_timer_fire();
        }
        self.with_required_customer(self.moment, action, after)
    }

    /// Returns a moment at which another customer races with this one.
    fn racing(&mut self, moment: Moment) -> Moment {
        let customer = (moment.customer + 1) % self.shape.customers;
        Moment { customer, at_us: moment.at_us + self.race_gap_us(), ..moment }
    }

    fn race_gap_us(&mut self) -> u64 {
        let longest_us = *self.draw.pick(&RACE_GAPS_US);
        self.draw.below(longest_us + 1)
    }

    /// Makes the next requests wait until a further timer has fired. They race with its handler, or come after it.
    fn let_timer_fire(&mut self) {
        self.moment.timers += 1;
        self.moment.last_timer_us = self.moment.at_us;
        self.moment.at_us += self.draw.pick(&[0, 1_000_000]);
    }

    /// With `same_customer`, a request is sent by the customer of the latest step that it comes after.
    fn with_required_customer(&self, moment: Moment, action: usize, after: &BTreeSet<usize>) -> Moment {
        match after.last() {
            Some(latest) if self.catalogue.actions.list[action].same_customer => {
                Moment { customer: self.steps[*latest].moment.customer, ..moment }
            }
            _ => moment,
        }
    }

    /// Places the sequence in the run. One that is too long is sped up.
    fn into_operations(self) -> Vec<Operation> {
        let mut lasting_us = self.shape.lasting.as_micros() as u64;
        let length_us = self.steps.iter().map(|step| step.moment.at_us).max().unwrap_or(0);
        if length_us > lasting_us / 2 {
            lasting_us = lasting_us / 100 * LONG_ONES_END_AT_PERCENT;
        }
        let start_us = self.draw.below(lasting_us.saturating_sub(length_us) + 1);
        let scaled = |us: u64| if length_us > lasting_us { us * lasting_us / length_us } else { us };
        let mut operations = Vec::new();
        for (index, step) in self.steps.iter().enumerate() {
            let Moment { customer, at_us, timers, last_timer_us } = step.moment;
            let at = Duration::from_micros(start_us + scaled(at_us));
            let mut operation = step.operation.clone().numbered(self.operation_id(index)).by(customer).at(at);
            // `${before.…}` refers to the last one.
            let after = step.also_after.difference(&step.after).chain(&step.after);
            operation.after = after.map(|earlier| self.operation_id(*earlier)).collect();
            if let Some(mut event) = step.event.clone() {
                let since_us = step.after.last().map_or(at_us, |latest| self.steps[*latest].moment.at_us);
                let pause_us = if step.is_contested { 0 } else { at_us.saturating_sub(since_us) };
                event.delay_us = event.delay_us.max(scaled(pause_us));
                operation = operation.after_event(event);
            }
            if timers > 0 && !step.bindings.is_empty() {
                let mut awaited = AwaitedTimers::default();
                awaited.ids = step.bindings.values().map(|id| plain(&self.ids[*id].value)).collect();
                awaited.count = timers;
                awaited.delay_us = scaled(at_us - last_timer_us) / HASTE_AFTER_TIMERS;
                operation = operation.after_timers(Some(awaited));
            }
            operations.push(operation);
        }
        operations
    }
}
