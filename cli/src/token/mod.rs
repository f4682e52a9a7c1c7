//! `dacapo token`: creates, lists and revokes the access tokens of a bus.
//!
//! With `--bus`, a running bus is asked. With `--db`, the store's file is written directly: this creates the first
//! token, and replaces a lost one. The secret is generated here and printed once; the bus stores only its hash.

mod offline;

use std::{
    fs::OpenOptions,
    io::Write as _,
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::Context as _;
use clap::{Args, Subcommand};
use dacapo_backends::clock::SystemClock;
use dacapo_core::{
    NameError, TokenName, WallTime,
    access::{Glob, Grant, PublishRight, RightError, Rights, Secret},
    hooks::Clock as _,
};
use dacapo_picture::calendar;
use dacapo_service::{Client, ClientError, Method};
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
    faint, strong,
};
use offline::Offline;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{client::ClientArguments, production, wrong_store::Creation};
pub(crate) use offline::has_admin_token;

/// `token`
#[derive(Debug, Args)]
pub(crate) struct TokenArguments {
    /// What to do
    #[command(subcommand)]
    what: What,
}

#[derive(Debug, Subcommand)]
enum What {
    /// Create a token, and print its secret once
    New(NewArguments),
    /// List the tokens and their rights
    List(PlaceArguments),
    /// Revoke a token, with immediate effect
    Revoke(RevokeArguments),
}

/// Where the tokens are.
#[derive(Debug, Args)]
struct PlaceArguments {
    /// The store, if no bus is using it
    #[arg(
        long,
        visible_alias = "store",
        value_name = "FILE|URL",
        conflicts_with = "bus",
        required_unless_present = "bus"
    )]
    db: Option<PathBuf>,
    /// The running bus, such as `http://127.0.0.1:7171`
    #[arg(long, value_name = "URL")]
    bus: Option<String>,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, Args)]
struct NewArguments {
    /// The name of the token, for lists and the audit trail
    #[arg(value_name = "NAME", value_parser = new_name)]
    name: TokenName,
    /// Allow publishing events of these types on these keys, such as 'Deposited@acc-*'; repeatable
    #[arg(long, value_name = "TYPES@KEYS", value_parser = publish_right)]
    publish: Vec<PublishRight>,
    /// Allow running instances of these services, which includes reading; repeatable
    #[arg(long, value_name = "SERVICES", value_parser = glob)]
    service: Vec<Glob>,
    /// Allow reading the log, keys, services, lanes and metrics
    #[arg(long)]
    read: bool,
    /// Allow reading and taking only events of these types, such as 'orders.v1.*'; repeatable
    #[arg(long, value_name = "TYPES", value_parser = glob, conflicts_with_all = ["read", "administer"])]
    read_types: Vec<Glob>,
    /// Allow everything but publishing and running services: reading, retrying and skipping lanes, managing tokens
    #[arg(long)]
    administer: bool,
    /// Let the token expire after this time, such as 12h or 90d [default: never]
    #[arg(long, value_name = "DURATION", value_parser = lifetime)]
    expires: Option<Duration>,
    /// Write the secret to this new file, which only you can read, instead of printing it
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// With --db: begin a new, empty log where a store was served before, and is missing now
    #[arg(long)]
    create: bool,
    #[command(flatten)]
    place: PlaceArguments,
}

#[derive(Debug, Args)]
struct RevokeArguments {
    /// The name of the token
    #[arg(value_name = "NAME", value_parser = token_name)]
    name: TokenName,
    #[command(flatten)]
    place: PlaceArguments,
}

fn token_name(text: &str) -> Result<TokenName, NameError> {
    TokenName::new(text.to_owned())
}

/// Refuses blanks at the ends, which would be invisible in lists.
fn new_name(text: &str) -> Result<TokenName, String> {
    if text.trim() != text {
        return Err(format!("{text:?} begins or ends with a blank; remove it"));
    }
    token_name(text).map_err(|error| error.to_string())
}

fn publish_right(text: &str) -> Result<PublishRight, RightError> {
    text.parse()
}

fn glob(text: &str) -> Result<Glob, NameError> {
    Glob::new(text)
}

