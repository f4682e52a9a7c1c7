//! Finds the variables that the functions of a script use, and whether they have changed since the script was loaded.
//!
//! * A function uses its upvalues and the globals that it names, and all that the functions in those use.
//! * A function that reads only some fields of a table uses only those. Each such *view* of a variable has its own number.
//! * Variables are numbered in a fixed order, so a number means the same in every interpreter of a script.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::digest::digest_of;
use mlua::{Function, Lua, Table, Value as LuaValue};

use super::words::Words;
use crate::lua::{stack, vm::Vm};

/// Tables below this depth are not inspected.
const DEPTH_MAX: usize = 8;

/// The tables of the sandbox. They are large, and no script keeps its data in them.
const LIBRARIES: [&str; 13] =
    ["_G", "_ENV", "bus", "redis", "log", "json", "decimal", "os", "math", "string", "table", "utf8", "coroutine"];

#[derive(Default)]
pub(super) struct Variables {
    list: Vec<Variable>,
}

struct Variable {
    name: String,
    identity: Identity,
    /// The fields that this view uses. `None` if it uses the whole value.
    fields: Option<BTreeSet<String>>,
    /// The closure and the index of an upvalue; none for a global.
    upvalue: Option<(Function, u8)>,
    first_digest: u64,
}

#[derive(PartialEq, Eq)]
enum Identity {
    Upvalue(usize),
    Global(String),
}

/// The variables and functions that a group of functions uses.
#[derive(Default)]
pub(super) struct Uses {
    /// The number of each variable, with the addresses of the closures that name it.
    pub(super) variables: BTreeMap<usize, BTreeSet<usize>>,
    pub(super) functions: Vec<Function>,
}

impl Variables {
    /// Finds what these functions use, and numbers the variables that are new.
    pub(super) fn used_by(&mut self, lua: &Lua, words: &Words, roots: Vec<Function>) -> Uses {
        let (mut uses, mut visited) = (Uses::default(), BTreeSet::new());
        let mut unvisited: Vec<LuaValue> = roots.into_iter().map(LuaValue::Function).collect();
        while let Some(value) = unvisited.pop() {
            let address = value.to_pointer() as usize;
            match value {
                LuaValue::Table(table) if visited.insert(address) => {
                    let inner = sorted_fields(&table).into_iter().map(|(_, value)| value);
                    unvisited.extend(inner.filter(|value| value.is_table() || value.is_function()));
                }
                LuaValue::Function(function) if is_of_script(&function) && visited.insert(address) => {
                    for number in self.named_by(lua, words, &function) {
                        let value = self.list[number].value(lua);
                        if !value.is_function() {
                            uses.variables.entry(number).or_default().insert(address);
                        }
                        unvisited.push(value);
                    }
                    uses.functions.push(function);
                }
                _ => {}
            }
        }
        uses
    }

    /// Returns the addresses of the closures in `uses` that name a variable, in any view.
    pub(super) fn closures(&self, uses: &Uses, number: usize) -> BTreeSet<usize> {
        let views =
            uses.variables.iter().filter(|(other, _)| self.list[**other].identity == self.list[number].identity);
        views.flat_map(|(_, closures)| closures).copied().collect()
    }

    pub(super) fn name(&self, number: usize) -> &str {
        &self.list[number].name
    }

    /// Returns the numbers of the changed variables, each paired with `function`, which runs in this interpreter.
    pub(super) fn changed_by(&self, function: &str, vm: &Vm) -> Vec<(String, usize)> {
        let changed = self.list.iter().enumerate().filter(|(_, it)| it.digest(vm.lua()) != it.first_digest);
        changed.map(|(number, _)| (function.to_owned(), number)).collect()
    }

    /// Returns the numbers of the upvalues and globals that a function names. Lua reaches globals through the upvalue `_ENV`.
    fn named_by(&mut self, lua: &Lua, words: &Words, function: &Function) -> Vec<usize> {
        let view = |identity, name: &str, upvalue| {
            let fields = words.fields_in(function, name);
            Variable { name: name.to_owned(), identity, fields, upvalue, first_digest: 0 }
        };
        let mut numbers = Vec::new();
        for index in 1..=u8::MAX {
            let Some((name, address, _)) = stack::upvalue(lua, function, index) else { break };
            if name != "_ENV" {
                numbers
                    .push(self.intern(lua, view(Identity::Upvalue(address), &name, Some((function.clone(), index)))));
                continue;
            }
            for name in words.variables_in(function) {
                let is_global = lua.globals().raw_get::<LuaValue>(name).is_ok_and(|value| !value.is_nil());
                let is_of_sandbox = LIBRARIES.contains(&name) || name.starts_with("HTTP_");
                if (is_global || words.may_be_global(name)) && !is_of_sandbox {
                    numbers.push(self.intern(lua, view(Identity::Global(name.to_owned()), name, None)));
                }
            }
        }
        numbers
    }

    fn intern(&mut self, lua: &Lua, variable: Variable) -> usize {
        let known = self.list.iter().position(|it| it.identity == variable.identity && it.fields == variable.fields);
        known.unwrap_or_else(|| {
            self.list.push(Variable { first_digest: variable.digest(lua), ..variable });
            self.list.len() - 1
        })
    }
}

impl Variable {
    fn value(&self, lua: &Lua) -> LuaValue {
        let value = match &self.upvalue {
            Some((function, index)) => stack::upvalue(lua, function, *index).map(|(.., value)| value),
            None => lua.globals().raw_get(self.name.as_str()).ok(),
        };
        value.unwrap_or(LuaValue::Nil)
    }

    fn digest(&self, lua: &Lua) -> u64 {
        let (value, visited) = (self.value(lua), &mut BTreeSet::new());
        let (LuaValue::Table(table), Some(fields)) = (&value, &self.fields) else { return digest(&value, 0, visited) };
        let values = fields.iter().map(|field| table.raw_get(field.as_str()).unwrap_or(LuaValue::Nil));
        values.fold(0, |sum, value| digest_of(sum, &digest(&value, 1, visited)))
    }
}

/// Only the chunks of the script and its modules have names that begin with `@`.
fn is_of_script(function: &Function) -> bool {
    function.info().source.is_some_and(|source| source.starts_with('@'))
}

/// Each type has a seed of its own.
fn digest(value: &LuaValue, depth: usize, visited: &mut BTreeSet<usize>) -> u64 {
    match value {
        LuaValue::Table(table) if depth < DEPTH_MAX && visited.insert(table.to_pointer() as usize) => {
            let fields = sorted_fields(table).into_iter();
            fields.fold(0, |sum, (key, value)| digest_of(sum, &(key, digest(&value, depth + 1, visited))))
        }
        LuaValue::String(text) => digest_of(1, &text.as_bytes().to_vec()),
        LuaValue::Integer(number) => digest_of(2, number),
        LuaValue::Number(number) => digest_of(3, &number.to_bits()),
        LuaValue::Boolean(truth) => digest_of(4, truth),
        other => digest_of(5, &other.type_name()),
    }
}

/// Returns the fields of a table, sorted by the digests of their keys. Lua's own order differs between interpreters.
fn sorted_fields(table: &Table) -> Vec<(u64, LuaValue)> {
    let pairs = table.pairs::<LuaValue, LuaValue>().flatten();
    let mut fields: Vec<_> = pairs.map(|(key, value)| (digest(&key, DEPTH_MAX, &mut BTreeSet::new()), value)).collect();
    fields.sort_by_key(|(key, _)| *key);
    fields
}
