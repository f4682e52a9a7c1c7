//! Validates a list of actions, and works out which ids and other actions each of them needs.
//!
//! A placeholder such as `{order}` or `{order2}` is the *name* of an id from the *pool* `order`. An action that creates
//! ids of a pool is a *maker* of it. It either sends the new id, or learns it from the field that its `id` names.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

use dacapo_core::{ServiceName, details::is_safe};
use dacapo_properties::scenario::Draw;
use serde_json::Value;

use super::{
    Actions, Bodies, Body, Definition, Pool,
    placeholders::{self, NUMBER, is_name},
};

/// The allowed sizes of a pool. With more ids, no two requests would use the same one.
const POOL_SIZES: RangeInclusive<usize> = 1..=1_000;

/// The allowed weights. They are drawn in hundredths.
const WEIGHTS: RangeInclusive<f64> = 0.01..=1_000.0;

/// A validated list of actions.
pub(super) struct Catalogue<'a> {
    pub(super) actions: &'a Actions,
    bodies: Bodies<'a>,
    /// For each action, the names of the ids in one sample request.
    pub(super) samples: Vec<Vec<String>>,
    /// The indices of each story's actions.
    pub(super) stories: Vec<Vec<usize>>,
    /// The indices of the actions that make ids of each pool.
    makers: BTreeMap<&'a str, Vec<usize>>,
}

/// A request's body before ids are filled in, and the names of all ids that the request needs.
#[derive(Clone)]
pub(super) struct Draft {
    pub(super) body: Value,
    pub(super) names: Vec<String>,
}

impl<'a> Catalogue<'a> {
    pub(super) fn validate(actions: &'a Actions, bodies: Bodies<'a>, draw: &mut dyn Draw) -> Result<Self, String> {
        if actions.list.is_empty() {
            return Err("the list has no action; add one, such as \"POST /orders\"".to_owned());
        }
        for (name, pool) in &actions.pools {
            check_pool(name, pool)?;
        }
        let mut makers = BTreeMap::<_, Vec<_>>::new();
        for (index, action) in actions.list.iter().enumerate() {
            if let Some(pool) = &action.makes {
                makers.entry(pool.as_str()).or_default().push(index);
            }
        }
        let mut stories = Vec::new();
        for (number, story) in (1..).zip(&actions.stories) {
            stories.push(resolve_story(&actions.list, story).map_err(|why| format!("story {number} {why}"))?);
        }
        let mut catalogue = Self { actions, bodies, samples: Vec::new(), stories, makers };
        for (index, action) in actions.list.iter().enumerate() {
            let names = catalogue.draft(index, draw, &[])?.names;
            catalogue.check_action(index, &names).map_err(|why| format!("{action}: {why}"))?;
            catalogue.samples.push(names);
        }
        catalogue.check_cycles()?;
        Ok(catalogue)
    }

    /// Drafts a request of the action at `index`. `earlier` holds the integers of the sequence's earlier bodies.
    pub(super) fn draft(&self, index: usize, draw: &mut dyn Draw, earlier: &[i64]) -> Result<Draft, String> {
        let action = &self.actions.list[index];
        let body = (self.bodies)(index, draw, earlier).map_err(|why| format!("the body of {action}: {why}"))?;
        let mut names = placeholders::in_body(&body);
        // A drawn body may hold any text, so braces that name no pool are not placeholders.
        if matches!(action.body, Body::Drawn(_)) {
            names.retain(|name| self.is_pool(self.pool_of(name)));
        }
        names.extend(placeholders::in_text(&action.path));
        names.extend(awaited_names(action));
        names.retain(|name| name != NUMBER);
        if let Some(name) = names.iter().find(|name| !self.is_pool(self.pool_of(name))) {
            return Err(format!(
                "{action}: {{{name}}} is not in `ids`, and no action makes it; add it there, or write {{{{{name}}}}} for \
                 the text itself"
            ));
        }
        // The id that is made last comes first, since it brings the ids that it was made with. {order} precedes {order2}.
        names.sort_by_cached_key(|name| (Reverse(self.makers(self.pool_of(name)).first().copied()), name.clone()));
        names.dedup();
        Ok(Draft { body, names })
    }

