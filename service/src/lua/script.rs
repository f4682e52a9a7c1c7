//! The text of a script and its modules. It is read once, so that all instances of a process run the same version.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

use dacapo_core::{digest::digest_of, finding::Source, invocation::Stack, text_file};
use mlua::{Function, Lua};

use super::{LuaLimits, Meaning, bytecode::BytecodeCache};

/// The most scripts that a script's folder may hold. A service needs only a handful.
const MODULES_MAX: usize = 256;
/// The maximum size of one file.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Why a script cannot be run.
#[derive(Debug, thiserror::Error)]
pub enum ScriptError {
    /// A file cannot be read.
    #[error("cannot read {path}: {error}; check the path")]
    Unreadable {
        /// The path of the file.
        path: PathBuf,
        /// The cause.
        error: io::Error,
    },
    /// A file is too large, or there are too many of them.
    #[error("{path} {what}; move what does not belong to the service elsewhere")]
    TooLarge {
        /// Which file or folder.
        path: PathBuf,
        /// How much it has, and what it may have.
        what: String,
    },
    /// It does not compile, or fails while it registers what it does.
    #[error("{0}; correct the script")]
    Broken(String),
    /// The script never names its service.
    #[error(
        "{0} never calls bus:register(name), which names the service; call it once, \
             at the top"
    )]
    Nameless(String),
    /// It does nothing.
    #[error(
        "{0} registers no listener, rebuild handler, route or timer, so it has nothing to do; \
             add one"
    )]
    Idle(String),
}

/// The module that a workload need not require.
const INVARIANTS: &str = "invariants";

/// A script and the modules that it may `require`.
#[derive(Debug, Clone)]
pub struct Script {
    /// The file name that messages use, such as `accounts.lua`.
    file: Arc<str>,
    /// The folder that the script was read from. Only stories show it.
    folder: Arc<Path>,
    text: Arc<str>,
    /// The modules' texts, by the name that `require` takes: `money`, `lib.money`.
    modules: Arc<BTreeMap<String, String>>,
    /// Whether the script is of the old platform, once that is given or detected. Clones share it, as detecting takes many calls.
    meaning: Arc<OnceLock<Meaning>>,
    /// Whether the module [`INVARIANTS`] is required after the script has run.
    requires_invariants: bool,
    cache: Arc<ScriptCache>,
}

/// Values that are derived from the texts alone, and are needed at each load or each fold.
#[derive(Debug, Default)]
struct ScriptCache {
    code: OnceLock<u32>,
    may_count: OnceLock<bool>,
    function_names: OnceLock<BTreeSet<String>>,
    main: BytecodeCache,
    modules: BytecodeCache,
}

impl Script {
    /// A script of this text, without modules.
    pub fn of(file: &str, text: &str) -> Self {
        Self {
            file: file.into(),
            folder: Path::new("").into(),
            text: text.into(),
            modules: Arc::default(),
            meaning: Arc::default(),
            requires_invariants: false,
            cache: Arc::default(),
        }
    }

    /// Adds a module.
    #[must_use]
    pub fn with_module(mut self, name: &str, text: &str) -> Self {
        Arc::make_mut(&mut self.modules).insert(name.to_owned(), text.to_owned());
        (self.meaning, self.cache) = Default::default();
        self
    }

    /// Sets the script's meaning, instead of detecting it. Add the modules before this call.
    #[must_use]
    pub fn with_meaning(self, meaning: Meaning) -> Self {
        Self { meaning: Arc::new(meaning.into()), ..self }
    }

    /// This script as a workload, which also loads the file `invariants.lua` beside it.
    pub(super) fn as_workload(&self) -> Self {
        let is_that_file = self.file.strip_suffix(".lua") == Some(INVARIANTS);
        Self { requires_invariants: !is_that_file && self.modules.contains_key(INVARIANTS), ..self.clone() }
    }

