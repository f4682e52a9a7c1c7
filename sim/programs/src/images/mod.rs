//! Container images: where they come from, and how they become the root of a host.
//!
//! | module | content |
//! |---|---|
//! | `sources` | finds an image by its name, its build or its content |
//! | `tool`, `binds` | docker, podman and buildah; files that a build step mounts |
//! | `archive`, `export` | read and write archives |
//! | `name`, `config`, `json` | names; settings, and the digests that pin an image |
//! | `layer`, `streams`, `limits` | unpack one layer |
//! | `tree` | merges layers into one folder |
//! | `store`, `eviction` | the cache, and what is evicted from it |
//! | `users` | an image's users and groups |

mod archive;
pub(crate) mod binds;
mod config;
mod eviction;
mod export;
mod json;
mod layer;
mod limits;
pub(crate) mod name;
mod sources;
mod store;
mod streams;
#[cfg(test)]
mod tests;
pub(crate) mod tool;
mod tree;
pub(crate) mod users;

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, Write as _},
};

use dacapo_core::readable::readable;
use dacapo_harness::plans::plan::ImagePin;

pub(crate) use self::{
    config::Settings,
    sources::{ImageSpec, Lack, Locations, Pull, ResolvedImage, Sources},
    store::key,
};
use crate::{program::Program, root::Root};

/// The folder, next to a plan, that holds the images exported with it.
#[doc(hidden)]
pub const CARRIED_IMAGES: &str = "how-to-repeat.images";

/// An unpacked image. It stays in the cache for as long as this value lives.
#[derive(Debug)]
pub(crate) struct Image {
    pub(crate) pin: ImagePin,
    pub(crate) settings: Settings,
    pub(crate) root: Root,
    _lock: File,
}

/// Returns the pinned image of each program that has one, by the program's name.
pub(crate) fn pins(programs: &[Program]) -> BTreeMap<String, ImagePin> {
    programs.iter().filter_map(|it| Some((it.written_name().to_owned(), it.spec.image.as_ref()?.pin.clone()))).collect()
}

/// The name of the tool that pulls and builds images for this process, or why there is none.
#[doc(hidden)]
pub fn container_tool() -> Result<&'static str, String> {
    let [chosen, path] = [tool::VARIABLE, "PATH"].map(|name| std::env::var(name).ok().filter(|it| !it.is_empty()));
    tool::Tool::find(chosen.as_deref(), &path.unwrap_or_default()).map(|tool| tool.name())
}

/// Prints a line about slow work. It bypasses a test's output capture, so that the user sees why they wait.
pub(crate) fn announce(line: &str) {
    let _ = writeln!(io::stderr(), "{}", readable(line));
}
