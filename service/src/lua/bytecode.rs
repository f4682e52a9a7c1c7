//! Caches compiled Lua chunks, since a simulation loads each script many times in every run.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

use mlua::{Function, Lua, chunk::ChunkMode};

/// Bytecode by the names of its chunks. All of it was compiled by this process, from source text.
#[derive(Debug, Default)]
pub(super) struct BytecodeCache(Mutex<BTreeMap<String, Vec<u8>>>);

impl BytecodeCache {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    /// Loads the chunk of this name: the first of `texts` that compiles. If none does, returns the error of the last.
    pub(super) fn load(&self, lua: &Lua, name: &str, texts: &[&str]) -> mlua::Result<Function> {
        let mut cache = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !cache.contains_key(name) {
            // Compile in a separate interpreter, so that the first caller's heap has the same garbage as that of all later ones.
            let compiler = Lua::new();
            let compile = |text: &str| compiler.load(text).set_name(name).set_mode(ChunkMode::Text).into_function();
            let (last, others) = texts.split_last().expect("a chunk has a text");
            let function = others.iter().find_map(|text| compile(text).ok()).map_or_else(|| compile(last), Ok)?;
            cache.insert(name.to_owned(), function.dump(false));
        }
        let bytecode = cache[name].clone();
        drop(cache);
        lua.load(bytecode).set_name(name).set_mode(ChunkMode::Binary).into_function()
    }
}
