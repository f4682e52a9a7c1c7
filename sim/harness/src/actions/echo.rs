//! Drawn values often repeat earlier ones of their sequence, as a refund of exactly what was paid.
//!
//! * No body is edited, so each value is one that its action could draw anyway.
//! * A function in Rust is given earlier random numbers. `bus:int` is given the integers of earlier bodies, and may take one.
//! * What may be meant to be unique never repeats: a number of a wide range, a function in Lua, a strategy.

use dacapo_properties::scenario::Draw;
use serde_json::Value;

use super::catalogue::{Catalogue, Draft};

/// The chance that a random number is an earlier one, in percent.
const ECHO: u64 = 25;

/// Among so few choices, values repeat by themselves.
const FEW: u64 = 8;

/// Among more, no two values are equal by chance, and the workload may rely on that.
const MANY: u64 = 1_000_000;

/// What the bodies of one sequence have drawn.
#[derive(Default)]
pub(super) struct Echoes {
    numbers: Vec<u64>,
    integers: Vec<i64>,
}

impl Echoes {
    pub(super) fn draft(
        &mut self,
        catalogue: &Catalogue<'_>,
        place: usize,
        draw: &mut dyn Draw,
    ) -> Result<Draft, String> {
        let mut echoing = Echoing { draw, numbers: &mut self.numbers };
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
}

impl Draw for Echoing<'_> {
    fn below(&mut self, n: u64) -> u64 {
        if n <= FEW || n == u64::MAX {
            return self.draw.below(n);
        }
        let earlier = &mut *self.numbers;
        if n <= MANY && !earlier.is_empty() && self.draw.chance(ECHO) {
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
