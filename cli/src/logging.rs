//! Logging of the long-running verbs, on stderr. `RUST_LOG` selects what is logged.

use std::io::IsTerminal as _;

use tracing_subscriber::{EnvFilter, filter::Directive};

/// Libraries whose debug logs contain what is sent and received, tokens included.
const LOGS_PAYLOADS: &[&str] = &["tungstenite", "tokio_tungstenite", "hyper", "hyper_util", "rustls"];

/// Libraries that tell how they work, at the level at which others tell what matters.
const TALKATIVE: &[&str] = &["rust_sugiyama"];

/// Starts logging: `info` and above, or what `RUST_LOG` says, but nothing that could contain a secret.
pub(crate) fn start() {
    let asked = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new("info"));
    let quiet = LOGS_PAYLOADS.iter().filter_map(|library| format!("{library}=info").parse::<Directive>().ok());
    let talkative = TALKATIVE.iter().filter_map(|library| format!("{library}=warn").parse::<Directive>().ok());
    let filter = quiet.chain(talkative).fold(asked, EnvFilter::add_directive);
    tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(std::io::stderr)
        .with_ansi(std::io::stderr().is_terminal())
        .with_target(false)
        .init();
}
