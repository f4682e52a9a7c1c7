//! Diagnoses why the service does not repeat a request. A reason is given only with evidence, and no verdict depends on it.
//!
//! The first of [`RULES`] that finds evidence wins. Load failures come first, then what the service itself reports, and then what
//! differs between suite and service. A mock counts only if the request has called it, and no request that repeats has.

use std::collections::BTreeSet;

use super::{check::Handling, keys::Variables, stores};
use crate::{
    observe::protocols::secrets::{self, is_secret},
    script::{Answer, split_url},
    trials::{
        learn::listed,
        record::{Exchange, InProcess, contrast::visible_text, stores::Store},
    },
};

type Rule = fn(&Facts<'_>) -> Option<Blame>;

const RULES: &[Rule] = &[
    other_database,
    forced_authentication,
    unloaded_rows,
    rate_limit,
    redirect_to_https,
    stores::session_in_store,
    stores::session_not_in_redis,
    refused_csrf_token,
    named_setting,
    differing_key,
    unknown_path,
    stores::unseen_database,
    called_mock,
    missing_credentials,
    stores::data_in_store,
    refused_credentials,
];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reason {
    OtherDatabase,
    Unloaded,
    UnseenDatabase,
    StoreInMemory,
    StoreInFile,
    StoreOnServer,
    MissingKey,
    Https,
    ForcedAuthentication,
    CsrfToken,
    SigningKey,
    Credentials,
    UnknownPath,
    RateLimit,
    Mock,
    Settings,
    Unknown,
}

/// A reason with its evidence.
pub(super) struct Blame {
    pub(super) reason: Reason,
    /// Empty if the status is evidence enough.
    pub(super) evidence: String,
}

/// What is known of a request that does not repeat.
pub(super) struct Facts<'a> {
    pub(super) exchange: &'a Exchange,
    pub(super) client: &'a InProcess,
    pub(super) handling: &'a Handling<'a>,
    pub(super) others: &'a Others<'a>,
    pub(super) variables: &'a Variables,
}

/// What the service does with all the requests of a check that have succeeded in the test.
pub(super) struct Others<'a> {
    /// Whether most of the requests with credentials are refused.
    most_are_refused: bool,
    most_are_not_found: bool,
    /// Whether the service also mentions CSRF in its log for a request that repeats.
    logs_csrf_anyway: bool,
    /// The mocks and stores that are used by requests which repeat.
    harmless_mocks: BTreeSet<&'a String>,
    pub(super) harmless_stores: BTreeSet<&'a Store>,
}

impl<'a> Others<'a> {
    pub(super) fn of(exchanges: &'a [Exchange], handling: &[Handling<'_>]) -> Self {
        let successes = || exchanges.iter().zip(handling).filter(|(it, _)| it.answer.status < 400);
        let with_credentials = || successes().filter(|(it, _)| has_credentials(it));
        let refused = with_credentials().filter(|(it, handling)| denies(handling) && handling.difference(it).is_some());
        let not_found = successes().filter(|(_, handling)| finds_nothing(handling));
        let repeated = || successes().filter(|(it, handling)| handling.difference(it).is_none());
        Self {
            most_are_refused: 2 * refused.count() > with_credentials().count(),
            most_are_not_found: 2 * not_found.count() > successes().count(),
            logs_csrf_anyway: repeated().flat_map(|(_, handling)| handling.printed).any(|line| names_csrf(&line.text)),
            harmless_stores: repeated().flat_map(|(it, _)| &it.context.stores).map(|it| &it.store).collect(),
            harmless_mocks: repeated().flat_map(|(it, _)| &it.context.client).flat_map(|it| &it.mocks).collect(),
        }
    }
}

impl Facts<'_> {
    pub(super) fn blame(&self) -> Blame {
        RULES.iter().find_map(|rule| rule(self)).unwrap_or_else(|| Reason::Unknown.since(self.overrides()))
    }

    /// Whether the service has rejected credentials that were valid in the test.
    pub(super) fn is_refused(&self) -> bool {
        self.exchange.answer.status < 400 && denies(self.handling) && has_credentials(self.exchange)
    }

    /// The service's response and output.
    fn texts(&self) -> impl Iterator<Item = String> {
        let printed = self.handling.printed.iter().map(|line| line.text.clone());
        std::iter::once(visible_text(self.handling.answer)).chain(printed)
    }

    fn overrides(&self) -> String {
        let names: BTreeSet<String> = self.client.settings.iter().chain(&self.client.mocks).cloned().collect();
        if names.is_empty() { String::new() } else { format!("its case replaces {}", listed(names)) }
    }
}

