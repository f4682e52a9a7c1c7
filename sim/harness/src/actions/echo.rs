//! Drawn values often repeat earlier ones of their sequence, as a refund of exactly what was paid.
//!
//! * No body is edited, so each value is one that its action could draw anyway.
//! * No chance changes: each number is as likely as it would be without an echo, and the numbers of one body are independent.
//! * A function in Rust is given random numbers of earlier bodies. `bus:int` is given the integers of earlier bodies, and may take one.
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
    numbers: Vec<Number>,
    integers: Vec<i64>,
}

impl Echoes {
    pub(super) fn draft(
        &mut self,
        catalogue: &Catalogue<'_>,
        place: usize,
        draw: &mut dyn Draw,
    ) -> Result<Draft, String> {
        let mut echoing = EchoingDraw { draw, earlier: self.numbers.clone(), fresh: &mut self.numbers };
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

/// A random number, and the bound below which it was drawn.
#[derive(Clone, Copy)]
struct Number {
    value: u64,
    bound: u64,
}

/// Draws the numbers of one body.
struct EchoingDraw<'a> {
    draw: &'a mut dyn Draw,
    /// The numbers of earlier bodies that this one has not taken yet.
    earlier: Vec<Number>,
    fresh: &'a mut Vec<Number>,
}

impl Draw for EchoingDraw<'_> {
    fn below(&mut self, n: u64) -> u64 {
        let value = self.draw.below(n);
        if n <= FEW || n == u64::MAX {
            return value;
        }
        if n <= MANY && !self.earlier.is_empty() && self.draw.chance(ECHO) {
            let echo = self.earlier.swap_remove(self.draw.below(self.earlier.len() as u64) as usize);
            // Both are uniform where their ranges overlap, so there one can stand for the other.
            if echo.value < n && value < echo.bound {
                return echo.value;
            }
        }
        self.fresh.push(Number { value, bound: n });
        value
    }
}
