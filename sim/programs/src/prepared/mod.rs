//! Caches the results of preparations (the disks after first starts and setup steps) between invocations, in the user's cache.
//!
//! A result is a folder `KEY-EDITION-N` with the disks and the list of its [inputs]. The edition is a digest of its images. A new
//! result replaces those of other editions, so the cache does not grow with each build.

mod inputs;

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::Mutex,
};

pub(crate) use self::inputs::Inputs;
use dacapo_harness::Plan;

use crate::{
    cache::{self, folders, has_prefix, new_folder, remove_unless_used, rename_unique},
    run_request::{Preparation, RunRequest, prepared_hosts},
    system::{HostSpec, Stage},
};

/// The cache keeps this many results, the most recently used. That of a database has tens of megabytes.
const KEPT_MAX: usize = 16;

/// The file, in a result, with the warnings to print whenever it is used.
pub(crate) const WARNINGS: &str = "warnings.txt";

/// The result of a preparation. It is not removed from the cache while this value lives.
#[derive(Debug)]
pub(crate) struct PreparedDisks {
    pub(crate) folder: PathBuf,
    /// The results that hold the files which this one only refers to.
    pub(crate) bases: Vec<Self>,
    _in_use: File,
}

/// The settings of a plan that affect its preparation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Variant {
    pub(crate) date_us: Option<u64>,
}

impl Variant {
    pub(crate) const fn of(plan: &Plan) -> Self {
        Self { date_us: plan.details.date_us }
    }
}

/// Where the disk of a machine is in the folder of a result.
pub(crate) fn disk_in(result: &Path, machine: &str) -> PathBuf {
    result.join("disks").join(machine)
}

/// Returns the marker file, in the folder of a result, that says that a host has finished all its work.
pub(crate) fn completion_in(result: &Path, host: &HostSpec) -> PathBuf {
    result.join(format!("completed-{}", host.name))
}

/// Whether a host has done all its work before this run.
pub(crate) fn has_completed(request: &RunRequest, host: &HostSpec) -> bool {
    host.first_start.is_prepared
        && matches!(&request.preparation, Preparation::Made(result) if completion_in(result, host).exists())
}

/// Warns, once per process, that each run of a program compiles its Python modules.
pub(crate) fn warn_of_uncompiled(program: &str, path: &str) {
    if is_first_time(program) {
        crate::images::announce(&format!(
            "each run of {program} compiles 100 or more modules of Python, since it finds no bytecode such as {path}; \
             runs are faster after `python -m compileall` on its packages"
        ));
    }
}

/// Prints a line for the user, once per process.
pub(crate) fn announce_once(line: &str) {
    if is_first_time(line) {
        crate::images::announce(line);
    }
}

/// Returns true the first time that this process passes a subject.
fn is_first_time(subject: &str) -> bool {
    static ANNOUNCED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    ANNOUNCED.lock().is_ok_and(|mut announced| announced.insert(subject.to_owned()))
}

impl PreparedDisks {
    /// Returns the result for these hosts. If the cache has no valid one, `make` fills an empty folder.
    pub(crate) fn of(
        hosts: &[HostSpec],
        variant: Variant,
        make: impl FnOnce(&Path) -> io::Result<()>,
    ) -> io::Result<Self> {
        let make = |result: &Path| {
            if let Some(alone) = hosts.iter().find(|host| host.first_start.stage == Stage::Alone) {
                announce_once(&format!("preparing the first start of {}, once for all runs", alone.service));
            } else if hosts.iter().any(|host| host.first_start.is_prepared) {
                announce_once("preparing the first starts, once for all runs");
            }
            make(result)
        };
        Self::in_cache(
            &cache::directory("prepared", "the preparation")?,
            dacapo_core::digest::digest_of(inputs::key(hosts, prepared_hosts(hosts))?, &variant),
            inputs::edition(hosts),
            make,
        )
        .inspect(Self::warn)
    }

    /// Returns the bytecode of some of these hosts. `purpose` is a digest of everything else that affects it.
    pub(crate) fn of_bytecode(
        hosts: &[HostSpec],
        purpose: u64,
        make: impl FnOnce(&Path) -> io::Result<()>,
    ) -> io::Result<Self> {
        let key = dacapo_core::digest::digest_of(inputs::key(hosts, hosts)?, &purpose);
        Self::in_cache(&cache::directory("prepared", "the bytecode")?, key, inputs::edition(hosts), make)
    }

