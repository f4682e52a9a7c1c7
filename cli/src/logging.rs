//! Logs to stderr: everything that `RUST_LOG` selects for long-running verbs, and only store warnings for other verbs.

use std::io::IsTerminal as _;

use tracing_subscriber::{
    EnvFilter,
    filter::{Directive, LevelFilter, Targets},
    layer::SubscriberExt as _,
    util::SubscriberInitExt as _,
};

/// Libraries whose debug logs contain what is sent and received, tokens included.
const PAYLOAD_LOGGERS: &[&str] = &["tungstenite", "tokio_tungstenite", "hyper", "hyper_util", "rustls"];

/// The library that lays out graphs logs each of its steps as `info`, under these names.
const LAYOUT_STEPS: &[&str] = &[
    "rust_sugiyama",
    "Cycle Removal",
    "connected_components",
    "coordinate_calculation",
    "crossing_reduction",
    "crossings_reduction",
    "cut_values",
    "initialization",
    "initializing",
    "layouting",
    "low_lim",
    "ranking",
    "reduce_crossings",
];

/// Starts logging: `info` and above, or what `RUST_LOG` says, but nothing that could contain a secret.
pub(crate) fn start() {
    start_at(None);
}

/// Starts logging for a verb that opens a store: only the store's warnings, as plain lines.
pub(crate) fn warn_of_stores() {
    let plain =
        tracing_subscriber::fmt().with_writer(std::io::stderr).with_ansi(false).with_target(false).without_time();
    plain.finish().with(Targets::new().with_target("dacapo_backends", LevelFilter::WARN)).init();
}

/// Starts logging like [`start`], or from this level on.
pub(crate) fn start_at(level: Option<&str>) {
    let requested = level.map(EnvFilter::new).or_else(|| EnvFilter::try_from_default_env().ok());
    let requested = requested.unwrap_or_else(|| EnvFilter::new("info"));
    let quiet = PAYLOAD_LOGGERS.iter().filter_map(|library| format!("{library}=info").parse::<Directive>().ok());
    let filter = quiet.fold(requested, EnvFilter::add_directive);
    let steps = LAYOUT_STEPS.iter().map(|step| (*step, LevelFilter::WARN));
    // With a finer level here, libraries would ask both filters about every message that they pass on.
    let finest = filter.max_level_hint().unwrap_or(LevelFilter::TRACE);
    tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(std::io::stderr)
        .with_ansi(std::io::stderr().is_terminal())
        .with_target(false)
        .finish()
        .with(Targets::new().with_default(finest).with_targets(steps))
        .init();
}