    /// Returns the pool of an id's name: `order` for both `order` and `order2`.
    pub(super) fn pool_of<'n>(&self, name: &'n str) -> &'n str {
        if self.is_pool(name) {
            return name;
        }
        name.strip_suffix(|letter: char| letter.is_ascii_digit()).unwrap_or(name)
    }

    /// Returns the indices of the actions that make ids of a pool.
    pub(super) fn makers(&self, pool: &str) -> &[usize] {
        self.makers.get(pool).map_or(&[], Vec::as_slice)
    }

    /// The pools whose ids actions make.
    pub(super) fn made_pools(&self) -> impl Iterator<Item = &'a str> {
        self.makers.keys().copied()
    }

    /// Whether the ids of a pool serve only to make one other id, as a quote does for an order. Reads do not count.
    pub(super) fn only_leads_on(&self, pool: &str) -> bool {
        let users = self.writes().filter(|index| self.count_of(pool, &self.samples[*index]) > 0);
        let mut made: BTreeSet<Option<&str>> = users.map(|index| self.actions.list[index].makes.as_deref()).collect();
        made.remove(&Some(pool));
        made.len() == 1 && !made.contains(&None)
    }

    /// Whether different ids can ask for one shared id by the action at `index`. The action before it may have chosen that id.
    pub(super) fn can_be_contested(&self, index: usize) -> bool {
        let action = &self.actions.list[index];
        let has_several_ids = |index: usize| {
            let unsent = self.actions.list[index].makes.iter().filter(|made| !self.samples[index].contains(made));
            self.samples[index].len() + unsent.count() > 1
        };
        let follows_choice = |earlier: usize| self.actions.list[earlier].makes.is_none() && has_several_ids(earlier);
        !is_safe(&action.method) && (has_several_ids(index) || self.predecessor(action).is_some_and(follows_choice))
    }

    /// The indices of the actions that may change something.
    pub(super) fn writes(&self) -> impl Iterator<Item = usize> {
        (0..self.actions.list.len()).filter(|index| !is_safe(&self.actions.list[*index].method))
    }

    /// Returns the index of the action that `action` comes after.
    pub(super) fn predecessor(&self, action: &Definition) -> Option<usize> {
        let name = action.after.as_ref()?;
        self.actions.list.iter().position(|other| other.name.as_ref() == Some(name))
    }

    /// How many different ids of a pool one request may need.
    pub(super) fn ids_needed(&self, pool: &str) -> usize {
        self.samples.iter().map(|names| self.count_of(pool, names)).fold(1, usize::max)
    }

    fn count_of(&self, pool: &str, names: &[String]) -> usize {
        names.iter().filter(|name| self.pool_of(name) == pool).count()
    }

    fn is_pool(&self, name: &str) -> bool {
        self.actions.pools.contains_key(name) || !self.makers(name).is_empty()
    }

    fn check_action(&self, index: usize, names: &[String]) -> Result<(), String> {
        let action = &self.actions.list[index];
        let service =
            self.actions.service_of(action).ok_or("it has no service; add `service` to it, or to the list")?;
        ServiceName::new(service).map_err(|error| error.to_string())?;
        if !action.path.starts_with('/') {
            return Err("its path does not begin with a slash".to_owned());
        }
        if action.weight.is_some_and(|weight| !WEIGHTS.contains(&weight)) {
            return Err(format!("its weight must be from {} to {}", WEIGHTS.start(), WEIGHTS.end()));
        }
        if let (Some(name), None) = (&action.after, self.predecessor(action)) {
            return Err(format!(
                "it comes after {name:?}, but no action has that `name`; to wait for an event, use `after_event`"
            ));
        }
        if action.name.is_some() && self.actions.list[..index].iter().any(|other| other.name == action.name) {
            return Err("an earlier action has the same name; choose another".to_owned());
        }
        for (name, pool) in &self.actions.pools {
            let needed = self.count_of(name, names);
            if needed > pool.size() {
                return Err(format!("it needs {needed} different ids of {name}; give it so many in `ids`"));
            }
        }
        check_makes(action, names)
    }

    fn check_cycles(&self) -> Result<(), String> {
        let list = &self.actions.list;
        let mut blocked: BTreeSet<usize> = (0..list.len()).collect();
        while let Some(free) = blocked.iter().copied().find(|index| self.can_precede(*index, &blocked)) {
            blocked.remove(&free);
        }
        let Some(index) = blocked.first() else { return Ok(()) };
        Err(format!(
            "{} can never be sent, since actions need each other in a circle; check `makes` and `after`",
            list[*index]
        ))
    }

    /// Whether the action at `index` can be sent without any of the `blocked` actions.
    fn can_precede(&self, index: usize, blocked: &BTreeSet<usize>) -> bool {
        let action = &self.actions.list[index];
        if self.predecessor(action).is_some_and(|earlier| blocked.contains(&earlier)) {
            return false;
        }
        let is_available = |name: &String| {
            let makers = self.makers(self.pool_of(name));
            makers.is_empty() || makers.iter().any(|maker| !blocked.contains(maker))
        };
        // The id that the action makes itself need not exist.
        self.samples[index].iter().filter(|name| action.makes.as_ref() != Some(name)).all(is_available)
    }
}