    /// The module that is required after the script has run, if there is one.
    pub(super) fn implied_module(&self) -> Option<&'static str> {
        self.requires_invariants.then_some(INVARIANTS)
    }

    /// Whether it or a module defines a function of this name.
    pub(super) fn defines_function(&self, name: &str) -> bool {
        let texts = || self.modules.values().map(String::as_str).chain([self.text()]);
        let names = || texts().flat_map(str::lines).filter_map(function_name).map(str::to_owned).collect();
        self.cache.function_names.get_or_init(names).contains(name)
    }

    pub(super) fn meaning(&self, limits: &LuaLimits) -> &Meaning {
        self.meaning.get_or_init(|| Meaning::detect(self, limits))
    }

    /// Whether it may call `redis:incr`.
    pub(super) fn may_count(&self) -> bool {
        let counts = |text: &str| text.split(|letter: char| !letter.is_alphanumeric()).any(|word| word == "incr");
        let in_modules = || self.text.contains("require") && self.modules.values().any(|text| counts(text));
        *self.cache.may_count.get_or_init(|| counts(&self.text) || in_modules())
    }

    pub(super) fn load_main(&self, lua: &Lua) -> mlua::Result<Function> {
        // As in a file that Lua itself runs, the first line may name the interpreter.
        let comment = if self.text.starts_with('#') { "--" } else { "" };
        self.cache.main.load(lua, &format!("@{}", self.file), &[&[comment, &self.text].concat()])
    }

    /// Returns `None` if there is no such module. A module may be a single expression.
    pub(super) fn load_module(&self, lua: &Lua, name: &str) -> Option<mlua::Result<Function>> {
        let (text, chunk) = (self.module(name)?, format!("@{}.lua", name.replace('.', "/")));
        Some(self.cache.modules.load(lua, &chunk, &[&format!("return {text}"), text]))
    }

    /// Reads the file, and every other `.lua` in its folder and below: those are its modules.
    pub fn read(path: &Path) -> Result<Self, ScriptError> {
        let file =
            path.file_name().map_or_else(|| path.display().to_string(), |name| name.to_string_lossy().into_owned());
        let text = read_file(path)?;
        let mut modules = BTreeMap::new();
        let folder = match path.parent() {
            Some(parent) if !parent.as_os_str().is_empty() => parent.to_owned(),
            _ => PathBuf::from("."),
        };
        collect_modules(&folder, "", &mut modules)?;
        Ok(Self {
            file: file.into(),
            folder: folder.into(),
            text: text.into(),
            modules: Arc::new(modules),
            meaning: Arc::default(),
            requires_invariants: false,
            cache: Arc::default(),
        })
    }

    /// The file name that messages use.
    pub fn file(&self) -> &str {
        &self.file
    }

    /// The source text.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Finds the first location such as `accounts.lua:12` in a message, and returns that line of the script or its modules.
    pub(super) fn source_in(&self, message: &str) -> Stack {
        let source = |word: &str| {
            let (name, rest) = word.split_once(".lua:")?;
            let (file, line) = (format!("{name}.lua"), rest.split(':').next()?.parse().ok()?);
            let text = if *file == *self.file { self.text() } else { self.module(&name.replace('/', "."))? };
            let mut source = Source::new(&self.folder.join(file).to_string_lossy(), line, "", "");
            source.quote(text);
            Some(source)
        };
        source(message).or_else(|| message.split([' ', '(', ')', ',']).find_map(source)).into_iter().collect()
    }

    /// A module's text.
    pub(super) fn module(&self, name: &str) -> Option<&str> {
        self.modules.get(name).map(String::as_str)
    }

    /// The names that `require` takes.
    pub(super) fn modules(&self) -> impl Iterator<Item = &str> {
        self.modules.keys().map(String::as_str)
    }

    /// The version of its code. States that were folded by different texts are not compared.
    pub fn code(&self) -> u32 {
        *self.cache.code.get_or_init(|| {
            let digest = digest_of(0, &(&*self.text, &*self.modules));
            (digest ^ (digest >> 32)) as u32
        })
    }
}

/// The name in a line such as `function checks.same(a, b)` or `local same = function(a, b)`.
fn function_name(line: &str) -> Option<&str> {
    let (before, after) = line.split_once("function")?;
    let assigned =
        before.trim().strip_suffix('=').filter(|target| target.starts_with("local ") || target.contains('.'));
    let path = assigned.or_else(|| Some(after.split_once('(')?.0))?;
    path.trim().rsplit([' ', '.', ':']).next()
}

fn read_file(path: &Path) -> Result<String, ScriptError> {
    let unreadable = |error| ScriptError::Unreadable { path: path.to_owned(), error };
    let bytes = fs::metadata(path).map_err(unreadable)?.len();
    if bytes > FILE_BYTES_MAX {
        let what = format!("has {bytes} bytes, the limit is {FILE_BYTES_MAX}");
        return Err(ScriptError::TooLarge { path: path.to_owned(), what });
    }
    let text = fs::read(path).and_then(|bytes| Ok(text_file::decode(&bytes)?));
    // Lua ends a line at a lone CR, too. All code that reads comments must agree with Lua on that.
    text.map(|text| text.replace('\r', "\n")).map_err(unreadable)
}

/// Collects the modules in a folder and below. Symbolic links to folders are not followed, so that the walk ends.
fn collect_modules(folder: &Path, prefix: &str, found: &mut BTreeMap<String, String>) -> Result<(), ScriptError> {
    let unreadable = |error| ScriptError::Unreadable { path: folder.to_owned(), error };
    let mut entries = fs::read_dir(folder).map_err(unreadable)?.collect::<Result<Vec<_>, _>>().map_err(unreadable)?;
    entries.sort_by_key(fs::DirEntry::file_name);
    for entry in entries {
        let (path, kind) = (entry.path(), entry.file_type().map_err(unreadable)?);
        let Some(name) = path.file_stem().and_then(|stem| stem.to_str()).filter(|name| !name.starts_with('.')) else {
            continue;
        };
        let name = format!("{prefix}{name}");
        if kind.is_dir() {
            match collect_modules(&path, &format!("{name}."), found) {
                // Skips an unreadable folder such as `lost+found`. Requiring a module in it reports that there is none.
                Err(ScriptError::Unreadable { path: closed, .. }) if closed == path => {}
                gathered => gathered?,
            }
        } else if path.extension().is_some_and(|extension| extension == "lua") && (path.is_file() || !path.exists()) {
            // A link that leads nowhere is an error, or its invariants would be missed in silence.
            found.insert(name, read_file(&path)?);
        }
        if found.len() > MODULES_MAX {
            let what = format!("holds more than {MODULES_MAX} scripts");
            return Err(ScriptError::TooLarge { path: folder.to_owned(), what });
        }
    }
    Ok(())
}
