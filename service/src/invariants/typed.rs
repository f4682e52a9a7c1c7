//! Invariants and workflows over the enums of [typed services](crate::typed). [`types!`](crate::types) names their steps.

use std::sync::Arc;

use serde::{Serialize, de::DeserializeOwned};

use super::{Invariant, Objection, Observed, Workflow, declaration::Heading, invariant::Step, names::Named};
use crate::typed::{Events, Id};

impl Observed<'_> {
    /// The event in today's form, if it is one of the events `V`.
    fn read<V: Events>(&self) -> Result<Option<(Id<V>, V)>, Objection> {
        V::read(self).map_err(|why| Objection::mistake(format!("{} cannot be read: {why}", self.event_type)))
    }
}

impl<S: Serialize + DeserializeOwned + 'static> Invariant<S> {
    /// Folds all events of an enum, in today's form. Call it once for each enum.
    ///
    /// ```
    /// # use dacapo_service::{invariants::{Invariant, ensure}, typed::prelude::*};
    /// # #[derive(Serialize, Deserialize)]
    /// # enum ShelfEvent { Added(i64), Taken(i64) }
    /// # impl Events for ShelfEvent { const PREFIX: &str = "shelf-"; }
    /// let covered = Invariant::new("no_shelf_is_below_zero", 0).on_events(|left, event| {
    ///     match event {
    ///         ShelfEvent::Added(count) => *left += count,
    ///         ShelfEvent::Taken(count) => *left -= count,
    ///     }
    ///     ensure(*left >= 0, format!("it holds {left}"))
    /// });
    /// ```
    pub fn on_events<V: Events>(
        mut self,
        step: impl Fn(&mut S, V) -> Result<(), Objection> + Send + Sync + 'static,
    ) -> Self {
        let step: Step<S> =
            Arc::new(move |state, observed, _| observed.read()?.map_or(Ok(()), |(_, event)| step(state, event)));
        self.on.extend(Named::variants_of::<V>().map(|named| (named, Arc::clone(&step))));
        self
    }

    /// Leaves out types that [`on_events`](Self::on_events) has added. Otherwise a campaign warns of those that get no id.
    pub fn except<'a>(mut self, types: impl IntoIterator<Item = &'a str>) -> Self {
        for left_out in types.into_iter().map(Named::of) {
            self.on.retain_mut(|(named, _)| named.leave_out(&left_out));
        }
        self
    }

    /// Takes events on the keys of `V` by their [`Id`]. Call it for each enum, and `order-7` and `payment-7` share a state.
    /// Events on other keys are passed over.
    pub fn by_id<V: Events>(mut self) -> Self {
        self.heading.add_by_id::<V>();
        self
    }

    /// Says which ids the events `V` belong to: none, one or several. It adds to [`by_id`](Self::by_id) of other enums.
    pub fn by_event<V: Events, I: IntoIterator<Item: ToString> + 'static>(mut self, by: fn(V) -> I) -> Self {
        self.heading.add_by_event(by);
        self
    }
}

impl Workflow {
    /// Takes steps on the keys of `V` by their [`Id`]. Call it for each enum, and `order-7` and `payment-7` are one case.
    /// Events on other keys are passed over.
    pub fn by_id<V: Events>(mut self) -> Self {
        self.heading.add_by_id::<V>();
        self
    }

    /// Says which ids the steps among the events `V` belong to. It adds to [`by_id`](Self::by_id) of other enums.
    pub fn by_event<V: Events, I: IntoIterator<Item: ToString> + 'static>(mut self, by: fn(V) -> I) -> Self {
        self.heading.add_by_event(by);
        self
    }
}

impl Heading {
    fn add_by_id<V: Events>(&mut self) {
        self.add_by::<V>(|observed| Ok(Id::<V>::from_key(&observed.key).map(|id| vec![id.to_string()])));
    }

    fn add_by_event<V: Events, I: IntoIterator<Item: ToString> + 'static>(&mut self, by: fn(V) -> I) {
        self.add_by::<V>(move |observed| {
            let Some((_, event)) = observed.read()? else { return Ok(None) };
            Ok(Some(by(event).into_iter().map(|id| id.to_string()).collect()))
        });
    }

    fn add_by<V: Events>(
        &mut self,
        by: impl Fn(&Observed<'_>) -> Result<Option<Vec<String>>, Objection> + Send + Sync + 'static,
    ) {
        self.by_enum.push((V::PREFIX, Arc::new(by)));
    }
}
