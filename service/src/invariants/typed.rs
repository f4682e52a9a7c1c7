//! Invariants and workflows over the enums of [typed services](crate::typed). [`types!`](crate::types) names their steps.

use std::sync::Arc;

use serde::{Serialize, de::DeserializeOwned};

use super::{
    Invariant, Objection, Observed, Workflow,
    declaration::{Common, ids_as_texts},
    invariant::Step,
    names::NamedType,
};
use crate::typed::{Entities, Events, Folded, Id, TypeName};

impl Observed<'_> {
    /// Decodes the event in its current form, if it is one of the events `V`.
    pub(super) fn read<V: Events>(&self) -> Result<Option<(Id<V>, V)>, Objection> {
        V::read(self).map_err(|why| self.unreadable(&why))
    }

    fn unreadable(&self, reason: &str) -> Objection {
        Objection::mistake(format!("{} cannot be read: {reason}", self.event_type))
    }
}

impl<E: Entities> Invariant<E> {
    /// A fold whose ids are keys, and whose states are these entities. Its [rules](Invariant::rule) read them by
    /// [`entity`](super::RuleStates::entity). Write entities of your own: those of the service would share its mistakes.
    ///
    /// ```
    /// # use dacapo_service::invariants::prelude::*;
    /// # #[derive(Serialize, Deserialize)]
    /// # enum ShelfEvent { Added(i64) }
    /// # impl Events for ShelfEvent { const PREFIX: &str = "shelf-"; }
    /// # #[derive(Serialize, Deserialize)]
    /// # enum OrderEvent { Rejected { shelf: Id<ShelfEvent>, count: i64 } }
    /// # impl Events for OrderEvent { const PREFIX: &str = "order-"; }
    /// # #[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
    /// # struct Shelf { free: i64 }
    /// # impl Entity for Shelf { type Event = ShelfEvent; fn apply(&mut self, _: ShelfEvent) {} }
    /// let stock = Invariant::<Shelf>::of("stock").rule(|states, _, OrderEvent::Rejected { shelf, count }| {
    ///     ensure(states.entity(&shelf)?.free < count, "it is rejected although enough is free")
    /// });
    /// ```
    #[track_caller]
    pub fn of(name: &str) -> Invariant<Folded<E>> {
        let mut invariant = Invariant::new(name, Folded::<E>::default());
        E::default().each(&mut |place, entity| {
            let step: Step<Folded<E>> =
                Arc::new(move |folded, event, _| folded.try_fold(place, event).map_err(|why| event.unreadable(&why)));
            let variants = NamedType::variants(entity.prefix(), entity.variants());
            invariant.on.extend(variants.map(|named| (named, Arc::clone(&step))));
        });
        invariant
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
        self,
        step: impl Fn(&mut S, V) -> Result<(), Objection> + Send + Sync + 'static,
    ) -> Self {
        self.on_events_with_id(move |state, _, event| step(state, event))
    }

    /// Like [`on_events`](Self::on_events). The closure also gets the [`Id`] of the event's key, as a handler does.
    pub fn on_events_with_id<V: Events>(
        mut self,
        step: impl Fn(&mut S, Id<V>, V) -> Result<(), Objection> + Send + Sync + 'static,
    ) -> Self {
        let step: Step<S> =
            Arc::new(move |state, observed, _| observed.read()?.map_or(Ok(()), |(id, event)| step(state, id, event)));
        self.on.extend(NamedType::variants_of::<V>().map(|named| (named, Arc::clone(&step))));
        self
    }

    /// Leaves out types that [`on_events`](Self::on_events) has added. Otherwise a campaign warns of those that get no id.
    pub fn except(mut self, types: impl IntoIterator<Item: Into<TypeName>>) -> Self {
        for left_out in types.into_iter().map(NamedType::new) {
            self.on.retain_mut(|(named, _)| named.subtract(&left_out));
        }
        self
    }

    /// Takes events on the keys of `V` by their [`Id`]. Call it for each enum, and `order-7` and `payment-7` share a state.
    /// Events on other keys are ignored.
    pub fn by_id<V: Events>(mut self) -> Self {
        self.common.add_by_id::<V>();
        self
    }

    /// Says which ids the events `V` belong to: none, one or several. It adds to [`by_id`](Self::by_id) of other enums.
    pub fn by_event<V: Events, I: IntoIterator<Item: ToString> + 'static>(mut self, by: fn(V) -> I) -> Self {
        self.common.add_by_event(move |_, event| by(event));
        self
    }

    /// Like [`by_event`](Self::by_event). The closure also gets the [`Id`] of the event's key.
    pub fn by_event_with_id<V: Events, I: IntoIterator<Item: ToString> + 'static>(
        mut self,
        by: fn(Id<V>, V) -> I,
    ) -> Self {
        self.common.add_by_event(by);
        self
    }
}

impl Workflow {
    /// Takes steps on the keys of `V` by their [`Id`]. Call it for each enum, and `order-7` and `payment-7` are one case.
    /// Events on other keys are ignored.
    pub fn by_id<V: Events>(mut self) -> Self {
        self.heading.add_by_id::<V>();
        self
    }

    /// Says which ids the steps among the events `V` belong to. It adds to [`by_id`](Self::by_id) of other enums.
    pub fn by_event<V: Events, I: IntoIterator<Item: ToString> + 'static>(mut self, by: fn(V) -> I) -> Self {
        self.heading.add_by_event(move |_, event| by(event));
        self
    }

    /// Like [`by_event`](Self::by_event). The closure also gets the [`Id`] of the event's key.
    pub fn by_event_with_id<V: Events, I: IntoIterator<Item: ToString> + 'static>(
        mut self,
        by: fn(Id<V>, V) -> I,
    ) -> Self {
        self.heading.add_by_event(by);
        self
    }
}

impl Common {
    fn add_by_id<V: Events>(&mut self) {
        self.add_by::<V>(|observed| Ok(Id::<V>::from_key(&observed.key).map(|id| vec![id.to_string()])));
    }

    fn add_by_event<V: Events, I: IntoIterator<Item: ToString>>(
        &mut self,
        by: impl Fn(Id<V>, V) -> I + Send + Sync + 'static,
    ) {
        self.add_by::<V>(move |observed| {
            let Some((id, event)) = observed.read()? else { return Ok(None) };
            Ok(Some(ids_as_texts(by(id, event))))
        });
    }

    fn add_by<V: Events>(
        &mut self,
        by: impl Fn(&Observed<'_>) -> Result<Option<Vec<String>>, Objection> + Send + Sync + 'static,
    ) {
        self.by_enum.push((V::PREFIX, Arc::new(by)));
    }
}