/// Long enough for any token, and far below the largest time of the log.
const LIFETIME_MAX: Duration = Duration::from_hours(100 * 366 * 24);

/// A duration that may also be given in days.
fn lifetime(text: &str) -> Result<Duration, String> {
    let parse_unit = |unit: char, seconds: u64| {
        let number = text.strip_suffix(unit)?.parse::<u64>().ok()?;
        Some(Duration::from_secs(number.saturating_mul(seconds)))
    };
    let lifetime = match parse_unit('d', 86_400).or_else(|| parse_unit('h', 3_600)) {
        Some(lifetime) => lifetime,
        None => dacapo_terminal::arguments::duration(text).map_err(|error| error.replace("or h", "h or d"))?,
    };
    if lifetime.is_zero() {
        return Err("the token would expire at once; leave out --expires for one that never expires".to_owned());
    }
    if lifetime > LIFETIME_MAX {
        return Err(format!("{text} is more than a hundred years; leave out --expires for a token that never expires"));
    }
    Ok(lifetime)
}

/// A token in a list.
#[derive(Debug, Serialize, Deserialize)]
struct TokenEntry {
    name: TokenName,
    rights: Grant,
    made: WallTime,
    expires: Option<WallTime>,
    revoked: bool,
}

#[derive(Serialize)]
struct NewTokenLine<'a> {
    name: &'a TokenName,
    #[serde(skip_serializing_if = "Option::is_none")]
    token: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    file: Option<&'a Path>,
    expires: Option<WallTime>,
}

#[derive(Serialize)]
struct RevocationLine<'a> {
    name: &'a TokenName,
}

/// Runs the subcommand.
pub(crate) fn run(terminal: &Terminal, arguments: &TokenArguments) -> anyhow::Result<Exit> {
    match &arguments.what {
        What::New(arguments) => create(terminal, arguments),
        What::List(arguments) => list(terminal, arguments),
        What::Revoke(arguments) => revoke(terminal, arguments),
    }
}

fn create(terminal: &Terminal, arguments: &NewArguments) -> anyhow::Result<Exit> {
    let NewArguments { name, publish, service, read, read_types, administer, expires, output, create, place } =
        arguments;
    let rights = Rights { publish: publish.clone(), services: service.clone(), read: *read, administer: *administer };
    let rights = Grant::new(rights, read_types.clone()).map_err(Usage::error)?;
    if rights.rights.is_empty() {
        let sentence = "a token needs at least one right: add --publish, --service, --read or --administer";
        return Err(Usage::error(sentence));
    }
    let now = SystemClock::new().now().wall;
    let expires = expires.map(|lifetime| WallTime(now.0 + lifetime.as_micros() as u64));
    let secret = generate_secret()?;
    // The file is created first: otherwise a failure would leave a valid token whose secret is lost.
    let file = output.as_deref().map(|path| create_private(path).map(|file| (path, file))).transpose()?;
    let created = place.target().and_then(|place| match place {
        Target::Running(bus) => {
            let body = serde_json::json!({ "name": name, "hash": secret.hash(), "rights": rights, "expires": expires });
            let _: Value =
                production::runtime()?.block_on(bus.call(Method::Post, &["v1", "tokens"], &body)).map_err(|error| {
                    match error {
                        // 410 Gone means that the rights name a retired type of event.
                        ClientError::Answered { status: 410, .. } => Usage::error(error.to_string()),
                        error => error.into(),
                    }
                })?;
            Ok(())
        }
        Target::File(path) => {
            let creation = if *create { Creation::Asked } else { Creation::IfNeverServed };
            Offline::open_or_create(&path, creation)?.create(name, secret.hash(), rights.clone(), expires)
        }
    });
    if let (Err(_), Some((path, _))) = (&created, &file) {
        // The file is removed, or else it would make the same command fail after the cause is fixed.
        let _ = std::fs::remove_file(path);
    }
    created?;
    if let Some((path, mut file)) = file {
        writeln!(file, "{}", secret.reveal()).and_then(|()| file.sync_all()).with_context(|| {
            format!("the token {name} was created, but its secret cannot be written to {}; revoke it", path.display())
        })?;
    }
    let token = output.is_none().then(|| secret.reveal());
    terminal.object("token", &NewTokenLine { name, token, file: output.as_deref(), expires });
    match (token, output) {
        (Some(token), _) => terminal.line(token),
        (None, Some(path)) => terminal.line(format_args!("{} {name} is in {}", strong("token"), path.display())),
        (None, None) => {}
    }
    if !service.is_empty() && publish.is_empty() {
        terminal.note("this token may not publish; if the service's handlers produce events, add --publish");
    }
    if token.is_some() {
        terminal.note("this secret is not shown again; keep it in a safe place");
    }
    Ok(Exit::Passed)
}

