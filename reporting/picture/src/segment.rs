//! Names as segments of the viewer's paths.
//!
//! Percent-encoding is not enough: browsers resolve `%2E%2E` as `..`, and proxies turn `%2F` into a slash. So these get
//! escapes that begin with `~`, as does `~` itself.

use dacapo_core::uri;

/// Encodes a name, such as a key.
pub fn encoded(name: &str) -> String {
    let name = name.replace('~', "~7E").replace('/', "~2F");
    uri::encoded(&if matches!(name.as_str(), "." | "..") { name.replace('.', "~2E") } else { name })
}

/// Decodes a segment. `None` if it is not UTF-8.
pub fn decoded(segment: &str) -> Option<String> {
    Some(uri::decoded(segment)?.replace("~2E", ".").replace("~2F", "/").replace("~7E", "~"))
}
