//! Names of images, which Docker completes with a registry and a tag.

/// Where Compose looks for a name without a registry. Podman would ask, or refuse it.
const DEFAULT_REGISTRY: &str = "docker.io";

/// The name with all that it leaves out.
pub(super) fn whole(name: &str) -> String {
    let is_registry = |(first, _): &(&str, &str)| first.contains(['.', ':']) || *first == "localhost";
    let (registry, rest) = name.split_once('/').filter(is_registry).unwrap_or((DEFAULT_REGISTRY, name));
    let owner = if registry == DEFAULT_REGISTRY && !rest.contains('/') { "library/" } else { "" };
    format!("{registry}/{owner}{rest}{}", if rest.contains(':') { "" } else { ":latest" })
}

/// Whether two names mean the same. Podman puts `localhost/` before what it builds, and archives keep no digests in names.
pub(crate) fn is_same(one: &str, other: &str) -> bool {
    let plain = |name: &str| whole(name.split('@').next().unwrap_or(name).trim_start_matches("localhost/"));
    plain(one) == plain(other)
}

/// Whether a tool would take it for a name, and not for an option.
pub(crate) fn is_valid(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-/:@".contains(c))
}

/// Whether it is an id, or ends with a digest. Such a name always means the same image.
pub(super) fn is_of_content(name: &str) -> bool {
    let digest = name.split_once("@sha256:").map_or(name.trim_start_matches("sha256:"), |(_, digest)| digest);
    is_valid(name) && digest.len() == 64 && digest.bytes().all(|byte| byte.is_ascii_hexdigit())
}
