//! The configuration of an image: its platform, its layers, and what it says of its containers.

use std::collections::BTreeMap;

use dacapo_harness::plan::ImagePin;
use serde::{Deserialize, Deserializer, Serialize, de::IgnoredAny};
use sha2::{Digest as _, Sha256};

/// The part of the file that decides a run. Tools rewrite the rest, such as history and dates.
#[derive(Debug, Clone, Deserialize)]
pub(super) struct Config {
    #[serde(default, deserialize_with = "or_default")]
    os: String,
    #[serde(default, deserialize_with = "or_default")]
    architecture: String,
    #[serde(default, rename = "config", deserialize_with = "or_default")]
    pub(super) settings: Settings,
    pub(super) rootfs: Layers,
    /// The whole file.
    #[serde(skip)]
    pub(super) text: Vec<u8>,
}

#[derive(Debug, Clone, Deserialize)]
pub(super) struct Layers {
    /// The digest of each, uncompressed.
    #[serde(default, deserialize_with = "or_default")]
    pub(super) diff_ids: Vec<String>,
}

/// What the instructions of a Dockerfile have set. Saved plans hold a digest of this as JSON, so its form is fixed.
/// What version 0.2 did not read is in that text only if the image states it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Settings {
    #[serde(deserialize_with = "words")]
    pub(crate) entrypoint: Vec<String>,
    #[serde(deserialize_with = "words")]
    pub(crate) cmd: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) env: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) user: String,
    #[serde(deserialize_with = "or_default")]
    pub(crate) working_dir: String,
    #[serde(deserialize_with = "or_default")]
    pub(crate) stop_signal: String,
    #[serde(deserialize_with = "or_default")]
    pub(crate) healthcheck: HealthCheck,
    /// What runs a health check that is a script.
    #[serde(deserialize_with = "words", skip_serializing_if = "Vec::is_empty")]
    pub(crate) shell: Vec<String>,
    #[serde(deserialize_with = "keys")]
    pub(crate) volumes: Vec<String>,
    #[serde(deserialize_with = "keys")]
    pub(crate) exposed_ports: Vec<String>,
}

/// Its times are in nanoseconds.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct HealthCheck {
    #[serde(default, rename = "Test", deserialize_with = "or_default")]
    pub(crate) test: Vec<String>,
    #[serde(rename = "Interval", skip_serializing_if = "is_unstated")]
    pub(crate) interval: Option<i64>,
    #[serde(rename = "Timeout", skip_serializing_if = "is_unstated")]
    pub(crate) timeout: Option<i64>,
    #[serde(rename = "StartPeriod", skip_serializing_if = "is_unstated")]
    pub(crate) start_period: Option<i64>,
    #[serde(rename = "StartInterval", skip_serializing_if = "is_unstated")]
    pub(crate) start_interval: Option<i64>,
    #[serde(rename = "Retries", skip_serializing_if = "is_unstated")]
    pub(crate) retries: Option<i64>,
}

impl Config {
    pub(super) fn read(text: Vec<u8>) -> serde_json::Result<Self> {
        super::json::read(&text).map(|config| Self { text, ..config })
    }

    /// Returns the reading of its file that has this pin. The plans of version 0.2 pin what that has read: no keys in another
    /// case, no shell, and no times of the health check.
    pub(super) fn as_pinned(&self, pin: &ImagePin) -> Option<Self> {
        let exact = serde_json::from_slice(&self.text).map(|exact| Self { text: self.text.clone(), ..exact });
        let former = exact.map(Self::without_shell_and_times);
        [self.clone()].into_iter().chain(former).find(|config| pin.difference(&config.pin("")).is_none())
    }

    fn without_shell_and_times(mut self) -> Self {
        self.settings.shell.clear();
        self.settings.healthcheck = HealthCheck { test: self.settings.healthcheck.test, ..HealthCheck::default() };
        self
    }

    pub(super) fn pin(&self, name: &str) -> ImagePin {
        let mut pin = ImagePin::default();
        (pin.name, pin.platform) = (name.to_owned(), self.platform());
        pin.layers = digest(self.rootfs.diff_ids.join(" ").as_bytes());
        pin.settings = digest(&serde_json::to_vec(&self.settings).expect("settings are plain data"));
        pin
    }

    /// As in Docker, a part that is left out is that of this machine.
    pub(super) fn platform(&self) -> String {
        let (os, architecture) = own_platform().split_once('/').unwrap_or_default();
        let os = if self.os.is_empty() { os } else { &self.os };
        format!("{os}/{}", if self.architecture.is_empty() { architecture } else { &self.architecture })
    }
}

/// The platform whose images run here.
pub(super) fn own_platform() -> &'static str {
    if cfg!(target_arch = "aarch64") { "linux/arm64" } else { "linux/amd64" }
}

pub(super) fn digest(bytes: &[u8]) -> String {
    format!("sha256:{:x}", Sha256::digest(bytes))
}

/// A tool may write a zero or leave it out.
#[expect(clippy::ref_option, reason = "serde passes a reference to the field")]
fn is_unstated(number: &Option<i64>) -> bool {
    number.is_none_or(|number| number <= 0)
}

/// Go writes `null` for what is empty.
pub(super) fn or_default<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(from: D) -> Result<T, D::Error> {
    Option::deserialize(from).map(Option::unwrap_or_default)
}

/// Docker takes a text for a list of one.
fn words<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<String>, D::Error> {
    match serde_json::Value::deserialize(from)? {
        serde_json::Value::String(word) => Ok(vec![word]),
        other => or_default(other).map_err(serde::de::Error::custom),
    }
}

#[expect(clippy::zero_sized_map_values, reason = "Go writes a set as an object")]
fn keys<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<String>, D::Error> {
    or_default(from).map(|set: BTreeMap<String, IgnoredAny>| set.into_keys().collect())
}
