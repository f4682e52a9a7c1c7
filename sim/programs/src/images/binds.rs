//! The build cache of podman and buildah misses changes in files that `RUN --mount=type=bind` mounts. So those tools are given a
//! copy of the Dockerfile in which an `ARG` before each such step holds the digest of the mounted files.

use std::{
    fs,
    hash::{BuildHasher as _, RandomState},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use dacapo_core::digest::digest_of;

/// The text of a Dockerfile, and its bind mounts in order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Binds {
    pub(crate) text: String,
    pub(crate) all: Vec<Bind>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Bind {
    /// Where its instruction begins in the text.
    pub(crate) offset: usize,
    /// Its path in the build context. `None` if it mounts an image or a stage; such a step is always rebuilt.
    pub(crate) source: Option<PathBuf>,
}

impl Binds {
    /// Returns the Dockerfile to build instead, or `None` if there are no bind mounts.
    pub(super) fn with_digests(&self, context: &Path) -> Option<String> {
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

/// Hashes only sizes and change times, since a whole context may be mounted. `.dacapo`, where campaigns write, is ignored.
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
        let lines = || binds.with_digests(context.path()).unwrap().lines().map(str::to_owned).collect::<Vec<_>>();
        let before = lines();
        fs::write(context.join("src/.dacapo"), "").unwrap();
        assert_eq!(lines(), before);
        fs::write(context.join("src/main.py"), "").unwrap();
        let is_same: Vec<bool> = lines().iter().zip(&before).map(|(now, then)| now == then).collect();
        assert_eq!((is_same, &*before[3]), (vec![true, true, false, true], "RUN b"));
    }
}
