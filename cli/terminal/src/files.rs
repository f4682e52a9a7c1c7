//! Reading and writing text files that users name.

use std::{
    fs,
    io::{self, Write as _},
    path::Path,
};

use dacapo_core::text_file;

use crate::exit::Usage;

/// The text of a file that the user has named. Byte-order marks and UTF-16, as Windows saves them, are accepted.
pub fn read(path: &Path, what: &str) -> anyhow::Result<String> {
    let text = fs::read(path).map_err(|error| error.to_string());
    let text = text.and_then(|bytes| text_file::decode(&bytes).map_err(|error| error.to_string()));
    text.map_err(|why| Usage::error(format!("cannot read {what} in {}: {why}", path.display())))
}

/// Writes data that comes from `store` to a file that only those who may read the store can read.
pub fn write_like(store: &Path, path: &Path, content: impl AsRef<[u8]>) -> io::Result<()> {
    dacapo_backends::location::create_like(store, path)?.write_all(content.as_ref())
}
