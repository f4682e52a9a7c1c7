//! Turns the part of a filter that a store's indexes can answer into a query.

use dacapo_core::{CorrelationId, EventId, EventType, Key, NameError, Position, Source, WallTime, store::Query};

use super::{Bound, Field, Filter, NoFilter, Pattern, Term, What};

impl Filter {
    /// Returns a query that finds all matching events, and possibly more. Patterns of types are expanded with `known`, the
    /// types that the log has, if those are known.
    pub fn query(&self, known: Option<&[EventType]>) -> Result<Query, NoFilter> {
        // A store knows only when it accepted an event. An imported one happened earlier, so only the lower bound holds there.
        let mut query = Query { from: self.times().0, ..Query::default() };
        for Term { what, .. } in self.terms.iter().filter(|term| !term.negated) {
            match what {
                What::Field(field, values) if values.iter().all(|value| value.literal().is_some()) => {
                    add_values(&mut query, *field, values)?;
                }
                What::Field(Field::Type, patterns) if query.types.is_empty() => {
                    let fits = |name: &&EventType| patterns.iter().any(|pattern| pattern.matches(name.as_str()));
                    query.types = known.unwrap_or_default().iter().filter(fits).cloned().collect();
                    if known.is_some() && query.types.is_empty() {
                        // An empty list would mean every type. So query the patterns themselves, which are not the type of any event.
                        add_values(&mut query, Field::Type, patterns)?;
                    }
                }
                _ => {}
            }
        }
        Ok(query)
    }

    /// Returns from when and until when matching events happened, as far as the filter states that.
    pub(crate) fn times(&self) -> (Option<WallTime>, Option<WallTime>) {
        let (mut from, mut until) = (None, None::<WallTime>);
        for term in &self.terms {
            match (&term.what, term.negated) {
                (What::After(Bound::Time(time)), false) => from = from.max(Some(*time)),
                (What::Before(Bound::Time(time)), false) => until = Some(until.map_or(*time, |it| it.min(*time))),
                _ => {}
            }
        }
        (from, until)
    }

    /// Returns the exclusive bounds on the positions of matching events, as far as the filter states them.
    pub fn between(&self) -> (Position, Position) {
        let (mut after, mut before) = (Position::ZERO, Position(u64::MAX));
        for term in &self.terms {
            match (&term.what, term.negated) {
                (What::After(Bound::Position(position)), false) => after = after.max(*position),
                (What::Before(Bound::Position(position)), false) => before = before.min(*position),
                _ => {}
            }
        }
        (after, before)
    }
}

/// Adds exact values to the query. A query takes several types, but only one value of any other field.
fn add_values(query: &mut Query, field: Field, values: &[Pattern]) -> Result<(), NameError> {
    let values: Vec<String> = values.iter().map(|value| value.pieces.join("*")).collect();
    match (field, &values[..]) {
        (Field::Type, values) if query.types.is_empty() => {
            query.types = values.iter().map(|value| EventType::new(value.clone())).collect::<Result<_, _>>()?;
        }
        (Field::Key, [value]) => query.key = Some(Key::new(value.clone())?),
        (Field::Correlation, [value]) => query.correlation = Some(CorrelationId::new(value.clone())?),
        (Field::Causation, [value]) => query.causation = Some(EventId::new(value.clone())?),
        (Field::Source, [value]) => query.source = Some(Source::new(value.clone())?),
        (Field::Id, [value]) => query.id = Some(EventId::new(value.clone())?),
        _ => {}
    }
    Ok(())
}
