//! Parses a Dockerfile for what it states about the target stage: its variables, working directory, copies and sources.
//! Nothing is known of base images, and nothing is run.

use std::{
    collections::{BTreeMap, BTreeSet},
    iter::Peekable,
    path::{Path, PathBuf},
    str::Chars,
};

use super::normalise;
use crate::images::binds::{Bind, Binds};

/// The limit on a value's size. Values that are built from others could double with each line.
const VALUE_BYTES_MAX: usize = 1 << 16;
const DEPTH_MAX: usize = 32;

/// The marker, within a word, for a value that only the base image knows.
const UNKNOWN: &str = "\0";

type Values = BTreeMap<String, String>;

#[derive(Debug, Clone, Default)]
pub(super) struct Stage {
    name: String,
    arguments: Values,
    variables: Values,
    pub(super) directory: Option<PathBuf>,
    /// What it copies, as (path in the context, destination).
    pub(super) copies: Vec<(PathBuf, PathBuf)>,
    /// What it starts from, copies from or mounts. `read` resolves stages among these to the images and contexts that they need.
    pub(super) sources: BTreeSet<String>,
    /// The bind mounts of all stages.
    pub(super) binds: Binds,
}

impl Stage {
    /// Parses the stage named `target`, or else the last one. `given` holds the build arguments.
    pub(super) fn read(text: &str, target: Option<&str>, given: &Values) -> Option<Self> {
        let (mut global, mut stages) = (Self::default(), Vec::<Self>::new());
        let named = |stages: &[Self], name: &str| stages.iter().find(|it| it.name.eq_ignore_ascii_case(name)).cloned();
        let mut directives = text.lines().take_while(|line| line.starts_with('#'));
        let escape =
            if directives.any(|it| it.replace(' ', "").eq_ignore_ascii_case("#escape=`")) { '`' } else { '\\' };
        let mut binds = Vec::new();
        for (offset, line) in instructions(text, escape) {
            let Some((verb, rest)) = line.trim().split_once(char::is_whitespace) else { continue };
            let (verb, rest) = (verb.to_ascii_uppercase(), rest.trim());
            if verb == "FROM" {
                // `FROM IMAGE AS NAME`. A stage that is built on an earlier one begins as a copy of it.
                let mut words = global.words(rest, escape, true).into_iter().filter(|word| !word.starts_with("--"));
                let from = words.next().unwrap_or_default();
                let base = named(&stages, &from).unwrap_or_else(|| Self { sources: [from].into(), ..Self::default() });
                stages.push(Self { name: words.nth(1).unwrap_or(UNKNOWN.to_owned()), ..base });
            } else if let Some(stage) = stages.last_mut() {
                binds.extend(stage.bind_sources(rest, escape).into_iter().map(|source| Bind { offset, source }));
                stage.apply(&verb, rest, escape, [given, &global.arguments]);
            } else {
                global.apply(&verb, rest, escape, [given, given]);
            }
        }
        let built = target.map_or_else(|| stages.last().cloned(), |target| named(&stages, target))?;
        Some(Self {
            sources: built.outer_sources(&stages),
            binds: Binds { text: text.to_owned(), all: binds },
            ..built
        })
    }

    /// Returns its sources, with each stage among them replaced by the images and contexts that this stage needs.
    fn outer_sources(&self, stages: &[Self]) -> BTreeSet<String> {
        let (mut pending, mut seen, mut outer) = (Vec::from_iter(&self.sources), BTreeSet::new(), BTreeSet::new());
        while let Some(source) = pending.pop() {
            if !seen.insert(source) {
                continue;
            }
            let numbered = source.parse().ok().and_then(|n: usize| stages.get(n));
            let stage = numbered.or_else(|| stages.iter().find(|it| it.name.eq_ignore_ascii_case(source)));
            pending.extend(stage.into_iter().flat_map(|stage| &stage.sources));
            // A stage may be named after the image that it begins with.
            if stage.is_none_or(|stage| stage.sources.contains(source)) {
                outer.insert(source.clone());
            }
        }
        outer
    }

    /// Returns its variables. A value that depends on the base image is `None`.
    pub(super) fn variables(&self) -> impl Iterator<Item = (&String, Option<&str>)> {
        self.variables.iter().map(|(name, value)| (name, Some(value.as_str()).filter(|it| !it.contains(UNKNOWN))))
    }

    /// Returns the [source](Bind::source) of each bind mount of an instruction.
    fn bind_sources(&self, rest: &str, escape: char) -> Vec<Option<PathBuf>> {
        let (words, mut sources) = (self.words(rest, escape, true), Vec::new());
        let options = words.iter().map_while(|word| word.strip_prefix("--"));
        for mount in options.filter_map(|option| option.strip_prefix("mount=")) {
            let value = |key: &str| mount.split(',').find_map(|part| part.strip_prefix(key));
            if value("type=").is_none_or(|kind| kind == "bind") {
                let source = value("source=").or_else(|| value("src=")).unwrap_or_default();
                let is_known = value("from=").is_none() && !source.contains(UNKNOWN);
                sources.push(is_known.then(|| source.trim_start_matches('/').into()));
            }
        }
        sources
    }

