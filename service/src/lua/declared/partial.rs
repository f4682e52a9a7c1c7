//! *Partial* tables lack fields until a function reads them. A function cannot tell them from complete ones.
//!
//! * A large table of a state is *lazy*: a field is converted when it is read, and only such fields are converted back.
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
use crate::{invariants::forgotten::ANY_ABSENT, lua::value};

/// A table with more values than this, at any depth, is lazy.
const WHOLE_VALUES_MAX: usize = 64;
/// Tables below this depth are converted whole.
const DEPTH_MAX: usize = 6;
/// Converting single fields costs more. So a table is completed after `SINGLE_FIELDS_MIN` of them, plus 1/16 of its fields.
const SINGLE_FIELDS_MIN: usize = 32;
const FIELDS_PER_SINGLE: usize = 16;

/// The function in the metatable that gives the prelude's `next` its first key. Scripts use that to test for an empty table.
const FIRST: &str = "__first";

/// Whether all that the script does with a table goes through its metatable.
pub(super) fn is_possible(words: &Words) -> bool {
    !["rawget", "rawset", "rawlen", "getmetatable", "setmetatable"].iter().any(|word| words.has(word))
}

pub(super) fn is_large(state: &Value) -> bool {
    fn fits(value: &Value, room: &mut usize) -> bool {
        let Some(left) = room.checked_sub(1) else { return false };
        *room = left;
        match value {
            Value::Array(items) => items.iter().all(|item| fits(item, room)),
            Value::Object(fields) => fields.values().all(|field| fits(field, room)),
            _ => true,
        }
    }
    let mut room = WHOLE_VALUES_MAX;
    !fits(state, &mut room)
}

/// The partial tables of the running call.
#[derive(Clone)]
pub(super) struct PartialTables(Arc<Mutex<Tables>>);

/// Each table is identified by its address.
#[derive(Default)]
struct Tables {
    /// The state as it was before the call.
    state: Value,
    lazy: BTreeMap<usize, Lazy>,
    guarded: BTreeMap<usize, GuardedTable>,
    /// The indexes of the forgotten values that were read.
    read: Vec<usize>,
}

struct Lazy {
    table: Table,
    /// The table's path in the state.
    path: Vec<Key>,
    /// The keys that were read or written. For those, the Lua table is authoritative.
    touched: BTreeSet<Key>,
}

struct GuardedTable {
    table: Table,
    /// Its forgotten fields, each with its index in the event.
    fields: Vec<(String, usize)>,
    /// The `__index` function of its previous metatable, which is called for an absent field.
    on_absent: Option<Function>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    /// A list index, counted from 1.
    Index(usize),
    Name(String),
}

/// What a call has done at one path of a state.
pub(super) struct Change(Vec<Key>, Edit);

