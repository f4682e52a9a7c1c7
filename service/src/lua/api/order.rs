//! Defines the deterministic order in which `pairs` and `next` visit keys: numbers, then strings, then `false` and `true`.

use std::{cmp::Ordering, ops::Range};

use mlua::{Error, Lua, Table, Value as LuaValue};

use super::fail;
use crate::lua::stack::{self, Item, StackFull};

/// The keys of a table. All strings share one buffer, since every loop over a table collects its keys.
#[derive(Default)]
struct Keys {
    numbers: Vec<Number>,
    texts: Vec<Range<usize>>,
    bytes: Vec<u8>,
    booleans: Vec<bool>,
    has_other_kind: bool,
}

/// A numeric key. The second field orders integers beyond 2⁵³ that round to the same float.
#[derive(PartialEq, PartialOrd)]
struct Number(f64, i64, Kind);

#[derive(PartialEq, PartialOrd)]
enum Kind {
    Integer,
    Float,
}

/// Returns the keys of a table as a sorted list.
pub(super) fn keys(lua: &Lua, table: Table) -> mlua::Result<Table> {
    let mut keys = Keys::default();
    let read = stack::read(lua, &LuaValue::Table(table), |item| {
        let Item::Table(table) = item else { return Ok(()) };
        table.for_each(|key, _| {
            keys.add(key);
            Ok(())
        })
    })?;
    read.map_err(|StackFull| Error::MemoryError(String::new()))?;
    if keys.has_other_kind {
        let why = "a table whose keys are tables or functions has no order to walk it in";
        return fail(lua, format!("{why}; use texts or numbers as keys"));
    }
    stack::list_of_keys(lua, &keys.sorted())
}

impl Keys {
    fn add(&mut self, key: Item<'_>) {
        match key {
            Item::Integer(number) => self.numbers.push(Number(number as f64, number, Kind::Integer)),
            Item::Float(number) => self.numbers.push(Number(number, number as i64, Kind::Float)),
            Item::Text(text) => {
                self.texts.push(self.bytes.len()..self.bytes.len() + text.len());
                self.bytes.extend_from_slice(text);
            }
            Item::Boolean(truth) => self.booleans.push(truth),
            Item::Nil | Item::Table(_) | Item::Other(_) => self.has_other_kind = true,
        }
    }

    fn sorted(&mut self) -> Vec<Item<'_>> {
        let Self { numbers, texts, bytes, booleans, .. } = self;
        numbers.sort_unstable_by(|one, other| one.partial_cmp(other).unwrap_or(Ordering::Equal));
        texts.sort_unstable_by_key(|text| &bytes[text.clone()]);
        booleans.sort_unstable();
        let mut sorted = Vec::with_capacity(numbers.len() + texts.len() + booleans.len());
        sorted.extend(numbers.iter().map(|Number(float, integer, kind)| match kind {
            Kind::Integer => Item::Integer(*integer),
            Kind::Float => Item::Float(*float),
        }));
        sorted.extend(texts.iter().map(|text| Item::Text(&bytes[text.clone()])));
        sorted.extend(booleans.iter().copied().map(Item::Boolean));
        sorted
    }
}
