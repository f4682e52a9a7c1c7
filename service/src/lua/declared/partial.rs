//! *Partial* tables lack fields until a function reads them. A function cannot tell them from complete ones.
//!
//! * The table of a split state is *lazy*: a field is converted when it is read, and only such fields are converted back.
//!   It has its own copy of the state's parts, so nothing that a function does to it changes the state by itself.
//! * A table with a forgotten value is *guarded*: the value is left out, so that a read of it is noticed.
//! * Whatever uses a whole table, such as `pairs` or `json.encode`, *completes* it first. For a guarded one, that is a read.
//! * A script that bypasses metatables gets no such table; see [`is_possible`].

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use mlua::{Function, IntoLua, Lua, Table, Value as LuaValue};
use serde_json::Value;

use super::words::Words;
use crate::{
    invariants::{FoldState, Key, Parts, forgotten::ANY_ABSENT},
    lua::value::{self, Converter},
};

/// The most lazy tables of one call; further ones are converted whole. `mlua` has room for a million references.
const LAZY_TABLES_MAX: usize = 250_000;
/// Converting single fields costs more. So a table is completed after `SINGLE_FIELDS_MIN` of them, plus 1/16 of its fields.
const SINGLE_FIELDS_MIN: usize = 32;
const FIELDS_PER_SINGLE: usize = 16;

/// The function in the metatable that gives the prelude's `next` its first key. Scripts use that to test for an empty table.
const FIRST: &str = "__first";
/// The function in the metatable by which the prelude's `table.insert` and `table.remove` move all items of a list by one.
const SHIFT: &str = "__shift";

/// Whether all that the script does with a table goes through its metatable.
pub(super) fn is_possible(words: &Words) -> bool {
    !["rawget", "rawset", "rawlen", "getmetatable", "setmetatable"].iter().any(|word| words.has(word))
}

/// The partial tables of the running call.
#[derive(Clone)]
pub(super) struct PartialTables(Arc<Mutex<Tables>>);

/// Each table is identified by its address.
#[derive(Default)]
struct Tables {
    lazy: BTreeMap<usize, Lazy>,
    guarded: BTreeMap<usize, GuardedTable>,
    /// The indexes of the forgotten values that were read.
    read: Vec<usize>,
}

struct Lazy {
    table: Table,
    parts: Parts,
    /// The table that it was read from. `None` for the table of a state.
    parent: Option<Table>,
    /// The keys that were read or written. For those, the Lua table is authoritative.
    touched: BTreeSet<Key>,
    /// The length of a list when it was last asked for.
    length: usize,
    /// Whether its parts have gone into the new state.
    is_stored: bool,
}

struct GuardedTable {
    table: Table,
    /// Its forgotten fields, each with its index in the event.
    fields: Vec<(String, usize)>,
    /// The `__index` function of its previous metatable, which is called for an absent field.
    on_absent: Option<Function>,
}

impl PartialTables {
    pub(super) fn install(lua: &Lua) -> mlua::Result<Self> {
        let (tables, metatable) = (Self(Arc::default()), value::metatable_of_partial(lua));
        let own = tables.clone();
        let index = move |lua: &Lua, (table, key): (Table, LuaValue)| own.lock().get(lua, &table, &key);
        metatable.raw_set("__index", lua.create_function(index)?)?;
        let own = tables.clone();
        let set = move |lua: &Lua, (table, key, value): (Table, LuaValue, LuaValue)| {
            own.lock().touch(lua, &table, &key)?;
            table.raw_set(key, value)
        };
        metatable.raw_set("__newindex", lua.create_function(set)?)?;
        let own = tables.clone();
        metatable
            .raw_set("__len", lua.create_function(move |lua: &Lua, table: Table| own.lock().border(lua, &table))?)?;
        let own = tables.clone();
        metatable.raw_set(FIRST, lua.create_function(move |_, table: Table| own.lock().first_key(&table))?)?;
        let own = tables.clone();
        let shift = move |lua: &Lua, (table, by): (Table, isize)| own.lock().shift(lua, &table, by);
        metatable.raw_set(SHIFT, lua.create_function(shift)?)?;
        let own = tables.clone();
        let complete = move |lua: &Lua, table: LuaValue| own.lock().complete(lua, table.to_pointer() as usize);
        metatable.raw_set(value::COMPLETE, lua.create_function(complete)?)?;
        Ok(tables)
    }

