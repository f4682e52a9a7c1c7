//! The cache of podman and buildah does not see what has changed behind `RUN --mount=type=bind`. So they build a copy of the
//! Dockerfile in which an `ARG` before each such step has the digest of what it binds.

use std::{
    fs,
    hash::{BuildHasher as _, RandomState},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use dacapo_core::digest::digest_of;

/// A Dockerfile, and its binds in their order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Binds {
    pub(crate) text: String,
    pub(crate) all: Vec<Bind>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Bind {
    /// Where its instruction begins in the text.
    pub(crate) offset: usize,
    /// Its path in the context. None if it is of an image or a stage; that step is always built.
    pub(crate) source: Option<PathBuf>,
}

impl Binds {
    /// The Dockerfile to build instead; none if nothing is bound.
    pub(super) fn marked(&self, context: &Path) -> Option<String> {
        let mut text = self.text.clone();
        for (nth, Bind { offset, source }) in self.all.iter().enumerate().rev() {
            let digest = match source {
                Some(source) => digest_of_tree(&fs::canonicalize(context.join(source)).unwrap_or_default()),
                None => RandomState::new().hash_one(nth),
            };
            text.insert_str(*offset, &format!("ARG DACAPO_BIND_{nth}={digest:016x}\n"));
        }
        (!self.all.is_empty()).then_some(text)
    }
}

/// Goes by sizes and times, since a whole context may be bound. What campaigns write does not count.
fn digest_of_tree(path: &Path) -> u64 {
    let Ok(status) = path.symlink_metadata() else { return 0 };
    if !status.is_dir() {
        return digest_of(0, &(status.len(), status.ctime(), status.ctime_nsec()));
    }
    let mut names: Vec<_> = fs::read_dir(path).into_iter().flatten().flatten().map(|it| it.file_name()).collect();
    names.retain(|name| name != ".dacapo");
    names.sort();
    names.iter().fold(status.mode().into(), |digest, name| digest_of(digest, &(name, digest_of_tree(&path.join(name)))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_changes_with_its_own_files_alone() {
        let context = dacapo_testkit::Scratch::new("binds");
        fs::create_dir(context.join("src")).unwrap();
        let bind = |offset, source: &str| Bind { offset, source: Some(source.into()) };
        let binds = Binds { text: "RUN a\nRUN b\n".to_owned(), all: vec![bind(0, "lock"), bind(6, "src")] };
        let lines = || binds.marked(context.path()).unwrap().lines().map(str::to_owned).collect::<Vec<_>>();
        let before = lines();
        fs::write(context.join("src/.dacapo"), "").unwrap();
        assert_eq!(lines(), before);
        fs::write(context.join("src/main.py"), "").unwrap();
        let is_same: Vec<bool> = lines().iter().zip(&before).map(|(now, then)| now == then).collect();
        assert_eq!((is_same, &*before[3]), (vec![true, true, false, true], "RUN b"));
    }
}
