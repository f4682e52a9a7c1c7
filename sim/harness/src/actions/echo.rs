//! Drawn values often repeat earlier ones of their sequence, as a refund of exactly what was paid.
//!
//! * No body is edited, so each value is one that its action could draw anyway.
//! * A body is given earlier random numbers. A function in Lua and a strategy draw from one such number, their seed.
//! * `bus:int` is also given the integers of earlier bodies, and may take one within its bounds.

use dacapo_properties::scenario::Draw;
use serde_json::Value;

use super::catalogue::{Catalogue, Draft};

/// The chance that a random number is an earlier one, in percent.
const ECHO: u64 = 25;

/// Among so few choices, values repeat by themselves.
const FEW: u64 = 8;

/// What the bodies of one sequence have drawn.
#[derive(Default)]
pub(super) struct Echoes {
    numbers: Vec<u64>,
    seeds: Vec<u64>,
    integers: Vec<i64>,
}

impl Echoes {
    pub(super) fn draft(
        &mut self,
        catalogue: &Catalogue<'_>,
        place: usize,
        draw: &mut dyn Draw,
    ) -> Result<Draft, String> {
        let mut echoing = Echoing { draw, numbers: &mut self.numbers, seeds: &mut self.seeds };
        let draft = catalogue.draft(place, &mut echoing, &self.integers)?;
        self.note(&draft.body);
        Ok(draft)
    }

    fn note(&mut self, value: &Value) {
        match value {
            Value::Array(items) => items.iter().for_each(|item| self.note(item)),
            Value::Object(fields) => fields.values().for_each(|field| self.note(field)),
            other => self.integers.extend(other.as_i64()),
        }
    }
}

struct Echoing<'a> {
    draw: &'a mut dyn Draw,
    numbers: &'a mut Vec<u64>,
    seeds: &'a mut Vec<u64>,
}

impl Draw for Echoing<'_> {
    fn below(&mut self, n: u64) -> u64 {
        if n <= FEW {
            return self.draw.below(n);
        }
        let earlier = if n == u64::MAX { &mut *self.seeds } else { &mut *self.numbers };
        if !earlier.is_empty() && self.draw.chance(ECHO) {
            let echo = *self.draw.pick(earlier);
            if echo < n {
                return echo;
            }
        }
        let fresh = self.draw.below(n);
        earlier.push(fresh);
        fresh
    }
}
