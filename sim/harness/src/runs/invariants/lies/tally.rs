//! Counts the lies that were tried and noticed, and describes those that nothing noticed.

use std::collections::BTreeMap;

use dacapo_picture::words::count;
use serde::{Deserialize, Serialize};

use crate::basics::text::within;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum LieKind {
    NeedlessRefusal,
    NoEvents,
    WrongField,
}

/// One lie, with the numbers of runs in which it was tried (`told`) and noticed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LieCount {
    pub kind: LieKind,
    /// Such as `GET /orders/{id}`.
    pub route: String,
    /// The altered field. It is empty unless the kind is `WrongField`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub field: String,
    pub told: u64,
    pub noticed: u64,
}

/// The totals over one or more runs, sorted by kind, route and field.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct LieTally(Vec<LieCount>);

impl LieCount {
    fn name(&self) -> (LieKind, &str, &str) {
        (self.kind, &self.route, &self.field)
    }
}

impl LieTally {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn routes(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|lie| lie.route.as_str())
    }

    pub(super) fn count(&mut self, more: LieCount) {
        match self.0.binary_search_by(|known| known.name().cmp(&more.name())) {
            Ok(index) => {
                self.0[index].told += more.told;
                self.0[index].noticed += more.noticed;
            }
            Err(index) => self.0.insert(index, more),
        }
    }

    pub(crate) fn add(&mut self, other: &Self) {
        other.0.iter().cloned().for_each(|more| self.count(more));
    }

    /// Lists the unnoticed lies in one line of at most `chars_max` characters, unless the counts alone take more. May be empty.
    pub(crate) fn line(&self, chars_max: usize) -> String {
        let [refusals, writes, reads] = [LieKind::NeedlessRefusal, LieKind::NoEvents, LieKind::WrongField]
            .map(|kind| self.unnoticed(kind).into_keys().collect::<Vec<_>>());
        let kinds = [
            ("refusals of", refusals, "route"),
            ("a 2xx without events of", writes, "route"),
            ("fields of", reads, "GET"),
        ];
        let kinds: Vec<_> = kinds.into_iter().filter(|(_, routes, _)| !routes.is_empty()).collect();
        let counted = |(words, routes, noun): &(&str, Vec<&str>, &str)| {
            format!("{words} {}", count(routes.len() as u64, noun, &format!("{noun}s")))
        };
        let mut parts: Vec<String> = kinds.iter().map(counted).collect();
        // Replace counts with the names of routes as far as there is room, starting with the shortest list.
        let mut order: Vec<usize> = (0..kinds.len()).collect();
        order.sort_by_key(|index| kinds[*index].1.len());
        for (done, &index) in order.iter().enumerate() {
            let (words, routes, _) = &kinds[index];
            let spare = chars_max.saturating_sub(parts.join("; ").chars().count());
            // The width of the count that the names would replace: the part without its words and the space after them.
            let own = parts[index].chars().count() - words.len() - 1;
            // A list that has to be cut takes only its share of the spare room.
            let fits_whole = routes.join(", ").chars().count() <= own + spare;
            let named = within(own + if fits_whole { spare } else { spare / (order.len() - done) }, routes);
            // Keep the count unless there is room for the whole name of the first route.
            if named.starts_with(routes[0]) {
                parts[index] = format!("{words} {named}");
            }
        }
        parts.join("; ")
    }

    /// A line for each route and kind.
    pub(crate) fn all_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (kind, words) in
            [(LieKind::NeedlessRefusal, "a needless refusal"), (LieKind::NoEvents, "a 2xx without events")]
        {
            lines.extend(self.unnoticed(kind).into_keys().map(|route| format!("{route}: {words}")));
        }
        for (route, fields) in self.unnoticed(LieKind::WrongField) {
            let what = if fields == [""] { "its value".to_owned() } else { fields.join(", ") };
            lines.push(format!("{route}: {what}"));
        }
        lines
    }

    /// The unnoticed lies of a kind: the fields, by route.
    fn unnoticed(&self, kind: LieKind) -> BTreeMap<&str, Vec<&str>> {
        let mut routes = BTreeMap::<&str, Vec<&str>>::new();
        for lie in self.0.iter().filter(|lie| lie.kind == kind && lie.noticed == 0) {
            routes.entry(&lie.route).or_default().push(&lie.field);
        }
        routes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tally(lies: &[(LieKind, &str, u64)]) -> LieTally {
        let mut tally = LieTally::default();
        for &(kind, route, noticed) in lies {
            tally.count(LieCount { kind, route: route.to_owned(), field: String::new(), told: 1, noticed });
        }
        tally
    }

    #[test]
    fn a_lie_that_one_run_notices_is_not_named() {
        let refusal = LieKind::NeedlessRefusal;
        let tally = tally(&[(refusal, "POST /a", 0), (refusal, "POST /b", 0), (refusal, "POST /a", 1)]);
        assert_eq!(tally.line(88), "refusals of POST /b");
    }

    #[test]
    fn routes_are_counted_where_their_names_have_no_room() {
        let (long, get) = ("POST /reservations/{id}/check-in", "GET /folios/{id}");
        let kinds =
            [(LieKind::NeedlessRefusal, long, 0), (LieKind::NeedlessRefusal, get, 0), (LieKind::NoEvents, long, 0)];
        let tally = tally(&[&kinds[..], &[(LieKind::WrongField, get, 0)]].concat());
        assert_eq!(tally.line(70), "refusals of 2 routes; a 2xx without events of 1 route; fields of 1 GET");
        assert!(tally.line(400).starts_with(&format!("refusals of {get}, {long}; a 2xx without events of {long};")));
        assert!((70..200).all(|width| tally.line(width).chars().count() <= width));
    }
}