    /// Prints its warnings, each once per process.
    fn warn(&self) {
        let text = fs::read_to_string(self.folder.join(WARNINGS)).unwrap_or_default();
        text.lines().for_each(announce_once);
    }

    fn in_cache(cache: &Path, key: u64, edition: u64, make: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<Self> {
        let failed = |error| io::Error::other(format!("cannot keep the preparation in {}: {error}", cache.display()));
        let _turn = cache::lock_key(cache, key).map_err(failed)?;
        let (family, name) = (format!("{key:016x}"), format!("{key:016x}-{edition:016x}"));
        for folder in folders(cache).into_iter().filter(|folder| has_prefix(folder, &name)) {
            // Lock first: until then, the folder may be removed.
            match Self::lock(folder.clone()).ok().filter(|_| Inputs::are_unchanged(&folder)) {
                Some(found) => return Ok(found),
                None => remove_unless_used(cache, &folder),
            }
        }
        let mut created = new_folder(cache, "new").and_then(Self::lock).map_err(failed)?;
        if let Err(error) = make(&created.folder) {
            let _ = fs::remove_dir_all(&created.folder);
            return Err(error);
        }
        created.folder = rename_unique(cache, &created.folder, &name).map_err(failed)?;
        for replaced in folders(cache).iter().filter(|it| has_prefix(it, &family) && !has_prefix(it, &name)) {
            remove_unless_used(cache, replaced);
        }
        folders(cache).iter().skip(KEPT_MAX).for_each(|folder| remove_unless_used(cache, folder));
        Ok(created)
    }

    fn lock(folder: PathBuf) -> io::Result<Self> {
        Ok(Self { _in_use: cache::hold(&folder)?, folder, bases: Vec::new() })
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// A cache, and a real file beside it that each preparation looks at.
    struct Trial {
        folder: PathBuf,
        made: Cell<u32>,
    }

    impl Trial {
        fn new(name: &str) -> Self {
            let folder = new_folder(&std::env::temp_dir(), &format!("dacapo-test-{name}")).unwrap();
            cache::make_private(&folder.join("cache")).unwrap();
            Self { folder, made: Cell::new(0) }
        }

        fn get(&self, key: u64) -> PreparedDisks {
            let make = |result: &Path| {
                self.made.set(self.made.get() + 1);
                let mut inputs = Inputs::default();
                inputs.add(self.folder.join("input").to_str().unwrap());
                inputs.save(result)
            };
            PreparedDisks::in_cache(&self.folder.join("cache"), key, 0, make).unwrap()
        }

        fn kept(&self) -> usize {
            folders(&self.folder.join("cache")).len()
        }
    }

    impl Drop for Trial {
        fn drop(&mut self) {
            let _ = fs::remove_dir_all(&self.folder);
        }
    }

    #[test]
    fn a_result_is_made_again_when_an_input_appears_or_changes_and_stays_while_it_is_used() {
        let trial = Trial::new("inputs");
        let first = trial.get(1);
        assert_eq!((&trial.get(1).folder, trial.made.get()), (&first.folder, 1));
        for (made, text) in [(2, "a"), (3, "ab")] {
            fs::write(trial.folder.join("input"), text).unwrap();
            drop([trial.get(1), trial.get(1)]);
            assert_eq!(trial.made.get(), made);
        }
        assert!(first.folder.join("inputs.json").is_file());
    }

    #[test]
    fn old_results_are_removed_and_a_failure_leaves_none() {
        let trial = Trial::new("pruned");
        let failed = PreparedDisks::in_cache(&trial.folder.join("cache"), 1, 0, |_| Err(io::Error::other("no")));
        assert_eq!((failed.unwrap_err().to_string().as_str(), trial.kept()), ("no", 0));
        (0..2 * KEPT_MAX as u64).for_each(|key| drop(trial.get(key)));
        // A child of another test may hold a lock for a moment, between its `fork` and `exec`.
        assert!((KEPT_MAX..KEPT_MAX + 4).contains(&trial.kept()), "{}", trial.kept());
    }
}