    /// Creates the table of a split state. It is valid until [`end`](Self::end).
    pub(super) fn lazy_table(&self, lua: &Lua, state: &FoldState) -> mlua::Result<LuaValue> {
        self.lock().create(lua, state, None)
    }

    /// Removes the value at a path from the table of an event, so that a read of it is recorded under `index`.
    pub(super) fn guard(&self, lua: &Lua, event: &LuaValue, path: &[String], index: usize) -> mlua::Result<()> {
        let Some((name, above)) = path.split_last() else { return Ok(()) };
        let mut parent = event.clone();
        for name in above {
            parent = parent.as_table().map_or(Ok(LuaValue::Nil), |table| table.raw_get(name.as_str()))?;
        }
        // Otherwise a value above it is guarded already.
        let LuaValue::Table(table) = parent else { return Ok(()) };
        let on_absent = table.metatable().and_then(|former| former.raw_get("__index").ok());
        table.raw_set(name.as_str(), LuaValue::Nil)?;
        table.set_metatable(Some(value::metatable_of_partial(lua)))?;
        let mut tables = self.lock();
        let guarded =
            tables.guarded.entry(address(&table)).or_insert(GuardedTable { table, fields: Vec::new(), on_absent });
        guarded.fields.push((name.clone(), index));
        Ok(())
    }

    /// Returns what the call has made of a state. `table` is that state's table.
    pub(super) fn changed_state(&self, lua: &Lua, table: &LuaValue, state: &FoldState) -> mlua::Result<FoldState> {
        let changed = self.changed_field(&Converter::new(lua), table, None, Some(state), 0);
        // Only converting the whole state reports the path of an error.
        changed.or_else(|_| value::of_lua(lua, table).map(FoldState::from))
    }

    /// Returns the top-level fields of states that the call has touched, and whether each is there. `None` if no state is lazy.
    pub(super) fn touched_names(&self) -> Option<Vec<(String, bool)>> {
        let mut names: Option<Vec<_>> = None;
        for Lazy { table, touched, .. } in self.lock().lazy.values().filter(|lazy| lazy.parent.is_none()) {
            let names = names.get_or_insert_default();
            for key in touched {
                if let Key::Name(name) = key {
                    names.push((name.clone(), has(table, key).unwrap_or_default()));
                }
            }
        }
        names
    }

    /// Ends the call. Returns the indexes of the forgotten values that it has read.
    pub(super) fn end(&self) -> Vec<usize> {
        let Tables { lazy, guarded, read } = std::mem::take(&mut *self.lock());
        for table in lazy.into_values().map(|it| it.table).chain(guarded.into_values().map(|it| it.table)) {
            // Only a read-only table refuses that.
            drop(table.set_metatable(None));
        }
        read
    }

    /// Converts a field of `parent`, which was `former` before the call.
    /// The lock is not held while a value is converted, since that may complete tables.
    fn changed_field(
        &self,
        converter: &Converter<'_>,
        value: &LuaValue,
        parent: Option<&Table>,
        former: Option<&FoldState>,
        depth: usize,
    ) -> mlua::Result<FoldState> {
        let touched = value.as_table().map(|table| self.lock().touched_in_place(table, parent)).transpose()?;
        let Some(TouchedFields { mut parts, fields }) = touched.flatten() else {
            let mut changed = former.cloned().unwrap_or_default();
            changed.assign(converter.convert(value, depth)?);
            return Ok(changed);
        };
        for (key, field) in fields {
            if field.is_nil() {
                parts.remove(&key);
            } else {
                let changed = self.changed_field(converter, &field, value.as_table(), parts.get(&key), depth + 1)?;
                parts.set(key, changed);
            }
        }
        Ok(FoldState::Split(parts))
    }

