//! Reads and builds Lua tables directly on the interpreter's stack, through the C API.
//!
//! Every `redis:get` and `redis:set` converts a whole value. `mlua` takes a lock and a reference for each name and each
//! field, which costs several times as much as the conversion. What the values mean is in [`value`](super::value).
#![expect(unsafe_code, reason = "the interpreter's stack is reached through C")]

use std::{
    ffi::{CStr, c_int, c_void},
    marker::PhantomData,
    slice,
};

use mlua::{Lua, ffi};

/// A value on the stack. It is valid for as long as it is there.
#[derive(Clone, Copy)]
pub(super) enum Item<'a> {
    /// Also `json.null`.
    Nil,
    Boolean(bool),
    Integer(i64),
    Float(f64),
    Text(&'a [u8]),
    Table(Table<'a>),
    /// Any other value, with the name of its type.
    Other(&'a str),
}

/// A table on the stack. Reading it runs no code of the script, and raises no error of Lua.
#[derive(Clone, Copy)]
pub(super) struct Table<'a> {
    state: *mut ffi::lua_State,
    /// Its stack index, counted from the bottom.
    index: c_int,
    borrow: PhantomData<&'a ()>,
}

/// The stack cannot grow within the script's limit of memory.
pub(super) struct StackFull;

/// Puts a value on the stack, and passes it to `visit`.
pub(super) fn read<R>(lua: &Lua, value: &mlua::Value, visit: impl FnOnce(Item<'_>) -> R) -> mlua::Result<R> {
    let mut result = None;
    // SAFETY: the value is on the top, and stays until `visit` has returned.
    unsafe { lua.exec_raw::<()>(value, |state| result = Some(visit(item(state, ffi::lua_gettop(state))))) }?;
    Ok(result.expect("the function was called"))
}

/// # Safety
/// A value must be at this stack index for as long as the item lives.
unsafe fn item<'a>(state: *mut ffi::lua_State, index: c_int) -> Item<'a> {
    // SAFETY: each function is called for its own type, so none converts, allocates or fails.
    unsafe {
        match ffi::lua_type(state, index) {
            ffi::LUA_TNIL => Item::Nil,
            ffi::LUA_TLIGHTUSERDATA if ffi::lua_touserdata(state, index).is_null() => Item::Nil,
            ffi::LUA_TBOOLEAN => Item::Boolean(ffi::lua_toboolean(state, index) != 0),
            ffi::LUA_TNUMBER if ffi::lua_isinteger(state, index) != 0 => {
                Item::Integer(ffi::lua_tointeger(state, index))
            }
            ffi::LUA_TNUMBER => Item::Float(ffi::lua_tonumber(state, index)),
            ffi::LUA_TSTRING => {
                let mut length = 0;
                let bytes = ffi::lua_tolstring(state, index, &raw mut length);
                Item::Text(slice::from_raw_parts(bytes.cast(), length))
            }
            ffi::LUA_TTABLE => Item::Table(Table { state, index, borrow: PhantomData }),
            other => Item::Other(CStr::from_ptr(ffi::lua_typename(state, other)).to_str().unwrap_or_default()),
        }
    }
}

impl Table<'_> {
    /// The address that identifies the table.
    pub(super) fn address(self) -> *const c_void {
        // SAFETY: a `Table` is only lent to a closure, and its table stays at `index` until that returns.
        unsafe { ffi::lua_topointer(self.state, self.index) }
    }

    /// Its length as a list.
    pub(super) fn length(self) -> usize {
        // SAFETY: a `Table` is only lent to a closure, and its table stays at `index` until that returns.
        unsafe { ffi::lua_rawlen(self.state, self.index) }
    }

    /// Calls `visit` with each key and its value, until that fails.
    pub(super) fn for_each<E: From<StackFull>>(
        self,
        mut visit: impl FnMut(Item<'_>, Item<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let Self { state, index, .. } = self;
        // SAFETY: there is room for key and value. `visit` leaves the stack as it was, and cannot change the table.
        self.with_room(|free| unsafe {
            ffi::lua_pushnil(state);
            while ffi::lua_next(state, index) != 0 {
                visit(item(state, free), item(state, free + 1))?;
                ffi::lua_settop(state, free);
            }
            Ok(())
        })?
    }

    /// Calls `visit` with the metatable, if there is one.
    pub(super) fn meta<R>(self, visit: impl FnOnce(Table<'_>) -> R) -> Result<Option<R>, StackFull> {
        self.with_room(|free| {
            // SAFETY: `with_room` has made room for the metatable, and takes it off again.
            let has_one = unsafe { ffi::lua_getmetatable(self.state, self.index) } != 0;
            has_one.then(|| visit(Table { index: free, ..self }))
        })
    }

    /// Reserves two slots on top of the stack while `work` runs, and passes it the index of the first.
    fn with_room<R>(self, work: impl FnOnce(c_int) -> R) -> Result<R, StackFull> {
        // SAFETY: `lua_checkstack` raises no error. The top is set back to where it was, so only what `work` has put
        // there is taken off.
        unsafe {
            if ffi::lua_checkstack(self.state, 2) == 0 {
                return Err(StackFull);
            }
            let top = ffi::lua_gettop(self.state);
            let result = work(top + 1);
            ffi::lua_settop(self.state, top);
            Ok(result)
        }
    }
}

/// The input of `create`. It borrows its data, so that a Lua table can be built without building JSON first.
#[derive(Clone, Copy)]
pub(super) enum ValueRef<'a> {
    Json(&'a serde_json::Value),
    List(&'a [serde_json::Value]),
    Integer(i64),
    Text(&'a str),
    Object(&'a [(&'a str, ValueRef<'a>)]),
}

/// Creates a Lua value. A list gets `mark` as its metatable. A list with nulls gets the metatable that `nulls_meta` returns
/// for its length and the number of its non-null items.
pub(super) fn create(
    lua: &Lua,
    value: ValueRef<'_>,
    mark: &mlua::Table,
    nulls_meta: &mlua::Function,
) -> mlua::Result<mlua::Value> {
    // SAFETY: the two arguments are at the indices 1 and 2; the value replaces them.
    unsafe {
        lua.exec_raw((mark, nulls_meta), |state| {
            push_borrowed(state, value);
            ffi::lua_replace(state, 1);
            ffi::lua_settop(state, 1);
        })
    }
}

/// # Safety
/// As for [`push`].
unsafe fn push_borrowed(state: *mut ffi::lua_State, value: ValueRef<'_>) {
    // SAFETY: a table makes room for what is put above it. An error of Lua jumps over these frames, which own nothing.
    unsafe {
        match value {
            ValueRef::Json(json) => push(state, json),
            ValueRef::List(items) => push_list(state, items),
            ValueRef::Integer(integer) => ffi::lua_pushinteger(state, integer),
            ValueRef::Text(text) => _ = ffi::lua_pushlstring(state, text.as_ptr().cast(), text.len()),
            ValueRef::Object(fields) => {
                ffi::luaL_checkstack(state, 3, std::ptr::null());
                ffi::lua_createtable(state, 0, fields.len() as c_int);
                for (name, field) in fields {
                    ffi::lua_pushlstring(state, name.as_ptr().cast(), name.len());
                    push_borrowed(state, *field);
                    ffi::lua_rawset(state, -3);
                }
            }
        }
    }
}

/// # Safety
/// The call must be protected, with the `mark` and `nulls_meta` of `create` at the indices 1 and 2, and room for one value.
unsafe fn push(state: *mut ffi::lua_State, value: &serde_json::Value) {
    use serde_json::Value;
    // SAFETY: each table makes room for what is put above it. An error of Lua jumps over these frames, which own nothing.
    unsafe {
        match value {
            Value::Null => ffi::lua_pushnil(state),
            Value::Bool(truth) => ffi::lua_pushboolean(state, c_int::from(*truth)),
            Value::Number(number) => match number.as_i64() {
                Some(integer) => ffi::lua_pushinteger(state, integer),
                None => ffi::lua_pushnumber(state, number.as_f64().unwrap_or(f64::INFINITY)),
            },
            Value::String(text) => _ = ffi::lua_pushlstring(state, text.as_ptr().cast(), text.len()),
            Value::Array(items) => push_list(state, items),
            Value::Object(fields) => {
                ffi::luaL_checkstack(state, 3, std::ptr::null());
                ffi::lua_createtable(state, 0, fields.len() as c_int);
                for (name, field) in fields {
                    ffi::lua_pushlstring(state, name.as_ptr().cast(), name.len());
                    push(state, field);
                    ffi::lua_rawset(state, -3);
                }
            }
        }
    }
}

/// # Safety
/// As for [`push`].
unsafe fn push_list(state: *mut ffi::lua_State, items: &[serde_json::Value]) {
    // SAFETY: the table makes room for what is put above it. An error of Lua jumps over this frame, which owns nothing.
    unsafe {
        ffi::luaL_checkstack(state, 4, std::ptr::null());
        ffi::lua_createtable(state, items.len() as c_int, 0);
        for (index, item) in (1..).zip(items) {
            push(state, item);
            ffi::lua_rawseti(state, -2, index);
        }
        let values = items.iter().filter(|item| !item.is_null()).count();
        // The metatable is `mark` (at index 1), or else the result of `nulls_meta` (at index 2).
        if values == items.len() {
            ffi::lua_pushvalue(state, 1);
        } else {
            ffi::lua_pushvalue(state, 2);
            ffi::lua_pushinteger(state, items.len() as i64);
            ffi::lua_pushinteger(state, values as i64);
            ffi::lua_call(state, 2, 1);
            ffi::luaL_checktype(state, -1, ffi::LUA_TTABLE);
        }
        ffi::lua_setmetatable(state, -2);
    }
}

/// Creates a plain list of keys. An item that cannot be a key becomes nil.
pub(super) fn list_of_keys(lua: &Lua, keys: &[Item<'_>]) -> mlua::Result<mlua::Table> {
    // SAFETY: a protected call has room for the table and one item. An error of Lua jumps over this frame, which owns nothing.
    unsafe {
        lua.exec_raw((), |state| {
            ffi::lua_createtable(state, keys.len() as c_int, 0);
            for (index, key) in (1..).zip(keys) {
                match *key {
                    Item::Boolean(truth) => ffi::lua_pushboolean(state, c_int::from(truth)),
                    Item::Integer(integer) => ffi::lua_pushinteger(state, integer),
                    Item::Float(float) => ffi::lua_pushnumber(state, float),
                    Item::Text(text) => _ = ffi::lua_pushlstring(state, text.as_ptr().cast(), text.len()),
                    Item::Nil | Item::Table(_) | Item::Other(_) => ffi::lua_pushnil(state),
                }
                ffi::lua_rawseti(state, -2, index);
            }
        })
    }
}

/// The name, the address and the value of an upvalue, counted from 1. Closures that share a variable get the same address.
pub(super) fn upvalue(lua: &Lua, function: &mlua::Function, index: u8) -> Option<(String, usize, mlua::Value)> {
    let mut found = None;
    // SAFETY: the function is at index 1, and a C function has room for the one value that replaces it. None of these
    // calls raises an error, and the name lives as long as the function.
    let value = unsafe {
        lua.exec_raw::<mlua::Value>(function, |state| {
            let name = ffi::lua_getupvalue(state, 1, index.into());
            if !name.is_null() {
                let address = ffi::lua_upvalueid(state, 1, index.into()) as usize;
                found = Some((CStr::from_ptr(name).to_string_lossy().into_owned(), address));
                ffi::lua_replace(state, 1);
            }
        })
    };
    let (name, address) = found?;
    Some((name, address, value.ok()?))
}

/// The name of a function's parameter, counted from 1.
pub(super) fn parameter(lua: &Lua, function: &mlua::Function, index: u8) -> Option<String> {
    let mut found = None;
    // SAFETY: the function is on the top. Without a frame, this call pushes nothing and raises no error, and the name lives
    // as long as the function.
    let called = unsafe {
        lua.exec_raw::<()>(function, |state| {
            let name = ffi::lua_getlocal(state, std::ptr::null(), index.into());
            found = (!name.is_null()).then(|| CStr::from_ptr(name).to_string_lossy().into_owned());
        })
    };
    called.ok().and(found)
}
