//! Counts the requests that a test has sent, but that are not part of its recording.
//!
//! Such a request is never replayed, so only its method says whether it may change something. If it may, a campaign has a gap.

use std::collections::BTreeMap;

use dacapo_harness::runs::judging::ledger::{Claim, Reason, State, Weight};

use super::BODY_BYTES_MAX;
use crate::{script::places::is_token, trials::learn::routes::READING_METHODS};

/// At most this many distinct names are stored. Further requests are only counted.
const NAMES_MAX: usize = 1_000;

/// What a recording reports besides its exchanges.
#[derive(Debug, Default)]
pub(crate) struct Remarks {
    /// Lines to print.
    pub(crate) notes: Vec<String>,
    pub(crate) omitted: OmittedRequests,
}

/// How many requests have each name and reason.
#[derive(Debug, Default)]
pub(crate) struct OmittedRequests(BTreeMap<(String, Reason), u64>);

/// Why a request is not recorded.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Cause<'a> {
    StaticFile,
    NoResponse,
    TooLarge,
    BodyNotSaved,
    Damaged(&'a str),
    OtherSite(&'a str),
    UnknownPort(&'a str),
    OwnServer,
    EarlyRead,
    NoPort,
    Mock,
    Unfinished,
    Browser,
    RecordingIsFull,
}

impl OmittedRequests {
    pub(crate) fn add(&mut self, method: &str, target: &str, cause: Cause<'_>) {
        let weight = match cause {
            _ if READING_METHODS.contains(&method) => Weight::Harmless,
            Cause::StaticFile | Cause::Browser | Cause::Mock => Weight::Harmless,
            Cause::OtherSite(_) => Weight::Named,
            _ => Weight::Gap,
        };
        let name = match cause {
            Cause::StaticFile | Cause::Browser => format!("{method} *"),
            Cause::OtherSite(site) => format!("{method} {site}/*"),
            _ => format!("{method} {}", without_values(target)),
        };
        self.add_named(name, Reason::new(weight, cause.words()), 1);
    }

    pub(crate) fn add_named(&mut self, name: String, reason: Reason, count: u64) {
        let mut key = (name, reason);
        if self.0.len() >= NAMES_MAX && !self.0.contains_key(&key) {
            "further requests".clone_into(&mut key.0);
        }
        *self.0.entry(key).or_default() += count;
    }

    pub(crate) fn extend(&mut self, other: Self) {
        for ((name, reason), count) in other.0 {
            self.add_named(name, reason, count);
        }
    }

    pub(crate) fn claims(&self) -> impl Iterator<Item = Claim> {
        let entries = self.0.iter();
        entries
            .map(|((name, reason), count)| Claim { count: *count, ..Claim::new(name, State::LeftOut(reason.clone())) })
    }

    /// Names one omitted request that may change something, with its reason.
    pub(crate) fn first_gap(&self) -> Option<String> {
        let (name, reason) = self.0.keys().find(|(_, reason)| reason.weight == Weight::Gap)?;
        Some(format!("{name} is left out, since {}", reason.why))
    }
}

impl Cause<'_> {
    fn words(self) -> String {
        match self {
            Self::StaticFile => "it asks for a static file, a stream, or the permission of CORS".to_owned(),
            Self::NoResponse => "it got no whole response; let the test wait for that".to_owned(),
            Self::TooLarge => format!("a body has more than {} MiB; use a smaller one", BODY_BYTES_MAX >> 20),
            Self::BodyNotSaved => {
                "the HAR file lacks its body, as browsers save uploads; send it from a command, such as curl".to_owned()
            }
            Self::Damaged(how) => format!("its entry in the HAR file {how}"),
            Self::OtherSite(_) => "it goes to a site that is no service".to_owned(),
            Self::UnknownPort(site) => format!("no service is at {site}; add that port to the `ports` of its service"),
            Self::OwnServer => {
                "it goes to a server that the test has started itself, and the service has none of its routes"
                    .to_owned()
            }
            Self::EarlyRead => "it reads from a server of the test that does not listen yet".to_owned(),
            Self::NoPort => "the test serves it itself; give the application's service `ports`".to_owned(),
            Self::Mock => "it goes to a mock that the test runs".to_owned(),
            Self::Unfinished => "the test has not sent all of its body".to_owned(),
            Self::Browser => "it steers a browser".to_owned(),
            Self::RecordingIsFull => "the recording is full; record the suite in parts".to_owned(),
        }
    }
}

/// A path without its query, ids and tokens, which may be secret.
pub(super) fn without_values(target: &str) -> String {
    let segments = target.split('?').next().unwrap_or_default().split('/');
    segments.map(|it| if is_token(it) || it.parse::<u64>().is_ok() { "{id}" } else { it }).collect::<Vec<_>>().join("/")
}
