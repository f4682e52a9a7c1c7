//! Whether the real service repeats a recorded request, and the likeliest reason if it does not.
//!
//! A request repeats if it gets its status and writes the tables that it has written in the test. A footprint lacks what cascades
//! and triggers write, so one of those tables is enough if the response has the recorded outline.

use std::collections::BTreeSet;

use dacapo_picture::words::clipped;

use super::{Checker, requests};
use crate::{
    observe::protocols::secrets::{self, is_secret},
    script::{Answer, Footprint, Move, Part, Played, REST_US, Resource, Unloaded, calm},
    trials::{
        learn::{Learned, replay::in_order},
        record::{Exchange, InProcess},
    },
};

/// So much is shown of what stands behind a reason, such as the error of a database.
const DETAIL_CHARS_MAX: usize = 200;

/// How a request has not repeated.
#[derive(Debug, Clone)]
pub(super) struct Miss {
    pub(super) reason: Reason,
    /// That of the service.
    pub(super) status: u16,
    pub(super) how: String,
    /// The mocks or the settings, if they are the reason.
    pub(super) names: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reason {
    OtherDatabase,
    Unloaded,
    ForcedAuthentication,
    SigningKey,
    UnknownPath,
    RateLimit,
    Mock,
    Settings,
    Unknown,
}

/// What the service has done with a request.
pub(super) struct Served<'a> {
    pub(super) answer: &'a Answer,
    pub(super) writes: BTreeSet<&'a Resource>,
    /// Of the fixture of its scene.
    pub(super) unloaded: Option<&'a Unloaded>,
}

/// What the service does with most of the requests that have succeeded in the test. No single mock explains that.
#[derive(Clone, Copy)]
struct Most {
    /// Of those with credentials.
    are_refused: bool,
    are_not_found: bool,
}

impl Checker<'_> {
    /// Sends these requests in one calm run. Returns an entry for each.
    pub(super) fn check(&self, exchanges: &[Exchange]) -> Result<Vec<Option<Miss>>, String> {
        let (learned, run) = self.send(exchanges)?;
        let mut all = Vec::new();
        let footprints: Vec<_> = learned.ids().map(|id| Footprint::of(&run, Part::Before, id)).collect();
        for (id, footprint) in learned.ids().zip(&footprints) {
            let answer = run.answer_to(id).ok_or_else(|| failed(&format!("it has ended before request {id}")))?;
            all.push(Served {
                answer,
                writes: footprint.writes(),
                unloaded: run.unloaded.get(learned.scene(id).start()),
            });
        }
        Ok(misses(exchanges, &all))
    }

    /// What the service reads before it responds to these requests.
    pub(super) fn read_by(&self, exchanges: &[Exchange]) -> Result<BTreeSet<Resource>, String> {
        if exchanges.is_empty() {
            return Ok(BTreeSet::new());
        }
        let (learned, run) = self.send(exchanges)?;
        let accesses = learned.ids().flat_map(|id| Footprint::of(&run, Part::Before, id).accesses);
        Ok(accesses.filter(|access| access.late_us.is_none()).flat_map(|access| access.reads).collect())
    }

    fn send(&self, exchanges: &[Exchange]) -> Result<(Learned, Played), String> {
        self.runs.progress.set_stage(format!("checking {} against the service", requests(exchanges.len())));
        let learned = Learned::as_recorded(exchanges, &[])?;
        let mut script = in_order(learned.ids()).traced();
        script.0.push(Move::Rest(REST_US));
        let run = self.runs.play(&calm(self.blank, &learned.whole), script).map_err(|why| failed(&why))?;
        Ok((learned, run))
    }
}

fn failed(why: &str) -> String {
    format!("a calm replay of the test has failed: {why}")
}

