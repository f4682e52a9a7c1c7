//! The container image with which a service ran, named by its content.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::Plan;

/// A pinned image. Every copy of an image has the same digests here, whichever tool or format it has passed through.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImagePin {
    /// The image's name, for display. A replay does not look it up.
    pub name: String,
    /// Such as `linux/amd64`.
    pub platform: String,
    /// A SHA-256 of the digests of its uncompressed layers.
    pub layers: String,
    /// A SHA-256 of its command, variables, user and other settings, which may hold secrets.
    pub settings: String,
    /// The ids and digests by which a container tool may find it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub references: Vec<String>,
}

impl ImagePin {
    /// Describes how the other image differs, if it does.
    pub fn difference(&self, other: &Self) -> Option<&'static str> {
        match (self.layers == other.layers, self.settings == other.settings) {
            _ if self.platform != other.platform => Some("another platform"),
            (true, true) => None,
            (false, true) => Some("other files"),
            (true, false) => Some("other settings"),
            (false, false) => Some("other files and settings"),
        }
    }
}

impl Plan {
    /// Replaces its images.
    pub fn pin_images(&mut self, images: &BTreeMap<String, ImagePin>) {
        self.details.images.clone_from(images);
    }
}
