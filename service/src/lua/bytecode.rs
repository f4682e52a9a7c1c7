//! Texts are compiled once, since a simulation loads each script many times in every run.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

use mlua::{Function, Lua, chunk::ChunkMode};

/// Bytecode by the names of its chunks. All of it was made by this process, from text.
#[derive(Debug, Default)]
pub(super) struct BytecodeCache(Mutex<BTreeMap<String, Vec<u8>>>);

impl BytecodeCache {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    /// The chunk of this name. It is the first of these texts that compiles, or the error of the last.
    pub(super) fn load(&self, lua: &Lua, name: &str, texts: &[&str]) -> mlua::Result<Function> {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !known.contains_key(name) {
            // In another interpreter, so that the first one to ask has the same garbage as all later ones.
            let compiler = Lua::new();
            let compile = |text: &str| compiler.load(text).set_name(name).set_mode(ChunkMode::Text).into_function();
            let (last, others) = texts.split_last().expect("a chunk has a text");
            let function = others.iter().find_map(|text| compile(text).ok()).map_or_else(|| compile(last), Ok)?;
            known.insert(name.to_owned(), function.dump(false));
        }
        let bytecode = known[name].clone();
        drop(known);
        lua.load(bytecode).set_name(name).set_mode(ChunkMode::Binary).into_function()
    }
}