fn other_database(facts: &Facts<'_>) -> Option<Blame> {
    facts.handling.unloaded.filter(|it| it.is_of_other_kind).map(|it| Reason::OtherDatabase.since(&it.why))
}

fn forced_authentication(facts: &Facts<'_>) -> Option<Blame> {
    let is_forced = facts.client.forced_authentication && denies(facts.handling);
    is_forced.then(|| Reason::ForcedAuthentication.since("its case has bypassed the login"))
}

fn unloaded_rows(facts: &Facts<'_>) -> Option<Blame> {
    facts.handling.unloaded.map(|it| Reason::Unloaded.since(&it.why))
}

fn rate_limit(facts: &Facts<'_>) -> Option<Blame> {
    (facts.handling.answer.status == 429).then(|| Reason::RateLimit.since(""))
}

fn redirect_to_https(facts: &Facts<'_>) -> Option<Blame> {
    let (_, url) = facts.handling.answer.headers.iter().find(|(name, _)| name == "location")?;
    let request = &facts.exchange.request;
    let is_secure = request.header("x-forwarded-proto") == Some("https");
    let evidence = if is_secure { "it has X-Forwarded-Proto: https" } else { "the test has not marked it as secure" };
    let is_same = split_url(url).is_some_and(|(_, target)| target == request.target);
    (url.starts_with("https://") && is_same).then(|| Reason::Https.since(evidence))
}

/// The service must mention CSRF for this request, and not also for requests that it accepts.
fn refused_csrf_token(facts: &Facts<'_>) -> Option<Blame> {
    let is_named = facts.texts().any(|text| names_csrf(&text));
    let is_named_in_test = names_csrf(&visible_text(&Answer::of(&facts.exchange.answer)));
    let is_only_logged = facts.others.logs_csrf_anyway && !names_csrf(&visible_text(facts.handling.answer));
    let is_usual = is_named_in_test || is_only_logged;
    (is_named && !is_usual && !facts.handling.answer.has_failed())
        .then(|| Reason::CsrfToken.since("the service says so"))
}

/// Finds an overridden setting that the service names. Only errors and logs count, since a debug page lists all settings.
fn named_setting(facts: &Facts<'_>) -> Option<Blame> {
    let is_page = facts.handling.answer.body.trim_start().starts_with('<');
    let texts: Vec<String> = facts.texts().skip(usize::from(is_page)).collect();
    let name = facts.client.settings.iter().find(|name| {
        let own = name.rsplit('.').next().unwrap_or_default();
        texts.iter().flat_map(|text| words(text)).any(|word| word == own)
    })?;
    Some(Reason::Settings.since(format!("its case overrides {name}, which the service names")))
}

fn differing_key(facts: &Facts<'_>) -> Option<Blame> {
    let evidence = facts.variables.differing_key(&facts.exchange.request, facts.others.most_are_refused)?;
    facts.is_refused().then(|| Reason::SigningKey.since(evidence))
}

/// If the service has read a store, it knows the path and merely lacks an object.
fn unknown_path(facts: &Facts<'_>) -> Option<Blame> {
    let is_unknown =
        finds_nothing(facts.handling) && facts.others.most_are_not_found && facts.handling.reads.is_empty();
    is_unknown.then(|| Reason::UnknownPath.since("most requests get that, and it reads no store for this one"))
}

/// Blames the mocks that the request has called, unless most credentials are refused, which no single mock explains.
fn called_mock(facts: &Facts<'_>) -> Option<Blame> {
    let suspects = facts.client.mocks.iter().filter(|name| !facts.others.harmless_mocks.contains(name));
    let names: BTreeSet<String> = suspects.cloned().collect();
    if names.is_empty() || (facts.is_refused() && facts.others.most_are_refused) {
        return None;
    }
    Some(Reason::Mock.since(format!("in the test it has called {}", listed(names))))
}

