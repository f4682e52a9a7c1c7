//! Names of images, which Docker completes with a registry and a tag.

/// Where Compose looks for a name without a registry. Podman would ask, or refuse it.
const DEFAULT_REGISTRY: &str = "docker.io";

/// Returns the name with the default registry, owner and tag filled in.
pub(super) fn qualified(name: &str) -> String {
    let is_registry = |(first, _): &(&str, &str)| first.contains(['.', ':']) || *first == "localhost";
    let (registry, rest) = name.split_once('/').filter(is_registry).unwrap_or((DEFAULT_REGISTRY, name));
    let owner = if registry == DEFAULT_REGISTRY && !rest.contains('/') { "library/" } else { "" };
    format!("{registry}/{owner}{rest}{}", if rest.contains(':') { "" } else { ":latest" })
}

/// Whether two names mean the same image. Podman prefixes what it builds with `localhost/`, and archives drop digests from names.
pub(crate) fn is_same(one: &str, other: &str) -> bool {
    let normalise = |name: &str| qualified(name.split('@').next().unwrap_or(name).trim_start_matches("localhost/"));
    normalise(one) == normalise(other)
}

/// Whether a container tool would read this as a name, and not as an option.
pub(crate) fn is_valid(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-/:@".contains(c))
}

/// Whether the name is an id, or ends with a digest. Such a name always means the same image.
pub(super) fn is_immutable(name: &str) -> bool {
    let digest = name.split_once("@sha256:").map_or(name.trim_start_matches("sha256:"), |(_, digest)| digest);
    is_valid(name) && digest.len() == 64 && digest.bytes().all(|byte| byte.is_ascii_hexdigit())
}