pub(super) fn misses(exchanges: &[Exchange], served: &[Served<'_>]) -> Vec<Option<Miss>> {
    let pairs = || exchanges.iter().zip(served);
    let successes = || pairs().filter(|(it, _)| it.answer.status < 400);
    let with_credentials = || successes().filter(|(it, _)| has_credentials(it));
    let turned_away = with_credentials().filter(|(it, served)| served.turns_away() && served.difference(it).is_some());
    let not_found = successes().filter(|(_, served)| served.finds_nothing());
    let most = Most {
        are_refused: 2 * turned_away.count() > with_credentials().count(),
        are_not_found: 2 * not_found.count() > successes().count(),
    };
    pairs().map(|(exchange, served)| served.miss(exchange, most)).collect()
}

impl Served<'_> {
    fn miss(&self, exchange: &Exchange, most: Most) -> Option<Miss> {
        let how = self.difference(exchange)?;
        let InProcess { mocks, settings, forced_authentication, .. } =
            exchange.context.client.clone().unwrap_or_default();
        let is_refused = self.turns_away() && has_credentials(exchange);
        let (reason, detail) = match self.unloaded {
            Some(Unloaded { is_of_other_kind: true, why }) => (Reason::OtherDatabase, why.clone()),
            _ if forced_authentication && self.turns_away() => (Reason::ForcedAuthentication, String::new()),
            Some(Unloaded { why, .. }) => (Reason::Unloaded, why.clone()),
            _ if self.answer.status == 429 => (Reason::RateLimit, String::new()),
            _ if is_refused && most.are_refused => (Reason::SigningKey, String::new()),
            _ if self.finds_nothing() && most.are_not_found => (Reason::UnknownPath, String::new()),
            _ if !mocks.is_empty() => (Reason::Mock, String::new()),
            _ if !settings.is_empty() => (Reason::Settings, String::new()),
            _ if is_refused && self.answer.status == 401 => (Reason::SigningKey, String::new()),
            _ if self.answer.status == 401 && !has_accepted_password(exchange) => {
                (Reason::ForcedAuthentication, String::new())
            }
            _ if self.answer.status < 404 && has_accepted_password(exchange) => (Reason::SigningKey, String::new()),
            _ => (Reason::Unknown, exchange.context.case.clone()),
        };
        let how = if detail.is_empty() { how } else { format!("{how} ({})", clipped(&detail, DETAIL_CHARS_MAX)) };
        let names = match reason {
            Reason::Mock => mocks,
            Reason::Settings => settings,
            _ => Vec::new(),
        };
        Some(Miss { reason, status: self.answer.status, how, names })
    }

    fn difference(&self, exchange: &Exchange) -> Option<String> {
        let recorded = Answer::of(&exchange.answer);
        if !self.answer.repeats(&recorded) {
            let got = match self.answer.status {
                0 => "no response".to_owned(),
                status if status == recorded.status => "another outcome".to_owned(),
                status => status.to_string(),
            };
            return Some(format!("it got {} in the test, and {got} from the service", recorded.status));
        }
        let written = &exchange.context.client.as_ref()?.written;
        let is_written = |table: &String| self.writes.contains(&Resource::Table(table.clone()));
        let missing = written.iter().find(|table| !is_written(table))?;
        let may_write =
            written.iter().any(is_written) || self.writes.iter().any(|it| matches!(it, Resource::Opaque(_)));
        let repeats = may_write && self.answer.outline() == recorded.outline();
        (!repeats).then(|| format!("it wrote `{missing}` only in the test"))
    }

    const fn finds_nothing(&self) -> bool {
        matches!(self.answer.status, 404 | 405)
    }

    /// A page sends an unknown user to its login.
    const fn turns_away(&self) -> bool {
        matches!(self.answer.status, 302 | 303 | 401 | 403)
    }
}

impl Reason {
    /// Its name, and what to do.
    pub(super) const fn words(self) -> [&'static str; 2] {
        match self {
            Self::OtherDatabase => ["another kind of database", "Run the suite against the kind that the service uses"],
            Self::Unloaded => {
                ["rows that could not be loaded", "Let the service migrate its database before it starts"]
            }
            Self::ForcedAuthentication => [
                "forced authentication",
                "Let these cases log in or send a real token, or turn authentication off in the service too",
            ],
            Self::SigningKey => [
                "credentials that the service refuses",
                "Give the suite and the service the same signing key and password hasher",
            ],
            Self::UnknownPath => [
                "a path that the service does not have",
                "If it serves these routes below a prefix such as /api, add that to the URLs in .dacapo/test.har, and give that \
                 file to --test",
            ],
            Self::RateLimit => ["a rate limit", "Raise the service's limit in the compose file"],
            Self::Mock => ["a mock", "If it replaces a provider, add a service with `stands_in_for`"],
            Self::Settings => ["overridden settings", "Give the service those settings too"],
            Self::Unknown => [
                "no known reason",
                "Compare the settings of suite and service. Files, caches and queues are no part of a fixture",
            ],
        }
    }
}

/// A suite often hashes passwords in a cheaper way, which the service does not know.
fn has_accepted_password(exchange: &Exchange) -> bool {
    exchange.answer.status < 400 && !secrets::find(&String::from_utf8_lossy(&exchange.request.body)).is_empty()
}

fn has_credentials(exchange: &Exchange) -> bool {
    exchange.request.headers.iter().any(|(name, _)| is_secret(name))
}
