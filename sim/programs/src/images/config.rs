//! The configuration file of an image: its platform, its layers, and the settings for its containers.

use std::collections::BTreeMap;

use dacapo_harness::plans::plan::ImagePin;
use serde::{Deserialize, Deserializer, Serialize, de::IgnoredAny};
use sha2::{Digest as _, Sha256};

/// The part of the file that affects a run. Tools rewrite the rest, such as history and dates.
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
    /// The digest of each uncompressed layer.
    #[serde(default, deserialize_with = "or_default")]
    pub(super) diff_ids: Vec<String>,
}

/// The settings from a Dockerfile's instructions. Saved plans hold a digest of this as JSON, so that form must not change.
/// Fields that version 0.2 did not read are serialised only if the image sets them.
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
    /// The shell that runs a health check given as a script.
    #[serde(deserialize_with = "words", skip_serializing_if = "Vec::is_empty")]
    pub(crate) shell: Vec<String>,
    #[serde(deserialize_with = "keys")]
    pub(crate) volumes: Vec<String>,
    #[serde(deserialize_with = "keys")]
    pub(crate) exposed_ports: Vec<String>,
}

/// The `HEALTHCHECK` of an image. Its times are in nanoseconds.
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

    /// Returns the interpretation of this file that matches `pin`, if any. Plans of version 0.2 pin only what that version read:
    /// no keys in another letter case, no shell, and no times of the health check.
    pub(super) fn as_pinned(&self, pin: &ImagePin) -> Option<Self> {
        let exact = serde_json::from_slice(&self.text).map(|exact| Self { text: self.text.clone(), ..exact });
        let legacy = exact.map(Self::without_shell_and_times);
        [self.clone()].into_iter().chain(legacy).find(|config| pin.difference(&config.pin("")).is_none())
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

    /// Returns `os/architecture`. As in Docker, a missing part defaults to that of this machine.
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
    format!("sha256:{}", dacapo_core::access::hex(&Sha256::digest(bytes)))
}

/// Whether a number is unset. A tool may write a zero for that, or omit the field.
#[expect(clippy::ref_option, reason = "serde passes a reference to the field")]
fn is_unstated(number: &Option<i64>) -> bool {
    number.is_none_or(|number| number <= 0)
}

/// Deserialises `null` as the default value. Go writes `null` for empty values.
pub(super) fn or_default<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(from: D) -> Result<T, D::Error> {
    Option::deserialize(from).map(Option::unwrap_or_default)
}

/// Deserialises a list of words. Like Docker, it accepts a single string as a list of one.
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
