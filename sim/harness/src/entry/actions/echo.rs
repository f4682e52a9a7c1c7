//! Makes drawn values often repeat (*echo*) earlier ones of their sequence, such as a refund of exactly what was paid.
//!
//! * No body is edited, so each value is one that its action could draw anyway.
//! * No probability changes: each number is as likely as without an echo, and the numbers of one body are independent.
//! * A function in Rust is given random numbers of earlier bodies. `bus:int` is given the integers of earlier bodies, and may take one.
//! * Values that may be meant to be unique never repeat: a number of a wide range, a function in Lua, a strategy.

use dacapo_properties::scenario::Draw;
use serde_json::Value;

use super::catalogue::{Catalogue, Draft};

/// The chance that a random number is an earlier one, in percent.
const ECHO_PERCENT: u64 = 25;

/// With at most this many choices, values repeat often enough without an echo.
const FEW_CHOICES: u64 = 8;

/// With more choices than this, no two values are equal by chance, and the workload may rely on that.
const MANY_CHOICES: u64 = 1_000_000;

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
        index: usize,
        draw: &mut dyn Draw,
    ) -> Result<Draft, String> {
        let mut echoing = EchoingDraw { draw, earlier: self.numbers.clone(), fresh: &mut self.numbers };
        let draft = catalogue.draft(index, &mut echoing, &self.integers)?;
        self.collect_integers(&draft.body);
        Ok(draft)
    }

    fn collect_integers(&mut self, value: &Value) {
        match value {
            Value::Array(items) => items.iter().for_each(|item| self.collect_integers(item)),
            Value::Object(fields) => fields.values().for_each(|field| self.collect_integers(field)),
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
    /// Collects the numbers that are no echoes, for later bodies.
    fresh: &'a mut Vec<Number>,
}

impl Draw for EchoingDraw<'_> {
    fn below(&mut self, n: u64) -> u64 {
        let value = self.draw.below(n);
        if n <= FEW_CHOICES || n == u64::MAX {
            return value;
        }
        if n <= MANY_CHOICES && !self.earlier.is_empty() && self.draw.chance(ECHO_PERCENT) {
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
