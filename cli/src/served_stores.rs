//! Notes where a bus has served a store, so that a later one does not take an unmounted disk for a first start.
//!
//! Each note is a file in the user's state directory, since the store's own directory is lost with it.

use std::{
    env, fs, io,
    path::{self, Path, PathBuf},
};

use dacapo_backends::location;
use sha2::{Digest as _, Sha256};

/// The simulator sets this for its programs.
const SIMULATED: &str = "DACAPO_SIMULATED";

/// Whether a bus of this user has served a store at this path or address.
pub(crate) fn contains(store: &Path) -> bool {
    note_of(store).is_ok_and(|(note, _)| note.exists())
}

/// Notes a store. Without a place for the note, the bus serves all the same.
pub(crate) fn add(store: &Path) {
    let write = || {
        let (note, name) = note_of(store)?;
        if note.exists() || env::var_os(SIMULATED).is_some() {
            return Ok(());
        }
        note.parent().map_or(Ok(()), fs::create_dir_all)?;
        fs::write(note, name + "\n")
    };
    if let Err(error) = write() {
        tracing::info!("cannot note that this store was served: {error}; --no-create keeps a bus from replacing it");
    }
}

/// The file of a store's note, and the store's name without a password.
fn note_of(store: &Path) -> io::Result<(PathBuf, String)> {
    let name = if location::is_address(store) { location::shown(store) } else { location::shown(&full_path(store)?) };
    let given = env::var_os("XDG_STATE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let state = given.or_else(|| Some(env::home_dir()?.join(".local/state"))).ok_or(io::ErrorKind::NotFound)?;
    let digest = u128::from_be_bytes(Sha256::digest(&name)[..16].try_into().expect("has 32 bytes"));
    Ok((state.join(format!("dacapo/served/{digest:032x}")), name))
}

/// Resolves the folder of a file, unless that is gone too.
fn full_path(file: &Path) -> io::Result<PathBuf> {
    let file = path::absolute(file)?;
    let resolve = || Some(file.parent()?.canonicalize().ok()?.join(file.file_name()?));
    Ok(resolve().unwrap_or(file))
}
