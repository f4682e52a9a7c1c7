//! Workloads as lists of actions over small pools of ids. Each seed draws sequences, races and repeats from them.
//!
//! `{order}` in a path, a body or an awaited event stands for an id. `{order2}` is another id of the same pool, and `{n}`
//! a number that no other request has. It rises within a sequence, as a revision does.
//! The manual has all rules, in `docs/reference/workloads.md`.

mod catalogue;
mod echo;
pub(crate) mod final_reads;
mod placeholders;
mod sequence;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, fmt, sync::Arc};

use dacapo_core::details::{AwaitedEvent, is_safe};
use dacapo_properties::{
    Operation,
    scenario::{Draw, DrawnWorkload},
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use self::catalogue::Catalogue;
pub(crate) use self::final_reads::final_reads;
use crate::{entry::simulation::Shape, runs::engine::fill::event_field};

/// Draws the body of the action at an index of the list; null for none. It gets the integers of its sequence's earlier bodies.
type Bodies<'a> = &'a dyn Fn(usize, &mut dyn Draw, &[i64]) -> Result<Value, String>;

type DrawnBody = Arc<dyn Fn(&mut dyn Draw) -> Value + Send + Sync>;

/// All that customers can do, in the order of a normal visit.
#[derive(Debug, Clone)]
#[must_use]
pub struct Actions {
    pub(crate) service: Option<String>,
    pub(crate) pools: BTreeMap<String, Pool>,
    pub(crate) list: Vec<Definition>,
    /// Each story names its actions in order.
    pub(crate) stories: Vec<Vec<String>>,
}

/// The ids of one name.
#[derive(Debug, Clone, Deserialize)]
#[serde(untagged)]
pub(crate) enum Pool {
    /// Each sequence has up to this many ids of its own.
    Own(usize),
    /// All sequences share these.
    Shared(Vec<Value>),
}

/// One kind of request.
#[derive(Debug, Clone)]
#[must_use]
pub struct Action(pub(crate) Definition);

/// The full definition of an action. A Lua table is deserialised into it.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Definition {
    method: String,
    path: String,
    service: Option<String>,
    #[serde(skip)]
    body: Body,
    makes: Option<String>,
    #[serde(rename = "id")]
    id_field: Option<String>,
    name: Option<String>,
    after: Option<String>,
    after_event: Option<AwaitedEvent>,
    same_customer: bool,
    weight: Option<f64>,
}

#[derive(Clone, Default)]
enum Body {
    #[default]
    None,
    Fixed(Value),
    Drawn(DrawnBody),
}

impl Actions {
    /// Creates a list of actions. They are sent to `service`, unless they name another.
    pub fn of(service: &str, actions: impl IntoIterator<Item = Action>) -> Self {
        let list = actions.into_iter().map(|action| action.0).collect();
        Self { service: Some(service.to_owned()), pools: BTreeMap::new(), list, stories: Vec::new() }
    }

    /// Gives each sequence up to `count` ids of this name, such as `user1` and `user2`. With 1 to 3, requests often meet.
    pub fn ids(mut self, name: &str, count: usize) -> Self {
        self.pools.insert(name.to_owned(), Pool::Own(count));
        self
    }

    /// The ids of this name are these texts or numbers. All sequences share them.
    pub fn ids_among(mut self, name: &str, ids: impl IntoIterator<Item = impl Into<Value>>) -> Self {
        self.pools.insert(name.to_owned(), Pool::Shared(ids.into_iter().map(Into::into).collect()));
        self
    }

    /// Adds a journey that seeds follow on the same ids, with races, repeats and timers of their own.
    ///
    /// Each item is the [name](Action::name) of an action, or its method and path, such as `"POST /orders/{order}/pay"`.
    /// What an action needs is sent before it, so a story can leave that out.
    pub fn story(mut self, actions: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.stories.push(actions.into_iter().map(Into::into).collect());
        self
    }

    /// Draws the requests of one run, numbered from 1.
    ///
    /// # Panics
    /// If the list has a mistake, such as an id that nothing defines.
    pub fn draw(&self, draw: &mut dyn Draw, shape: Shape) -> Vec<Operation> {
        self.draw_by_action(draw, shape).operations
    }

    pub(crate) fn draw_by_action(&self, draw: &mut dyn Draw, shape: Shape) -> DrawnWorkload {
        let bodies = |index: usize, draw: &mut dyn Draw, _: &[i64]| match &self.list[index].body {
            Body::None => Ok(Value::Null),
            Body::Fixed(body) => Ok(body.clone()),
            Body::Drawn(body) => Ok(body(draw)),
        };
        self.draw_with(draw, shape, 1, &bodies).unwrap_or_else(|mistake| panic!("{mistake}"))
    }

