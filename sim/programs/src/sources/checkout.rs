//! Finds the file in the user's checkout that a stack frame refers to.
//!
//! * An installed program and a bind mount use the checkout's file itself.
//! * A copy, in an image or as an installed package, counts only if its content is the same.
//! * An image that the project builds may hold only compiled JavaScript. The source line must then have the words of that code.
//! * A copy that differs is *outdated*. It is not a library either, so its caller is not named instead.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use dacapo_core::{digest::digest_of, finding::Source, readable::readable};
use dacapo_picture::detail::meaning::Frame;

use super::{
    OwnLine, code, go,
    own_files::{OwnFiles, is_installed, read},
};
use crate::{
    root::{MountSource, below, normalise},
    system::{CodeSpec, HostSpec},
};

/// The current sources of some hosts.
pub(crate) struct Checkout<'a> {
    hosts: &'a [HostSpec],
    pub(super) files: OwnFiles,
    /// The origin of each file, by the host's name and the path that the host has seen.
    origins: BTreeMap<(&'a str, String), Origin<String>>,
}

/// A function of the application.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct OwnFunction {
    pub(crate) path: String,
    pub(crate) name: String,
    /// The digest of its text, regardless of its position in the file.
    pub(crate) digest: u64,
}

/// Whose code a file or a line is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Origin<T> {
    Own(T),
    Library,
    /// It may be the application's, but the checkout has a different version.
    Outdated,
}

impl<'a> Checkout<'a> {
    /// Returns the checkout in which Dacapo runs.
    pub(crate) fn new(hosts: &'a [HostSpec]) -> Self {
        Self::around(Path::new("."), hosts)
    }

    pub(crate) fn around(directory: &Path, hosts: &'a [HostSpec]) -> Self {
        Self { hosts, files: OwnFiles::around(directory), origins: BTreeMap::new() }
    }

    /// Returns the application's functions among some frames of a host. The frames may be in any order.
    pub(crate) fn own_functions(&mut self, host: &str, frames: &[Frame]) -> Vec<OwnFunction> {
        let mut functions = BTreeSet::new();
        for frame in frames {
            if let Origin::Own(OwnLine { file, number, function }) = self.line_of(host, frame) {
                let digest = digest_of(0, &code::function_around(&self.files.text(&file), number));
                functions.insert(OwnFunction { path: self.files.relative(&file), name: function, digest });
            }
        }
        functions.into_iter().collect()
    }

    /// The texts of all own files, by their paths.
    pub(crate) fn texts(&mut self) -> BTreeMap<String, String> {
        let files = &mut self.files;
        files.list().iter().map(|file| (files.relative(file), files.text(file).to_string())).collect()
    }

    pub(super) fn line_of(&mut self, host: &str, frame: &Frame) -> Origin<OwnLine> {
        let Some(host) = self.hosts.iter().find(|it| it.name.as_str() == host) else { return Origin::Library };
        let origin = self.origins.entry((host.name.as_str(), frame.file.clone()));
        let file = match origin.or_insert_with(|| file_of(frame, host, &mut self.files)) {
            Origin::Own(file) => file.clone(),
            Origin::Library => return Origin::Library,
            Origin::Outdated => return Origin::Outdated,
        };
        let text = self.files.text(&file);
        let line = code::line(&text, frame.line);
        let has_words = frame.words.iter().all(|word| line.contains(word.as_str()));
        if line.trim().is_empty() || !has_words {
            return Origin::Outdated;
        }
        let function = if go::is_go(frame) { go::function_at(&text, frame) } else { Some(frame.function.clone()) };
        function.map_or(Origin::Outdated, |function| Origin::Own(OwnLine { file, number: frame.line, function }))
    }

    pub(super) fn show(&mut self, line: &OwnLine, secrets: &BTreeSet<String>) -> Source {
        // Python calls nameless code `<module>` or `<lambda>`.
        let function = if line.function.starts_with('<') { "" } else { &line.function };
        let mut source = Source::new(&readable(&self.files.relative(&line.file)), line.number, &readable(function), "");
        source.quote(&self.files.text(&line.file));
        source.mask(&|text| code::shown(text, secrets));
        source
    }
}

/// Returns the real path of the file that a host finds at a path when it starts.
pub(super) fn real_path(host: &HostSpec, path: &Path) -> PathBuf {
    let path = normalise(&host.directory.as_deref().unwrap_or(Path::new("/")).join(path));
    let binds = host.mounts.iter().filter_map(|mount| match &mount.source {
        MountSource::Bind(source) => Some((&mount.target, source)),
        _ => None,
    });
    let all = binds.chain(host.copies.iter().map(|(target, source)| (target, source)));
    let mounted = all.filter_map(|(target, source)| Some((source, path.strip_prefix(target).ok()?)));
    match (mounted.min_by_key(|(_, rest)| rest.iter().count()), &host.root) {
        (Some((source, rest)), _) => below(source, rest),
        (None, Some(root)) => root.resolve(&path),
        (None, None) => path.clone(),
    }
}

/// The files of this machine that a host's command names, directly or in its `PATH`.
pub(super) fn files_of_command(host: &HostSpec) -> Vec<PathBuf> {
    if matches!(host.code, CodeSpec::Function(_)) {
        return Vec::new();
    }
    let searched = host.variables.iter().rfind(|(name, _)| name == "PATH").map_or("", |(_, value)| value);
    let find = |word: &str| {
        let paths = ["."].into_iter().chain(searched.split(':')).map(|directory| Path::new(directory).join(word));
        paths.map(|path| real_path(host, &path)).find(|real| real.is_file())
    };
    host.code.to_string().split([' ', '\n', ';', '&']).filter_map(find).collect()
}

/// Returns the file with the highest score, or `Origin::Outdated` if there is none or a tie.
pub(super) fn best(mut scored: Vec<(usize, String)>) -> Origin<String> {
    scored.sort();
    match scored.pop() {
        Some((score, file)) if scored.last().is_none_or(|(other, _)| *other < score) => Origin::Own(file),
        _ => Origin::Outdated,
    }
}

fn file_of(frame: &Frame, host: &HostSpec, files: &mut OwnFiles) -> Origin<String> {
    if go::is_go(frame) {
        return go::file_of(frame, host, files);
    }
    let real = real_path(host, Path::new(&frame.file));
    let image = host.root.as_ref().map(|root| root.folder.as_path()).filter(|folder| real.starts_with(folder));
    if let Some(file) = files.at(&real).filter(|_| image.is_none()) {
        return Origin::Own(file);
    }
    let common_names =
        |file: &str| real.iter().rev().zip(file.rsplit('/')).take_while(|(one, other)| one == other).count();
    let list = files.list();
    let scored = list.iter().map(|file| (common_names(file), file)).filter(|(names, _)| *names > 0);
    let mut copies: Vec<(usize, String)> = scored.map(|(names, file)| (names, file.clone())).collect();
    // An installed copy keeps its whole path within its package. A file name alone is not enough: libraries use all the usual names.
    let mut directories = real.ancestors().skip(1).take_while(|directory| Some(*directory) != image);
    if !copies.is_empty()
        && let Some(depth) = directories.position(is_installed)
    {
        copies.retain(|(names, _)| *names > depth.max(1));
    }
    if copies.is_empty() {
        return Origin::Library;
    }
    match read(&real) {
        Some(text) => copies.retain(|(_, file)| *files.text(file) == *text),
        // An image that the project builds may lack the source. `line_of` then checks the words of the line.
        None if host.first_start.is_own_code && !frame.words.is_empty() => {}
        None => return Origin::Outdated,
    }
    best(copies)
}