enum Edit {
    Set(Value),
    Remove,
    Resize(usize),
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
        let complete = move |lua: &Lua, table: LuaValue| own.lock().complete(lua, table.to_pointer() as usize);
        metatable.raw_set(value::COMPLETE, lua.create_function(complete)?)?;
        Ok(tables)
    }

    /// Creates the table of a large state, and holds the state until [`take_state`](Self::take_state).
    pub(super) fn lend(&self, lua: &Lua, state: &mut Value) -> mlua::Result<LuaValue> {
        let mut tables = self.lock();
        tables.state = state.take();
        tables.create(lua, Vec::new())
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

    /// Returns the changes that the call has made to the lent state. `table` is that state's table.
    pub(super) fn changes(&self, lua: &Lua, table: &LuaValue) -> mlua::Result<Vec<Change>> {
        let mut changes = Vec::new();
        if self.collect(lua, table, Vec::new(), &mut changes).is_ok() {
            return Ok(changes);
        }
        // Only converting the whole state reports the path of an error.
        Ok(vec![Change(Vec::new(), Edit::Set(value::of_lua(lua, table)?))])
    }

    /// Returns the top-level fields of the lent state that the call has touched. `None` if its table was completed.
    pub(super) fn touched_names(&self) -> Option<Vec<String>> {
        let tables = self.lock();
        let top = tables.lazy.values().find(|lazy| lazy.path.is_empty())?;
        let name = |key: &Key| if let Key::Name(name) = key { Some(name.clone()) } else { None };
        Some(top.touched.iter().filter_map(name).collect())
    }

    /// Gives the lent state back, with these changes.
    pub(super) fn take_state(&self, changes: Vec<Change>) -> Value {
        let mut state = self.lock().state.take();
        for change in changes {
            change.apply_to(&mut state);
        }
        state
    }

    /// Ends the call. Returns the indexes of the forgotten values that it has read.
    pub(super) fn end(&self) -> Vec<usize> {
        let Tables { lazy, guarded, read, .. } = std::mem::take(&mut *self.lock());
        for table in lazy.into_values().map(|it| it.table).chain(guarded.into_values().map(|it| it.table)) {
            // Only a read-only table refuses that.
            drop(table.set_metatable(None));
        }
        read
    }

    /// The lock is not held while a value is converted, since that may complete tables.
    fn collect(&self, lua: &Lua, value: &LuaValue, path: Vec<Key>, changes: &mut Vec<Change>) -> mlua::Result<()> {
        let touched = value.as_table().map(|table| self.lock().touched_in_place(table, &path)).transpose()?;
        let Some(TouchedFields { fields, length }) = touched.flatten() else {
            changes.push(Change(path, Edit::Set(value::of_lua(lua, value)?)));
            return Ok(());
        };
        changes.extend(length.map(|length| Change(path.clone(), Edit::Resize(length))));
        for (key, field) in fields {
            let below = [&path[..], &[key]].concat();
            if field.is_nil() {
                changes.push(Change(below, Edit::Remove));
            } else {
                self.collect(lua, &field, below, changes)?;
            }
        }
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, Tables> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The touched fields of a lazy table, and its length if it is a list.
struct TouchedFields {
    fields: Vec<(Key, LuaValue)>,
    length: Option<usize>,
}

impl Tables {
    /// Creates the Lua value at a path of the state.
    fn create(&mut self, lua: &Lua, path: Vec<Key>) -> mlua::Result<LuaValue> {
        let stored = get_at(&self.state, &path);
        if path.len() > DEPTH_MAX || !is_large(stored) {
            return value::to_lua(lua, stored);
        }
        let table = lua.create_table()?;
        table.set_metatable(Some(value::metatable_of_partial(lua)))?;
        self.lazy.insert(address(&table), Lazy { table: table.clone(), path, touched: BTreeSet::new() });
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
        } else if let Some(path) = self.touch(lua, table, key)? {
            table.raw_set(key, self.create(lua, path)?)?;
        }
        table.raw_get(key)
    }

    /// Marks a key of a lazy table as touched, or completes the table. Returns the path of the field if the key is new.
    fn touch(&mut self, lua: &Lua, table: &Table, key: &LuaValue) -> mlua::Result<Option<Vec<Key>>> {
        let Some(lazy) = self.lazy.get_mut(&address(table)) else { return Ok(None) };
        let (key, size) = match (get_at(&self.state, &lazy.path), key) {
            (Value::Object(fields), LuaValue::String(name)) => {
                (name.to_str().ok().map(|name| Key::Name(name.to_owned())), fields.len())
            }
            (Value::Array(items), LuaValue::Integer(index @ 1..)) => (Some(Key::Index(*index as usize)), items.len()),
            _ => (None, 0),
        };
        match key.filter(|_| lazy.touched.len() < SINGLE_FIELDS_MIN + size / FIELDS_PER_SINGLE) {
            Some(key) => Ok(lazy.touched.insert(key.clone()).then(|| [&lazy.path[..], &[key]].concat())),
            None => self.complete(lua, address(table)).map(|()| None),
        }
    }

    /// Returns the first key of a lazy table, if it can be found quickly.
    fn first_key(&self, table: &Table) -> mlua::Result<Option<Key>> {
        let lazy = self.lazy.get(&address(table)).filter(|lazy| lazy.touched.len() < SINGLE_FIELDS_MIN);
        let Some(Lazy { path, touched, .. }) = lazy else { return Ok(None) };
        let is_untouched = |(key, field): &(Key, &Value)| !field.is_null() && !touched.contains(key);
        let stored = match get_at(&self.state, path) {
            Value::Object(fields) => fields.iter().map(|(name, it)| (Key::Name(name.clone()), it)).find(is_untouched),
            Value::Array(items) => (1..).map(Key::Index).zip(items).find(is_untouched),
            _ => None,
        };
        let stored = stored.map(|(key, _)| key);
        // A touched key that comes earlier wins, if it still has a value.
        for key in touched.iter().take_while(|key| stored.as_ref().is_none_or(|stored| *key < stored)) {
            if !table.raw_get::<LuaValue>(key)?.is_nil() {
                return Ok(Some(key.clone()));
            }
        }
        Ok(stored)
    }

    /// Implements `#`. The result is never the index of a null, so a list that ends with one is completed and left to Lua.
    fn border(&mut self, lua: &Lua, table: &Table) -> mlua::Result<usize> {
        let length = self.length(table)?;
        let is_null = |lazy: &Lazy| {
            !lazy.touched.contains(&Key::Index(length)) && get_at(&self.state, &lazy.path)[length - 1].is_null()
        };
        if length == 0 || !self.lazy.get(&address(table)).is_some_and(is_null) {
            return Ok(length);
        }
        self.complete(lua, address(table)).map(|()| table.raw_len())
    }

    /// The stored length of a lazy list, with the items that the call has appended or removed at its end.
    fn length(&self, table: &Table) -> mlua::Result<usize> {
        let Some(Lazy { path, touched, .. }) = self.lazy.get(&address(table)) else { return Ok(table.raw_len()) };
        let mut length = get_at(&self.state, path).as_array().map_or(0, Vec::len);
        let has = |index: usize| table.raw_get(index).map(|item: LuaValue| !item.is_nil());
        while has(length + 1)? {
            length += 1;
        }
        while touched.contains(&Key::Index(length)) && !has(length)? {
            length -= 1;
        }
        Ok(length)
    }

    fn complete(&mut self, lua: &Lua, address: usize) -> mlua::Result<()> {
        if let Some(GuardedTable { table, fields, .. }) = self.guarded.remove(&address) {
            self.read.extend(fields.into_iter().map(|(_, index)| index));
            return table.set_metatable(None);
        }
        let Some(Lazy { table, path, touched }) = self.lazy.remove(&address) else { return Ok(()) };
        let LuaValue::Table(whole) = value::to_lua(lua, get_at(&self.state, &path))? else { return Ok(()) };
        for key in &touched {
            whole.raw_set(key, LuaValue::Nil)?;
        }
        whole.for_each(|key: LuaValue, field: LuaValue| table.raw_set(key, field))?;
        table.set_metatable(whole.metatable())
    }

    /// Returns `None` unless the table is lazy, has this path, and is still an object or a list without holes.
    fn touched_in_place(&self, table: &Table, path: &[Key]) -> mlua::Result<Option<TouchedFields>> {
        let Some(lazy) = self.lazy.get(&address(table)).filter(|lazy| lazy.path == path) else { return Ok(None) };
        let length = get_at(&self.state, path).is_array().then(|| self.length(table)).transpose()?;
        let mut fields = Vec::new();
        for key in &lazy.touched {
            let field: LuaValue = table.raw_get(key)?;
            match (key, length) {
                // A nil within the list, or an item beyond its end, makes a hole.
                (Key::Index(index), Some(length)) if (*index <= length) == field.is_nil() => return Ok(None),
                // An item that was removed at the end is covered by the new length.
                (Key::Index(_), _) if field.is_nil() => {}
                _ => fields.push((key.clone(), field)),
            }
        }
        Ok(Some(TouchedFields { fields, length }))
    }
}

impl Change {
    /// The changes above this one are applied first, so its parent exists.
    fn apply_to(self, state: &mut Value) {
        let Self(mut path, edit) = self;
        let removed = if matches!(edit, Edit::Remove) { path.pop() } else { None };
        let target = path.iter().fold(state, |value, key| match key {
            Key::Index(index) => &mut value[index - 1],
            Key::Name(name) => &mut value[name],
        });
        match (edit, target, removed) {
            (Edit::Set(value), target, _) => *target = value,
            (Edit::Resize(length), Value::Array(items), _) => items.resize(length, Value::Null),
            (Edit::Remove, Value::Object(fields), Some(Key::Name(name))) => drop(fields.remove(&name)),
            _ => debug_assert!(false, "only a list is resized, and only an object loses a field"),
        }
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

/// The value at a path; null if there is none.
fn get_at<'a>(state: &'a Value, path: &[Key]) -> &'a Value {
    path.iter().fold(state, |value, key| match key {
        Key::Index(index) => &value[index - 1],
        Key::Name(name) => &value[name],
    })
}

fn address(table: &Table) -> usize {
    table.to_pointer() as usize
}