    fn lock(&self) -> MutexGuard<'_, Tables> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The parts of a lazy table, and its touched fields. Those that are nil are gone.
struct TouchedFields {
    parts: Parts,
    fields: Vec<(Key, LuaValue)>,
}

impl Tables {
    /// Creates the Lua value of a state, or of a field of `parent`.
    fn create(&mut self, lua: &Lua, stored: &FoldState, parent: Option<&Table>) -> mlua::Result<LuaValue> {
        let parts = match stored {
            FoldState::Split(parts) if self.lazy.len() < LAZY_TABLES_MAX => parts.clone(),
            _ => return value::to_lua(lua, &stored.json()),
        };
        let table = lua.create_table()?;
        table.set_metatable(Some(value::metatable_of_partial(lua)))?;
        let (length, parent) = (if parts.is_list() { parts.len() } else { 0 }, parent.cloned());
        let lazy = Lazy { table: table.clone(), parts, parent, touched: BTreeSet::new(), length, is_stored: false };
        self.lazy.insert(address(&table), lazy);
        Ok(LuaValue::Table(table))
    }

    /// Reads a field that the table itself does not have.
    fn get(&mut self, lua: &Lua, table: &Table, key: &LuaValue) -> mlua::Result<LuaValue> {
        if let Some(GuardedTable { fields, on_absent, .. }) = self.guarded.get(&address(table)) {
            // `ANY_ABSENT` stands for every absent field.
            let is_asked = |name: &str| name == ANY_ABSENT || key.as_string().is_some_and(|key| *key == name);
            match (fields.iter().find(|(name, _)| is_asked(name)), on_absent) {
                (Some((_, index)), _) => self.read.push(*index),
                (None, Some(on_absent)) => on_absent.call::<()>((table, key))?,
                (None, None) => {}
            }
        } else if let Some((parts, touched)) = self.touch(lua, table, key)?
            && let Some(stored) = parts.get(&touched)
        {
            table.raw_set(key, self.create(lua, stored, Some(table))?)?;
        }
        table.raw_get(key)
    }

    /// Marks a key of a lazy table as touched, or completes the table. If the key is new, returns it with the table's parts.
    fn touch(&mut self, lua: &Lua, table: &Table, key: &LuaValue) -> mlua::Result<Option<(Parts, Key)>> {
        let Some(Lazy { parts, touched, .. }) = self.lazy.get_mut(&address(table)) else { return Ok(None) };
        let key = match key {
            LuaValue::String(name) if !parts.is_list() => name.to_str().ok().map(|name| Key::Name(name.to_owned())),
            LuaValue::Integer(index @ 1..) if parts.is_list() => Some(Key::Index(*index as usize)),
            _ => None,
        };
        match key.filter(|_| touched.len() < SINGLE_FIELDS_MIN + parts.len() / FIELDS_PER_SINGLE) {
            Some(key) => Ok(touched.insert(key.clone()).then(|| (parts.clone(), key))),
            None => self.complete(lua, address(table)).map(|()| None),
        }
    }

    /// Returns the first key of a lazy table, if it can be found quickly.
    fn first_key(&self, table: &Table) -> mlua::Result<Option<Key>> {
        let lazy = self.lazy.get(&address(table)).filter(|lazy| lazy.touched.len() < SINGLE_FIELDS_MIN);
        let Some(Lazy { parts, touched, .. }) = lazy else { return Ok(None) };
        let stored = parts.keys().find(|key| !touched.contains(key));
        // A touched key that comes earlier wins, if it still has a value.
        for key in touched.iter().take_while(|key| stored.as_ref().is_none_or(|stored| *key < stored)) {
            if has(table, key)? {
                return Ok(Some(key.clone()));
            }
        }
        Ok(stored)
    }

    /// Implements `#`. The result is never the index of a null, so a list that ends with one is completed and left to Lua.
    fn border(&mut self, lua: &Lua, table: &Table) -> mlua::Result<usize> {
        let Some(lazy) = self.lazy.get_mut(&address(table)) else { return Ok(table.raw_len()) };
        let length = lazy.measure()?;
        let last = Key::Index(length);
        if lazy.touched.contains(&last) || !lazy.parts.get(&last).is_some_and(FoldState::is_null) {
            return Ok(length);
        }
        self.complete(lua, address(table)).map(|()| table.raw_len())
    }