fn missing_credentials(facts: &Facts<'_>) -> Option<Blame> {
    let has_none = !has_credentials(facts.exchange) && !has_password(facts.exchange);
    (facts.handling.answer.status == 401 && has_none)
        .then(|| Reason::ForcedAuthentication.since("it has no credentials"))
}

/// Only a 401 shows that credentials are refused. A 403 or a redirect has many other causes.
fn refused_credentials(facts: &Facts<'_>) -> Option<Blame> {
    let evidence = || facts.variables.remark_on_token(&facts.exchange.request).unwrap_or_else(|| facts.overrides());
    (facts.handling.answer.status == 401).then(|| Reason::Credentials.since(evidence()))
}

impl Reason {
    pub(super) fn since(self, evidence: impl Into<String>) -> Blame {
        Blame { reason: self, evidence: evidence.into() }
    }

    /// The name of the reason, and the advice for it.
    pub(super) const fn words(self) -> [&'static str; 2] {
        match self {
            Self::OtherDatabase => ["another kind of database", "Run the suite against the kind that the service uses"],
            Self::Unloaded => {
                ["rows that could not be loaded", "Let the service migrate its database before it starts"]
            }
            Self::UnseenDatabase => [
                "a database that Dacapo cannot read",
                "If the suite keeps it in memory, let it use a file of SQLite or a server of the compose file",
            ],
            Self::StoreInMemory => [
                "a store in the suite's memory",
                "Let suite and service keep that in a Redis or a database of the compose file",
            ],
            Self::StoreInFile => [
                "a file that is in no fixture",
                "Make it by a request or in a `prepare` step; keep sessions and caches in Redis or a table",
            ],
            Self::StoreOnServer => [
                "a store that Dacapo cannot load",
                "Fill it by requests or in a `prepare` step; keep sessions and caches in Redis or a table",
            ],
            Self::MissingKey => [
                "a key that Redis lacks",
                "Let the suite use the Redis of the compose file, with the service's prefix for keys",
            ],
            Self::Https => [
                "a redirect to HTTPS",
                "Turn the redirect off in the service, or send secure requests and let it trust X-Forwarded-Proto",
            ],
            Self::ForcedAuthentication => [
                "forced authentication",
                "Let these cases log in or send a real token, or turn authentication off in the service too",
            ],
            Self::CsrfToken => {
                ["a refused CSRF token", "If the suite turns that check off, turn it off in the service too"]
            }
            Self::SigningKey => ["a key that differs", "Give the suite and the service the same value"],
            Self::Credentials => [
                "credentials that the service refuses",
                "Compare how the suite makes them with how the service checks them",
            ],
            Self::UnknownPath => [
                "a path that the service does not have",
                "If it serves these routes below a prefix such as /api, add that to the URLs in .dacapo/test.har, and give that \
                 file to --test",
            ],
            Self::RateLimit => ["a rate limit", "Raise the service's limit in the compose file"],
            Self::Mock => ["a mock", "If it replaces an external service, add a mock with `stands_in_for`"],
            Self::Settings => ["overridden settings", "Give the service those settings too"],
            Self::Unknown => ["no known reason", "This is what was seen"],
        }
    }
}

/// Whether a text has the word CSRF or XSRF. A header or field that is merely printed, as in `csrf_token` or `csrf=off`, does not count.
fn names_csrf(text: &str) -> bool {
    let text = text.to_ascii_lowercase().replace("srf=", "srf_");
    words(&text).any(|word| matches!(word, "csrf" | "xsrf"))
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric() && !"_-/".contains(letter))
}

const fn finds_nothing(handling: &Handling<'_>) -> bool {
    matches!(handling.answer.status, 404 | 405)
}

/// Whether the service denies access. A redirect counts, since a page sends an unknown user to its login.
const fn denies(handling: &Handling<'_>) -> bool {
    matches!(handling.answer.status, 302 | 303 | 401 | 403)
}

fn has_password(exchange: &Exchange) -> bool {
    !secrets::find(&String::from_utf8_lossy(&exchange.request.body)).is_empty()
}

fn has_credentials(exchange: &Exchange) -> bool {
    exchange.request.headers.iter().any(|(name, _)| is_secret(name))
}