fn list(terminal: &Terminal, arguments: &PlaceArguments) -> anyhow::Result<Exit> {
    #[derive(Deserialize)]
    struct Tokens {
        tokens: Vec<TokenEntry>,
    }
    let tokens = match arguments.target()? {
        Target::Running(bus) => {
            let listed = bus.call::<Tokens>(Method::Get, &["v1", "tokens"], &Value::Null);
            production::runtime()?.block_on(listed)?.tokens
        }
        Target::File(path) => offline::list(&path)?,
    };
    let now = SystemClock::new().now().wall;
    for token in &tokens {
        terminal.object("token", token);
        let until = match token.expires {
            _ if token.revoked => "revoked".to_owned(),
            Some(expires) if expires <= now => format!("expired {}", calendar::show(expires)),
            Some(expires) => format!("until {}", calendar::show(expires)),
            None => "no expiry".to_owned(),
        };
        terminal.line(format_args!("{:<20} {:<32} {}", token.name.to_string(), until, token.rights));
    }
    if tokens.is_empty() {
        terminal.note(faint("there are no tokens; create one with `dacapo token new`"));
    }
    Ok(Exit::Passed)
}

fn revoke(terminal: &Terminal, arguments: &RevokeArguments) -> anyhow::Result<Exit> {
    let name = &arguments.name;
    match arguments.place.target()? {
        Target::Running(bus) => {
            let path = ["v1", "tokens", name.as_str()];
            let _: Value = production::runtime()?.block_on(bus.call(Method::Delete, &path, &Value::Null))?;
        }
        Target::File(path) => Offline::open_existing(&path)?.revoke(name)?,
    }
    terminal.object("revoked", &RevocationLine { name });
    terminal.line(format_args!("revoked {name}"));
    Ok(Exit::Passed)
}

/// Where the tokens are: with a running bus, or in a store that is opened directly.
enum Target {
    Running(Client),
    File(PathBuf),
}

impl PlaceArguments {
    fn target(&self) -> anyhow::Result<Target> {
        match (&self.bus, &self.db) {
            (Some(url), _) => Ok(Target::Running(self.client.bus(url)?)),
            (None, Some(path)) => Ok(Target::File(path.clone())),
            (None, None) => Err(Usage::error("--db or --bus is missing")),
        }
    }
}

/// Generates a secret with the system's random number generator.
fn generate_secret() -> anyhow::Result<Secret> {
    let mut random = [0; 32];
    getrandom::fill(&mut random).context("cannot generate a secret: the system's random number generator fails")?;
    Ok(Secret::of(random))
}

/// Creates a new file that only this user can read.
fn create_private(path: &Path) -> anyhow::Result<std::fs::File> {
    OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)
        .map_err(|error| Usage::error(format!("cannot create {}: {error}; use the name of a new file", path.display())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lifetimes_may_be_days() {
        assert_eq!(lifetime("90d"), Ok(Duration::from_hours(90 * 24)));
        assert_eq!(lifetime("12h"), Ok(Duration::from_hours(12)));
        assert!(lifetime("a year").expect_err("is none").contains("h or d"));
        for text in ["0d", "0s", "4294967295d", "99999999999h"] {
            assert!(lifetime(text).is_err_and(|message| message.contains("leave out --expires")), "{text}");
        }
    }

    #[test]
    fn no_two_secrets_are_alike() {
        assert_ne!(generate_secret().expect("draws"), generate_secret().expect("draws"));
    }
}