    /// Moves all items of a lazy list by 1, which leaves the first place to be set, or by -1, which drops the first item.
    /// Returns false if Lua has to do that.
    fn shift(&mut self, lua: &Lua, table: &Table, by: isize) -> mlua::Result<bool> {
        let length = self.border(lua, table)?;
        let lazy = self.lazy.get_mut(&address(table)).filter(|lazy| length > 0 && lazy.parts.len() > 0);
        let Some(lazy) = lazy else { return Ok(false) };
        let mut items = Vec::new();
        for key in &lazy.touched {
            match (key, table.raw_get::<LuaValue>(key)?) {
                (Key::Index(index), item) if *index <= length || item.is_nil() => items.push((*index, item)),
                // An item beyond a hole stays where it is.
                _ => return Ok(false),
            }
        }
        for key in std::mem::take(&mut lazy.touched) {
            table.raw_set(key, LuaValue::Nil)?;
        }
        for (index, item) in items {
            if let moved @ 1.. = index.saturating_add_signed(by) {
                lazy.touched.insert(Key::Index(moved));
                table.raw_set(moved, item)?;
            }
        }
        lazy.length = length.saturating_add_signed(by);
        if by < 0 {
            lazy.parts.remove_first();
        } else {
            lazy.parts.insert_first(Value::Bool(false).into());
        }
        Ok(true)
    }

    fn complete(&mut self, lua: &Lua, address: usize) -> mlua::Result<()> {
        if let Some(GuardedTable { table, fields, .. }) = self.guarded.remove(&address) {
            self.read.extend(fields.into_iter().map(|(_, index)| index));
            return table.set_metatable(None);
        }
        let Some(Lazy { table, parts, touched, .. }) = self.lazy.remove(&address) else { return Ok(()) };
        let LuaValue::Table(whole) = value::to_lua(lua, &FoldState::Split(parts).json())? else { return Ok(()) };
        for key in &touched {
            whole.raw_set(key, LuaValue::Nil)?;
        }
        whole.for_each(|key: LuaValue, field: LuaValue| table.raw_set(key, field))?;
        table.set_metatable(whole.metatable())
    }

    /// Returns `None` unless the table is lazy, is still in its parent, and is still an object or a list without holes.
    /// A second reference to it gets `None` too, so that every copy counts towards the limit of memory.
    fn touched_in_place(&mut self, table: &Table, parent: Option<&Table>) -> mlua::Result<Option<TouchedFields>> {
        let lazy = self.lazy.get_mut(&address(table)).filter(|lazy| lazy.parent.as_ref() == parent && !lazy.is_stored);
        let Some(lazy) = lazy else { return Ok(None) };
        lazy.is_stored = true;
        let length = lazy.measure()?;
        let mut fields = Vec::new();
        for key in &lazy.touched {
            let field: LuaValue = table.raw_get(key)?;
            // A nil within the list, or an item beyond its end, makes a hole.
            if matches!(key, Key::Index(index) if (*index <= length) == field.is_nil()) {
                return Ok(None);
            }
            fields.push((key.clone(), field));
        }
        Ok(Some(TouchedFields { parts: lazy.parts.clone(), fields }))
    }
}

impl Lazy {
    /// Returns the length of a list, with the items that the call has appended or removed at its end.
    fn measure(&mut self) -> mlua::Result<usize> {
        while has(&self.table, &Key::Index(self.length + 1))? {
            self.length += 1;
        }
        while self.touched.contains(&Key::Index(self.length)) && !has(&self.table, &Key::Index(self.length))? {
            self.length -= 1;
        }
        Ok(self.length)
    }
}

impl IntoLua for &Key {
    fn into_lua(self, lua: &Lua) -> mlua::Result<LuaValue> {
        match self {
            Key::Index(index) => index.into_lua(lua),
            Key::Name(name) => name.as_str().into_lua(lua),
        }
    }
}

impl IntoLua for Key {
    fn into_lua(self, lua: &Lua) -> mlua::Result<LuaValue> {
        (&self).into_lua(lua)
    }
}

/// Whether the Lua table itself has a value under this key.
fn has(table: &Table, key: &Key) -> mlua::Result<bool> {
    table.raw_get(key).map(|field: LuaValue| !field.is_nil())
}

fn address(table: &Table) -> usize {
    table.to_pointer() as usize
}
