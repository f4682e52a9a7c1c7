//! What a Dockerfile plainly says of the stage that is built: its variables, its working directory, what it copies, and from where.
//! Nothing is known of base images, and nothing is run.

use std::{
    collections::{BTreeMap, BTreeSet},
    iter::Peekable,
    path::{Path, PathBuf},
    str::Chars,
};

use super::normal;
use crate::images::binds::{Bind, Binds};

/// Values that are built of others could double with each line.
const VALUE_BYTES_MAX: usize = 1 << 16;
const DEPTH_MAX: usize = 32;

/// Stands in a word for a value that only the base image knows.
const UNKNOWN: &str = "\0";

type Values = BTreeMap<String, String>;

#[derive(Debug, Clone, Default)]
pub(super) struct Stage {
    name: String,
    arguments: Values,
    variables: Values,
    pub(super) directory: Option<PathBuf>,
    /// Paths in the context, each with where it is copied to.
    pub(super) copies: Vec<(PathBuf, PathBuf)>,
    /// What it begins with, copies from or mounts. In the end these are images and contexts, also those of the stages that it needs.
    pub(super) sources: BTreeSet<String>,
    /// Those of all stages.
    pub(super) binds: Binds,
}

impl Stage {
    /// The stage of this name, or the last. `given` are the arguments of the build.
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
                let mut words = global.words(rest, escape, true).into_iter().filter(|word| !word.starts_with("--"));
                let from = words.next().unwrap_or_default();
                let base = named(&stages, &from).unwrap_or_else(|| Self { sources: [from].into(), ..Self::default() });
                stages.push(Self { name: words.nth(1).unwrap_or(UNKNOWN.to_owned()), ..base });
            } else if let Some(stage) = stages.last_mut() {
                binds.extend(stage.bound(rest, escape).into_iter().map(|source| Bind { offset, source }));
                stage.obey(&verb, rest, escape, [given, &global.arguments]);
            } else {
                global.obey(&verb, rest, escape, [given, given]);
            }
        }
        let built = target.map_or_else(|| stages.last().cloned(), |target| named(&stages, target))?;
        Some(Self {
            sources: built.outer_sources(&stages),
            binds: Binds { text: text.to_owned(), all: binds },
            ..built
        })
    }

    /// Replaces the stages among its sources with what those need.
    fn outer_sources(&self, stages: &[Self]) -> BTreeSet<String> {
        let (mut left, mut seen, mut outer) = (Vec::from_iter(&self.sources), BTreeSet::new(), BTreeSet::new());
        while let Some(source) = left.pop() {
            if !seen.insert(source) {
                continue;
            }
            let numbered = source.parse().ok().and_then(|n: usize| stages.get(n));
            let stage = numbered.or_else(|| stages.iter().find(|it| it.name.eq_ignore_ascii_case(source)));
            left.extend(stage.into_iter().flat_map(|stage| &stage.sources));
            // A stage may be named after the image that it begins with.
            if stage.is_none_or(|stage| stage.sources.contains(source)) {
                outer.insert(source.clone());
            }
        }
        outer
    }

    /// Its variables; without a value if that depends on the base image.
    pub(super) fn variables(&self) -> impl Iterator<Item = (&String, Option<&str>)> {
        self.variables.iter().map(|(name, value)| (name, Some(value.as_str()).filter(|it| !it.contains(UNKNOWN))))
    }

    /// The [source](Bind::source) of each bind of an instruction.
    fn bound(&self, rest: &str, escape: char) -> Vec<Option<PathBuf>> {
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

    fn obey(&mut self, verb: &str, rest: &str, escape: char, [given, global]: [&Values; 2]) {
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
            ("ENV", Some((name, value))) if !name.contains('=') => {
                self.variables.insert(name.to_owned(), self.words(value.trim(), escape, false).concat());
            }
            ("ENV", _) => self.variables.extend(words.iter().filter_map(pair)),
            ("WORKDIR", _) => self.directory = Some(self.path(&self.words(rest, escape, false).concat())),
            ("COPY" | "ADD", _) if !rest.contains("--from") => {
                let list = rest.find('[').and_then(|at| serde_json::from_str::<Vec<String>>(&rest[at..]).ok());
                let mut paths = list.unwrap_or(words);
                paths.retain(|word| !word.starts_with("--"));
                let to = self.path(&paths.pop().unwrap_or_default());
                self.copies.extend(paths.iter().map(|from| (from.trim_start_matches('/').into(), to.clone())));
            }
            _ => {}
        }
    }

    fn path(&self, path: &str) -> PathBuf {
        normal(&self.directory.as_deref().unwrap_or(Path::new("/")).join(path.replace(UNKNOWN, "…")))
    }

    /// Takes out quotation marks, and fills in variables.
    fn words(&self, text: &str, escape: char, divides: bool) -> Vec<String> {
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
                (None | Some('"'), '$') => word.push_str(&self.value(&mut letters, escape)),
                (None, ' ' | '\t') if divides => words.push(std::mem::take(&mut word)),
                _ => word.push(letter),
            }
        }
        words.into_iter().chain([word]).filter(|word| !word.is_empty()).collect()
    }

    /// The value of what follows a `$`.
    fn value(&self, letters: &mut Peekable<Chars<'_>>, escape: char) -> String {
        let mut open = usize::from(letters.next_if_eq(&'{').is_some());
        let name: String = std::iter::from_fn(|| letters.next_if(|c| c.is_ascii_alphanumeric() || *c == '_')).collect();
        let mut rest = String::new();
        while open > 0
            && let Some(letter) = letters.next()
        {
            open = open + usize::from(letter == '{') - usize::from(letter == '}');
            rest.extend((open > 0).then_some(letter));
        }
        let value = self.variables.get(&name).or(self.arguments.get(&name));
        match (rest.trim_start_matches(':').split_at_checked(1), value.filter(|it| rest.is_empty() || !it.is_empty())) {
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

/// The instructions, each with where it begins, in one line, and without comments and here-documents.
fn instructions(text: &str, escape: char) -> Vec<(usize, String)> {
    let mut lines =
        text.split(['\r', '\n']).map(str::trim_end).filter(|it| !it.is_empty() && !it.trim().starts_with('#'));
    let (mut all, mut whole, mut offset) = (Vec::new(), String::new(), 0);
    while let Some(line) = lines.next() {
        if whole.is_empty() {
            offset = line.as_ptr().addr() - text.as_ptr().addr();
        }
        whole.push_str(line.strip_suffix(escape).unwrap_or(line));
        if line.ends_with(escape) {
            continue;
        }
        for end in whole.split("<<").skip(1).filter_map(|rest| rest.split_whitespace().next()) {
            if let Some(count) = lines.clone().position(|line| line.trim() == end.trim_matches(['-', '"', '\''])) {
                lines.nth(count);
            }
        }
        all.push((offset, std::mem::take(&mut whole)));
    }
    all.push((offset, whole));
    all
}