    /// Draws requests whose bodies come from `bodies`. An error names the action that is wrong.
    pub(crate) fn draw_with(
        &self,
        draw: &mut dyn Draw,
        shape: Shape,
        first_id: u64,
        bodies: Bodies<'_>,
    ) -> Result<DrawnWorkload, String> {
        let catalogue = Catalogue::validate(self, bodies, draw)?;
        sequence::draw_all(&catalogue, draw, shape, first_id)
    }

    pub(crate) fn paths(&self) -> Vec<String> {
        self.list.iter().map(|action| action.path.clone()).collect()
    }

    pub(crate) fn service_of<'a>(&'a self, action: &'a Definition) -> Option<&'a str> {
        action.service.as_deref().or(self.service.as_deref())
    }
}

impl Action {
    /// A GET of this path. It is drawn a tenth as often as other actions.
    pub fn get(path: &str) -> Self {
        Self::request("GET", path)
    }

    /// A POST to this path, such as `/orders/{order}/pay`.
    pub fn post(path: &str) -> Self {
        Self::request("POST", path)
    }

    /// A PUT to this path.
    pub fn put(path: &str) -> Self {
        Self::request("PUT", path)
    }

    /// A PATCH of this path.
    pub fn patch(path: &str) -> Self {
        Self::request("PATCH", path)
    }

    /// A DELETE of this path.
    pub fn delete(path: &str) -> Self {
        Self::request("DELETE", path)
    }

    fn request(method: &str, path: &str) -> Self {
        Self(Definition { method: method.to_owned(), path: path.to_owned(), ..Definition::default() })
    }

    /// Sends the action to this service.
    pub fn service(self, service: &str) -> Self {
        Self(Definition { service: Some(service.to_owned()), ..self.0 })
    }

    /// Sets the action's body, as JSON. Strings in it may name ids.
    ///
    /// # Panics
    /// If the body cannot be written as JSON.
    pub fn body<T: Serialize + ?Sized>(self, body: &T) -> Self {
        Self(Definition { body: Body::Fixed(json(body)), ..self.0 })
    }

    /// Each request draws its body with this closure. Texts in it may name ids; other braces stay as they are.
    pub fn body_with<T: Serialize>(self, body: impl Fn(&mut dyn Draw) -> T + Send + Sync + 'static) -> Self {
        Self(Definition { body: Body::Drawn(Arc::new(move |draw| json(&body(draw)))), ..self.0 })
    }

    /// Declares that the action creates a new id of this name; now and then it tries an old one. Actions that use the id
    /// are sent only after this one has succeeded, and get its other ids too.
    pub fn makes(self, name: &str) -> Self {
        Self(Definition { makes: Some(name.to_owned()), ..self.0 })
    }

    /// The service chooses the id that it [makes](Self::makes), and has it in this field of its response.
    ///
    /// With `${event.data.invoice}`, the id is that field of [the awaited event](Self::after_event). The action may then send it.
    pub fn id(self, field: &str) -> Self {
        Self(Definition { id_field: Some(field.to_owned()), ..self.0 })
    }

    /// Names the action, so that others can come [after](Self::after) it, and [stories](Actions::story) can have it.
    pub fn name(self, name: &str) -> Self {
        Self(Definition { name: Some(name.to_owned()), ..self.0 })
    }

    /// It is sent only after the action of this name has succeeded, and gets its ids.
    pub fn after(self, name: &str) -> Self {
        Self(Definition { after: Some(name.to_owned()), ..self.0 })
    }

    /// It is sent only after this event, whose key and fields may name ids. See [`Operation::after_event`].
    pub fn after_event(self, event: AwaitedEvent) -> Self {
        Self(Definition { after_event: Some(event), ..self.0 })
    }

    /// It is sent by the customer of the latest request that it comes after, as for an order that only its owner may cancel.
    pub fn same_customer(self) -> Self {
        Self(Definition { same_customer: true, ..self.0 })
    }

    /// Makes the action be drawn `weight` times as often as others.
    pub fn weight(self, weight: f64) -> Self {
        Self(Definition { weight: Some(weight), ..self.0 })
    }
}

impl Definition {
    fn weight_in_percent(&self) -> u64 {
        let usual = if is_safe(&self.method) { 0.1 } else { 1.0 };
        (self.weight.unwrap_or(usual) * 100.0).round() as u64
    }

    /// Its `id`, if that names a field of the awaited event.
    fn id_of_event(&self) -> Option<&str> {
        self.id_field.as_deref().filter(|field| event_field(field).is_some())
    }
}

fn json<T: Serialize + ?Sized>(body: &T) -> Value {
    serde_json::to_value(body).expect("the body of an action can be written as JSON")
}

impl fmt::Display for Definition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the action \"{} {}\"", self.method, self.path)
    }
}

impl fmt::Debug for Body {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => f.write_str("none"),
            Self::Fixed(body) => write!(f, "{body}"),
            Self::Drawn(_) => f.write_str("drawn"),
        }
    }
}