impl Pool {
    pub(super) fn size(&self) -> usize {
        match self {
            Self::Own(size) => *size,
            Self::Shared(ids) => ids.len(),
        }
    }
}

/// Finds the actions that a story names. The error continues a sentence about the story.
fn resolve_story(list: &[Definition], story: &[String]) -> Result<Vec<usize>, String> {
    if story.is_empty() {
        return Err("has no action; list their names in order".to_owned());
    }
    let mut indices = Vec::new();
    for item in story {
        let is_named = |action: &Definition| {
            action.name.as_ref() == Some(item) || item.split_once(' ') == Some((&action.method, &action.path))
        };
        match Vec::from_iter((0..list.len()).filter(|index| is_named(&list[*index])))[..] {
            [index] => indices.push(index),
            [] => return Err(format!("has {item:?}, but no action has that `name`, or that method and path")),
            _ => return Err(format!("has {item:?}, which fits several actions; give one a `name` of its own")),
        }
    }
    Ok(indices)
}

fn awaited_names(action: &Definition) -> Vec<String> {
    let Some(event) = &action.after_event else { return Vec::new() };
    event.key.iter().chain(event.data.values()).flat_map(|text| placeholders::in_text(text)).collect()
}

/// Checks that the new id of an action has exactly one source: its awaited event, its request or its response.
fn check_makes(action: &Definition, names: &[String]) -> Result<(), String> {
    let Some(made) = &action.makes else {
        return match action.id_field {
            Some(_) => {
                Err("`id` says where the response has a new id; add `makes` with the name of that id".to_owned())
            }
            None => Ok(()),
        };
    };
    check_name(made)?;
    if action.id_of_event().is_some() {
        return match action.after_event {
            None => Err("its `id` is from an event, but it waits for none; add `after_event`".to_owned()),
            Some(_) if awaited_names(action).contains(made) => {
                Err(format!("only its event tells {{{made}}}; let `after_event` name another id, such as in `data`"))
            }
            Some(_) => Ok(()),
        };
    }
    match (names.contains(made), action.id_field.is_some()) {
        (true, true) => Err(format!(
            "it sends {{{made}}}, so its response cannot tell it; take `id` out, or name a field of its event, as in \"${{event.data.{made}}}\""
        )),
        (false, false) => Err(format!(
            "it makes {{{made}}}, but does not send it; if the service chooses it, name the field of the response with `id`"
        )),
        _ => Ok(()),
    }
}

fn check_pool(name: &str, pool: &Pool) -> Result<(), String> {
    check_name(name)?;
    if !POOL_SIZES.contains(&pool.size()) {
        return Err(format!("{name} has {} ids; give it from 1 to {}, and mostly 2", pool.size(), POOL_SIZES.end()));
    }
    match pool {
        Pool::Shared(ids) if !ids.iter().all(|id| id.is_string() || id.is_number()) => {
            Err(format!("an id of {name} is neither a text nor a number; put other choices into the body"))
        }
        _ => Ok(()),
    }
}

fn check_name(name: &str) -> Result<(), String> {
    if is_name(name) && name != NUMBER {
        return Ok(());
    }
    Err(format!("{name:?} cannot be the name of an id; use letters, digits and _, but not {NUMBER:?} alone"))
}