    /// Applies an instruction. `given` holds the build arguments, and `global` the defaults for an `ARG` without a value.
    fn apply(&mut self, verb: &str, rest: &str, escape: char, [given, global]: [&Values; 2]) {
        let words = self.words(rest, escape, true);
        for option in words.iter().map_while(|word| word.strip_prefix("--")) {
            let mut parts = option.trim_start_matches("mount=").split(',');
            self.sources.extend(parts.find_map(|part| part.strip_prefix("from=")).map(str::to_owned));
        }
        let pair = |word: &String| word.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
        match (verb, rest.split_once(char::is_whitespace)) {
            ("ARG", _) => {
                for word in &words {
                    let (name, default) =
                        pair(word).unwrap_or((word.clone(), global.get(word).cloned().unwrap_or_default()));
                    self.arguments.insert(name.clone(), given.get(&name).cloned().unwrap_or(default));
                }
            }
            // The old form, `ENV NAME VALUE`.
            ("ENV", Some((name, value))) if !name.contains('=') => {
                self.variables.insert(name.to_owned(), self.words(value.trim(), escape, false).concat());
            }
            ("ENV", _) => self.variables.extend(words.iter().filter_map(pair)),
            ("WORKDIR", _) => self.directory = Some(self.resolve(&self.words(rest, escape, false).concat())),
            ("COPY" | "ADD", _) if !rest.contains("--from") => {
                let list = rest.find('[').and_then(|at| serde_json::from_str::<Vec<String>>(&rest[at..]).ok());
                let mut paths = list.unwrap_or(words);
                paths.retain(|word| !word.starts_with("--"));
                let to = self.resolve(&paths.pop().unwrap_or_default());
                self.copies.extend(paths.iter().map(|from| (from.trim_start_matches('/').into(), to.clone())));
            }
            _ => {}
        }
    }

    fn resolve(&self, path: &str) -> PathBuf {
        normalise(&self.directory.as_deref().unwrap_or(Path::new("/")).join(path.replace(UNKNOWN, "…")))
    }

    /// Removes quotation marks and expands variables. If `splits`, it also splits the text at unquoted blanks.
    fn words(&self, text: &str, escape: char, splits: bool) -> Vec<String> {
        let (mut words, mut word, mut quote, mut letters) = (Vec::new(), String::new(), None, text.chars().peekable());
        while let Some(letter) = letters.next() {
            match (quote, letter) {
                (None, _) if letter == escape => word.extend(letters.next()),
                (Some('"'), _) if letter == escape => {
                    word.push(letters.next_if(|next| ['"', '$', escape].contains(next)).unwrap_or(letter));
                }
                (None, '"' | '\'') => quote = Some(letter),
                (Some(open), _) if open == letter => quote = None,
                (None | Some('"'), '$') if word.len() > VALUE_BYTES_MAX => word.push_str(UNKNOWN),
                (None | Some('"'), '$') => word.push_str(&self.expand(&mut letters, escape)),
                (None, ' ' | '\t') if splits => words.push(std::mem::take(&mut word)),
                _ => word.push(letter),
            }
        }
        words.into_iter().chain([word]).filter(|word| !word.is_empty()).collect()
    }

    /// Consumes the variable reference that follows a `$`, and returns its value.
    fn expand(&self, letters: &mut Peekable<Chars<'_>>, escape: char) -> String {
        let mut depth = usize::from(letters.next_if_eq(&'{').is_some());
        let name: String = std::iter::from_fn(|| letters.next_if(|c| c.is_ascii_alphanumeric() || *c == '_')).collect();
        let mut rest = String::new();
        while depth > 0
            && let Some(letter) = letters.next()
        {
            depth = depth + usize::from(letter == '{') - usize::from(letter == '}');
            rest.extend((depth > 0).then_some(letter));
        }
        let value = self.variables.get(&name).or(self.arguments.get(&name));
        // In `${NAME:-other}`, `rest` is `:-other`. With such an operator, an empty value counts as unset.
        let operator_and_other = rest.trim_start_matches(':').split_at_checked(1);
        let value = value.filter(|it| rest.is_empty() || !it.is_empty());
        match (operator_and_other, value) {
            _ if name.is_empty() => "$".to_owned(),
            (None | Some(("-" | "?", _)), Some(value)) => value.clone(),
            (Some(("-", other)), None) | (Some(("+", other)), Some(_)) if other.matches('{').count() < DEPTH_MAX => {
                self.words(other, escape, false).concat()
            }
            (Some(("+", _)), None) => String::new(),
            _ => UNKNOWN.to_owned(),
        }
    }
}

/// Returns each instruction as (byte offset, text on one line), without comments and here-documents.
fn instructions(text: &str, escape: char) -> Vec<(usize, String)> {
    let mut lines =
        text.split(['\r', '\n']).map(str::trim_end).filter(|it| !it.is_empty() && !it.trim().starts_with('#'));
    let (mut all, mut joined, mut offset) = (Vec::new(), String::new(), 0);
    while let Some(line) = lines.next() {
        if joined.is_empty() {
            offset = line.as_ptr().addr() - text.as_ptr().addr();
        }
        joined.push_str(line.strip_suffix(escape).unwrap_or(line));
        if line.ends_with(escape) {
            continue;
        }
        // Skip each here-document (`<<END`) up to the line that ends it.
        for end in joined.split("<<").skip(1).filter_map(|rest| rest.split_whitespace().next()) {
            if let Some(count) = lines.clone().position(|line| line.trim() == end.trim_matches(['-', '"', '\''])) {
                lines.nth(count);
            }
        }
        all.push((offset, std::mem::take(&mut joined)));
    }
    all.push((offset, joined));
    all
}
