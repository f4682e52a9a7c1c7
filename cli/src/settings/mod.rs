//! The settings of a bus, each with its origin: the default, the configuration file, an environment variable or a flag.
//! A later origin overrides an earlier one.
//!
//! An unknown name is an error that suggests the nearest known one, since a setting that is silently ignored is worse
//! than an error. No setting contains a secret: keys and tokens are in files, and settings name the files.

mod cluster;
mod keys;
mod nearest;
mod overridden;

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::{OsStr, OsString},
    fmt,
    net::SocketAddr,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use clap::Args;
use dacapo_backends::server::OldClients;
use dacapo_core::{Limits, duration, personal::Retention};
use dacapo_terminal::exit::Usage;
use serde::Serialize;
use toml::{Table, Value};

use crate::{arguments::address, wrong_store::Creation};
pub(crate) use cluster::{ClusterArguments, ClusterSettings};
use keys::{KEYS, Kind, LIMITS, env_name, limit_range, out_of_range};
use nearest::nearest;

/// The variable that names the configuration file.
const CONFIG_VARIABLE: &str = "DACAPO_CONFIG";

/// The lower bound of `send_queue_bytes_max`, whatever is configured. All deliveries for which an instance has credit
/// come at once, and if they did not fit, the instance would be disconnected again and again.
const SEND_QUEUE_BYTES_MIN: usize = 64 << 10;

/// The flags that set them.
#[derive(Debug, Clone, Default, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct SettingArguments {
    /// The configuration file, in TOML; see docs/reference/configuration.md
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// The store: a SQLite file, or a postgres:// address; it is created at the first start
    #[arg(long, visible_alias = "store", value_name = "STORE")]
    pub(crate) db: Option<PathBuf>,
    /// Begin a new, empty log where a store was served before, and is missing now
    #[arg(long, conflicts_with = "no_create")]
    pub(crate) create: bool,
    /// Refuse to start if the store does not exist, also on a machine that has never served it
    #[arg(long)]
    pub(crate) no_create: bool,
    /// The address to listen at [default: 127.0.0.1:7171]
    #[arg(long, value_name = "ADDR", value_parser = address)]
    pub(crate) listen: Option<SocketAddr>,
    /// Require an access token from every client; see `dacapo token`
    #[arg(long)]
    pub(crate) auth: bool,
    /// The TLS certificate chain, in PEM; it is reloaded when it changes
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_cert: Option<PathBuf>,
    /// The private key of the certificate, in PEM
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_key: Option<PathBuf>,
    /// Listen at a public address without TLS, because a proxy in front of the bus does it
    #[arg(long)]
    pub(crate) insecure_plain_text: bool,
    /// How long the contents of recorded requests are kept, such as `7d`, or `forever`; with a secret, a day at most
    /// [default: 30d]
    #[arg(long, value_name = "TIME")]
    pub(crate) keep_requests: Option<String>,
    /// Send the spans of sampled traces to this OpenTelemetry collector (OTLP over HTTP), such as
    /// `http://127.0.0.1:4318`
    #[arg(long, value_name = "URL")]
    pub(crate) otlp: Option<String>,
    /// Allow web pages of this origin to call the bus, such as `https://console.example`; repeatable
    #[arg(long, value_name = "ORIGIN")]
    pub(crate) cors: Vec<String>,
    /// Without --auth, accept requests for this host name besides localhost, such as `bus.example`; repeatable
    #[arg(long = "host", value_name = "NAME")]
    pub(crate) hosts: Vec<String>,
    /// Also speak the old platform's protocol, on `/`; see docs/guides/migration.md
    #[arg(long)]
    pub(crate) old_clients: bool,
    /// With --auth, give old clients from these addresses the rights of the token of this name, such as
    /// `10.1.0.0/16=accounts`; repeatable
    #[arg(long = "old-client-address", value_name = "RANGE=NAME")]
    pub(crate) old_client_addresses: Vec<String>,
    /// The cache of each of the store's six connections, in kibibytes [default: 8192]
    #[arg(long, value_name = "KIB")]
    pub(crate) store_cache_kib: Option<u32>,
    /// Set a limit, such as `failures_max=5`; durations are in milliseconds; repeatable
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
    #[command(flatten)]
    pub(crate) cluster: ClusterArguments,
}

/// Where a value came from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Origin {
    /// It was not set.
    Default,
    /// The configuration file.
    File(PathBuf),
    /// An environment variable.
    Variable(String),
    /// The command line.
    Flag(String),
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::File(path) => write!(f, "{}", path.display()),
            Self::Variable(name) => f.write_str(name),
            Self::Flag(flag) => f.write_str(flag),
        }
    }
}

/// A value with its origin.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct SettingValue {
    /// The value, in its TOML form.
    pub(crate) value: Value,
    /// Where it came from.
    pub(crate) origin: Origin,
}

/// The effective settings.
#[derive(Debug, Clone)]
pub(crate) struct Settings {
    /// The store, if one is named.
    pub(crate) db: Option<PathBuf>,
    /// Whether a missing store is created.
    pub(crate) creation: Creation,
    /// Where to listen.
    pub(crate) listen: SocketAddr,
    /// Whether tokens are required.
    pub(crate) auth: bool,
    /// Certificate and key.
    pub(crate) tls: Option<(PathBuf, PathBuf)>,
    /// Whether to listen at a public address without TLS.
    pub(crate) insecure_plain_text: bool,
    /// How long recorded requests are kept.
    pub(crate) retention: Retention,
    /// The OpenTelemetry collector.
    pub(crate) otlp: Option<String>,
    /// Origins whose web pages may call the bus.
    pub(crate) cors: Vec<String>,
    /// Host names of the bus besides its addresses and `localhost`.
    pub(crate) hosts: Vec<String>,
    /// How clients of the old protocol are treated, if they may connect.
    pub(crate) old_clients: Option<OldClients>,
    /// The page cache of each connection of the store.
    pub(crate) store_cache_kib: u32,
    /// The settings that apply only on PostgreSQL.
    pub(crate) cluster: ClusterSettings,
    /// The limits of the bus.
    pub(crate) limits: Limits,
    /// A warning for each store that a later origin has overridden.
    pub(crate) overridden_stores: Vec<String>,
    /// All settings by name, for display. Limits are named `limits.NAME`.
    pub(crate) shown: BTreeMap<String, SettingValue>,
}

/// Reads the settings from the configuration file, the environment and the command line.
pub(crate) fn read(arguments: &SettingArguments) -> anyhow::Result<Settings> {
    check_variables(std::env::vars_os())?;
    let settings = gather(arguments, &|name| std::env::var(name).ok())?;
    // It is no key of the configuration, where it would stay for the day on which the disk is missing.
    Ok(if arguments.create { Settings { creation: Creation::Asked, ..settings } } else { settings })
}

fn gather(arguments: &SettingArguments, environment: &dyn Fn(&str) -> Option<String>) -> anyhow::Result<Settings> {
    let mut values = RawSettings::defaults()?;
    let file = arguments.config.clone().or_else(|| environment(CONFIG_VARIABLE).map(PathBuf::from));
    if let Some(path) = file {
        values.apply_file(&path)?;
    }
    values.apply_environment(environment)?;
    values.apply_flags(arguments)?;
    values.apply_cluster_flags(&arguments.cluster)?;
    values.into_settings()
}

/// Refuses variables that would be silently ignored: those of unknown limits, and those whose value is not UTF-8.
/// Other names that begin with `DACAPO_` may belong to other programs.
fn check_variables(variables: impl Iterator<Item = (OsString, OsString)>) -> anyhow::Result<()> {
    let values = RawSettings::defaults()?;
    let names = KEYS.iter().map(|key| key.name).chain(values.by_name.keys().map(String::as_str));
    let known: BTreeSet<String> = names.map(env_name).chain([CONFIG_VARIABLE.to_owned()]).collect();
    let limits_prefix = env_name(&format!("{LIMITS}."));
    for (name, value) in variables {
        let Some(name) = name.to_str() else { continue };
        if known.contains(name) {
            require_utf8(&value, name)?;
        } else if let Some(limit) = name.strip_prefix(&limits_prefix) {
            let limit = format!("{LIMITS}.{}", limit.to_lowercase());
            return Err(values.unknown_error(&limit, &Origin::Variable(name.to_owned())));
        }
    }
    Ok(())
}

/// Reads the value of `keep_requests`. With less than a second, even a prompt retry would get no response.
fn retention(text: &str) -> Result<Retention, String> {
    match duration::parse(text).filter(|kept| kept.as_secs() > 0) {
        None if text != "forever" => Err(format!("{text:?} is no time of a second or more; write 30d, 12h or forever")),
        requests => Ok(Retention { requests }),
    }
}

/// Converts a path or a variable's value to UTF-8. A lossy conversion would name another file, so this fails instead.
fn require_utf8<'a>(value: &'a OsStr, origin: &str) -> anyhow::Result<&'a str> {
    value.to_str().ok_or_else(|| {
        Usage::error(format!("{origin}: {} is not valid UTF-8; use a name that is", value.to_string_lossy()))
    })
}

/// The settings so far, while the origins are applied one after the other.
struct RawSettings {
    by_name: BTreeMap<String, SettingValue>,
    overridden_stores: Vec<SettingValue>,
}

impl RawSettings {
    fn defaults() -> anyhow::Result<Self> {
        let limits = Table::try_from(Limits::default()).context("limits are numbers")?;
        let limits = limits.into_iter().map(|(name, value)| (format!("{LIMITS}.{name}"), value));
        let keys = KEYS.iter().filter_map(|key| Some((key.name.to_owned(), key.kind.default()?)));
        let setting = |(name, value)| (name, SettingValue { value, origin: Origin::Default });
        Ok(Self { by_name: keys.chain(limits).map(setting).collect(), overridden_stores: Vec::new() })
    }

    /// Sets a value. Refuses an unknown key, and a value of the wrong kind or out of range.
    fn put(&mut self, name: &str, value: Value, origin: Origin) -> anyhow::Result<()> {
        if let Some(sentence) = limit_range(name).and_then(|range| out_of_range(range, &value)) {
            return Err(Usage::error(format!("{origin}: {name} = {sentence}")));
        }
        let fits = match KEYS.iter().find(|key| key.name == name) {
            Some(key) => key.kind.accepts(&value),
            // Every known name that is not in `KEYS` is that of a limit.
            None if self.by_name.contains_key(name) => value.is_integer(),
            None => return Err(self.unknown_error(name, &origin)),
        };
        if !fits {
            let kind = KEYS.iter().find(|key| key.name == name).map_or("a whole number", |key| key.kind.description());
            let help = if name.starts_with(LIMITS) { "; durations are in milliseconds" } else { "" };
            return Err(Usage::error(format!("{origin}: {name} = {value} is not {kind}{help}")));
        }
        // `store` is an alias of `db`.
        let name = if name == "store" { "db" } else { name };
        let previous = self.by_name.insert(name.to_owned(), SettingValue { value, origin });
        self.overridden_stores.extend(previous.filter(|_| name == "db"));
        Ok(())
    }

    fn unknown_error(&self, name: &str, origin: &Origin) -> anyhow::Error {
        let limit = format!("{LIMITS}.{name}");
        if self.by_name.contains_key(&limit) {
            return Usage::error(format!("{origin}: {name} is a limit; put it under [{LIMITS}]"));
        }
        let names = KEYS.iter().map(|key| key.name).chain(self.by_name.keys().map(String::as_str));
        let help = match nearest(name, names) {
            Some(near) => format!("did you mean {near}?"),
            None => "docs/reference/configuration.md lists them all".to_owned(),
        };
        Usage::error(format!("{origin}: there is no setting {name}; {help}"))
    }

    fn apply_file(&mut self, path: &Path) -> anyhow::Result<()> {
        let text = dacapo_terminal::files::read(path, "settings")?;
        self.apply_toml(&text, path)
    }

    fn apply_toml(&mut self, text: &str, path: &Path) -> anyhow::Result<()> {
        let table = text
            .parse::<Table>()
            .map_err(|error| {
                // The error's own text quotes the line, which may hold a password.
                let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
                let line = before.split('\n').count();
                let column = before.chars().rev().take_while(|it| *it != '\n').count();
                Usage::error(format!("line {line}, column {}: {}", column + 1, error.message()))
            })
            .with_context(|| format!("{} is not valid TOML", path.display()))?;
        let origin = Origin::File(path.to_owned());
        for (name, value) in table {
            match value {
                Value::Table(limits) if name == LIMITS => {
                    for (limit, value) in limits {
                        self.put(&format!("{LIMITS}.{limit}"), value, origin.clone())?;
                    }
                }
                value => self.put(&name, value, origin.clone())?,
            }
        }
        Ok(())
    }

    fn apply_environment(&mut self, environment: &dyn Fn(&str) -> Option<String>) -> anyhow::Result<()> {
        let names: Vec<String> = KEYS
            .iter()
            .map(|key| key.name.to_owned())
            .chain(self.by_name.keys().filter(|name| name.starts_with(LIMITS)).cloned())
            .collect();
        for name in names {
            let variable = env_name(&name);
            if let Some(text) = environment(&variable) {
                self.put(&name, parse_value(&name, &text), Origin::Variable(variable))?;
            }
        }
        Ok(())
    }

    fn apply_flags(&mut self, arguments: &SettingArguments) -> anyhow::Result<()> {
        let SettingArguments { config: _, db, listen, auth, tls_cert, tls_key, insecure_plain_text, .. } = arguments;
        let SettingArguments { otlp, cors, hosts, old_clients, old_client_addresses, store_cache_kib, set, .. } =
            arguments;
        let path = |path: &Option<PathBuf>, flag: &str| {
            path.as_ref().map(|path| require_utf8(path.as_os_str(), flag).map(str::to_owned)).transpose()
        };
        let texts = [
            ("db", path(db, "--db")?),
            ("listen", listen.map(|at| at.to_string())),
            ("tls_cert", path(tls_cert, "--tls-cert")?),
            ("tls_key", path(tls_key, "--tls-key")?),
            ("keep_requests", arguments.keep_requests.clone()),
            ("otlp", otlp.clone()),
        ];
        for (name, text) in texts {
            if let Some(text) = text {
                self.put(name, Value::String(text), Origin::Flag(format!("--{}", name.replace('_', "-"))))?;
            }
        }
        for (name, given) in [
            ("no_create", &arguments.no_create),
            ("auth", auth),
            ("insecure_plain_text", insecure_plain_text),
            ("old_clients", old_clients),
        ] {
            if *given {
                self.put(name, Value::Boolean(true), Origin::Flag(format!("--{}", name.replace('_', "-"))))?;
            }
        }
        if let Some(kib) = store_cache_kib {
            self.put("store_cache_kib", Value::Integer(i64::from(*kib)), Origin::Flag("--store-cache-kib".to_owned()))?;
        }
        for (name, flag, texts) in [
            ("cors", "--cors", cors),
            ("hosts", "--host", hosts),
            ("old_client_addresses", "--old-client-address", old_client_addresses),
        ] {
            if !texts.is_empty() {
                let texts = texts.iter().cloned().map(Value::String).collect();
                self.put(name, Value::Array(texts), Origin::Flag(flag.to_owned()))?;
            }
        }
        for setting in set {
            let (name, value) = setting.split_once('=').ok_or_else(|| {
                let help = "write --set key=value, such as --set failures_max=5";
                Usage::error(format!("--set {setting} has no value; {help}"))
            })?;
            let name = format!("{LIMITS}.{}", name.trim());
            self.put(&name, parse_value(&name, value.trim()), Origin::Flag("--set".to_owned()))?;
        }
        Ok(())
    }

    fn into_settings(mut self) -> anyhow::Result<Settings> {
        // `db` is read first, because `resolve_cluster` hides the password in it.
        let db = self.by_name.get("db").and_then(|setting| setting.value.as_str()).map(PathBuf::from);
        let overridden_stores =
            self.overridden_stores.iter().filter_map(|store| overridden::warning(store, &self.by_name["db"])).collect();
        let cluster = self.resolve_cluster()?;
        let text = |name: &str| self.by_name.get(name).and_then(|setting| setting.value.as_str());
        let flag = |name: &str| self.by_name.get(name).and_then(|setting| setting.value.as_bool()).unwrap_or_default();
        if let Some(setting) = self.by_name.get("db").filter(|setting| setting.value.as_str() == Some("")) {
            return Err(Usage::error(format!("{}: db is empty; give the path of a store", setting.origin)));
        }
        let listen = text("listen").unwrap_or_default();
        let listen = address(listen).map_err(|why| {
            let origin = self.by_name.get("listen").map_or(&Origin::Default, |setting| &setting.origin);
            Usage::error(format!("{origin}: listen = {why}"))
        })?;
        let retention = retention(text("keep_requests").unwrap_or_default())
            .map_err(|why| Usage::error(format!("{}: keep_requests = {why}", self.by_name["keep_requests"].origin)))?;
        let tls = match (text("tls_cert"), text("tls_key")) {
            (Some(cert), Some(key)) => Some((cert.into(), key.into())),
            (None, None) => None,
            _ => {
                return Err(Usage::error(
                    "TLS needs both a certificate and a key; set tls_cert and tls_key, or neither",
                ));
            }
        };
        let texts = |name: &str| {
            let texts = self.by_name.get(name).and_then(|setting| setting.value.as_array()).into_iter().flatten();
            texts.filter_map(|text| Some(text.as_str()?.to_owned())).collect::<Vec<String>>()
        };
        let (auth, insecure_plain_text) = (flag("auth"), flag("insecure_plain_text"));
        let number =
            |name: &str| self.by_name.get(name).and_then(|setting| u32::try_from(setting.value.as_integer()?).ok());
        let store_cache_kib = number("store_cache_kib").unwrap_or_default();
        let (otlp, cors, hosts) = (text("otlp").map(str::to_owned), texts("cors"), texts("hosts"));
        let addresses: Result<Vec<_>, _> = texts("old_client_addresses").iter().map(|text| text.parse()).collect();
        let origin = self.by_name.get("old_client_addresses").map_or(&Origin::Default, |setting| &setting.origin);
        let addresses = addresses.map_err(|help| Usage::error(format!("{origin}: old_client_addresses: {help}")))?;
        let can_use_addresses = auth && flag("old_clients");
        if !addresses.is_empty() && !can_use_addresses {
            return Err(Usage::error(format!(
                "{origin}: old_client_addresses has no effect without --old-clients and --auth; add them"
            )));
        }
        let old_clients = flag("old_clients").then(|| OldClients::new(addresses, hosts.clone()));
        let limits: Table = self
            .by_name
            .iter()
            .filter_map(|(name, setting)| {
                Some((name.strip_prefix(LIMITS)?.strip_prefix('.')?.to_owned(), setting.value.clone()))
            })
            .collect();
        let mut limits: Limits = limits.try_into().map_err(|error: toml::de::Error| {
            Usage::error(format!("{}; limits are whole numbers above zero", error.message()))
        })?;
        limits.send_queue_bytes_max = limits.send_queue_bytes_max.max(SEND_QUEUE_BYTES_MIN);
        Ok(Settings {
            db,
            creation: if flag("no_create") { Creation::Forbidden } else { Creation::IfNeverServed },
            listen,
            auth,
            tls,
            insecure_plain_text,
            retention,
            otlp,
            cors,
            hosts,
            old_clients,
            store_cache_kib,
            cluster,
            limits,
            overridden_stores,
            shown: self.by_name,
        })
    }
}

/// Parses text from the environment or the command line as the kind of value that the setting `name` has.
fn parse_value(name: &str, text: &str) -> Value {
    let is_limit = name.starts_with(LIMITS);
    match KEYS.iter().find(|key| key.name == name).map(|key| key.kind) {
        Some(Kind::Flag) => text.parse().map_or_else(|_| Value::String(text.to_owned()), Value::Boolean),
        Some(Kind::Texts) => {
            let texts = text.split(',').map(str::trim).filter(|text| !text.is_empty());
            Value::Array(texts.map(Value::from).collect())
        }
        Some(Kind::Number(_)) => parse_number(text),
        None if is_limit => parse_number(text),
        _ => Value::String(text.to_owned()),
    }
}

fn parse_number(text: &str) -> Value {
    text.replace('_', "").parse::<i64>().map_or_else(|_| Value::String(text.to_owned()), Value::Integer)
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::ffi::OsStrExt as _, time::Duration};

    use super::*;

    fn nowhere(_: &str) -> Option<String> {
        None
    }

    fn set(settings: &[&str]) -> Result<Settings, String> {
        let set = settings.iter().map(ToString::to_string).collect();
        gather(&SettingArguments { set, ..SettingArguments::default() }, &nowhere).map_err(|error| format!("{error:#}"))
    }

    fn of_file(test: &str, text: &str, environment: &dyn Fn(&str) -> Option<String>) -> Result<Settings, String> {
        let scratch = dacapo_testkit::Scratch::new(test);
        let path = scratch.join("dacapo.toml");
        fs::write(&path, text).expect("writes");
        let arguments = SettingArguments {
            config: Some(path.clone()),
            set: vec!["grace=900".to_owned()],
            ..SettingArguments::default()
        };

        gather(&arguments, environment).map_err(|error| format!("{error:#}"))
    }

    #[test]
    fn settings_go_over_the_defaults() {
        let limits = set(&["grace=500", "heads_max=1_000"]).expect("both are limits").limits;
        assert_eq!(limits.grace, Duration::from_millis(500));
        assert_eq!(limits.heads_max, 1_000);
        assert_eq!(limits.failures_max, Limits::default().failures_max);
        let queue = |setting: &str| set(&[setting]).expect("is a limit").limits.send_queue_bytes_max;
        assert_eq!((queue("send_queue_bytes_max=1"), queue("send_queue_bytes_max=100000")), (65_536, 100_000));
    }

    #[test]
    fn flags_go_over_variables_and_variables_over_the_file() {
        let environment = |name: &str| match name {
            "DACAPO_LISTEN" => Some("127.0.0.1:9".to_owned()),
            "DACAPO_AUTH" => Some("true".to_owned()),
            "DACAPO_LIMITS_GRACE" => Some("800".to_owned()),
            _ => None,
        };
        let text = "db = \"bank.db\"\nlisten = \"127.0.0.1:8\"\n[limits]\ngrace = 700\nfailures_max = 3\n";
        let settings = of_file("order", text, &environment).expect("all are settings");
        assert_eq!((settings.db, settings.auth), (Some("bank.db".into()), true));
        assert_eq!(settings.listen.port(), 9, "of the environment");
        assert_eq!((settings.limits.grace, settings.limits.failures_max), (Duration::from_millis(900), 3));
        let origin = |name: &str| settings.shown[name].origin.to_string();
        assert_eq!((origin("listen"), origin("limits.grace")), ("DACAPO_LISTEN".to_owned(), "--set".to_owned()));
        assert!(origin("limits.failures_max").contains(".toml"));
        assert_eq!(origin("limits.heads_max"), "default");
    }

    #[test]
    fn a_store_that_is_overridden_is_named_without_its_password() {
        let warnings = |variable: &str, flag: &str| {
            let arguments = SettingArguments { db: Some(flag.into()), ..SettingArguments::default() };
            let environment = |name: &str| (name == "DACAPO_STORE").then(|| variable.to_owned());
            gather(&arguments, &environment).expect("both are stores").overridden_stores
        };
        let [warning] = &warnings("postgres://ann:sesame@db/dacapo", "old.db")[..] else { panic!("there is one") };
        assert!(warning.contains("of DACAPO_STORE is ignored, since --db names old.db"), "{warning}");
        assert!(!warning.contains("sesame"), "{warning}");
        assert!(warnings("old.db", "old.db").is_empty() && warnings("./Cargo.toml", "Cargo.toml").is_empty());
    }

    #[test]
    fn where_spans_go_and_who_may_ask_are_settings_like_any_other() {
        let text = "otlp = \"http://127.0.0.1:1\"\ncors = [\"https://a.example\"]\nhosts = [\"bus.example\"]\n";
        let settings = of_file("lists", text, &nowhere).expect("all are settings");
        assert_eq!(settings.store_cache_kib, 8_192);
        assert_eq!(settings.otlp.as_deref(), Some("http://127.0.0.1:1"));
        assert_eq!((settings.cors, settings.hosts), (vec!["https://a.example".into()], vec!["bus.example".into()]));
        let environment = |name: &str| match name {
            "DACAPO_STORE_CACHE_KIB" => Some("1_024".to_owned()),
            "DACAPO_OTLP" => Some("http://127.0.0.1:2".to_owned()),
            "DACAPO_CORS" => Some("https://b.example, https://c.example".to_owned()),
            _ => None,
        };
        let settings = of_file("lists-over", text, &environment).expect("all are settings");
        assert_eq!(settings.otlp.as_deref(), Some("http://127.0.0.1:2"));
        assert_eq!(settings.store_cache_kib, 1_024);
        assert_eq!(settings.cors, ["https://b.example", "https://c.example"], "the list takes the other's place");
        let flags = SettingArguments {
            otlp: Some("http://127.0.0.1:3".to_owned()),
            cors: vec!["https://d.example".to_owned()],
            ..SettingArguments::default()
        };
        let settings = gather(&flags, &environment).expect("all are settings");
        assert_eq!((settings.otlp.as_deref(), settings.cors.len()), (Some("http://127.0.0.1:3"), 1));
        assert_eq!(settings.shown["cors"].origin.to_string(), "--cors");
        let refused = of_file("list", "cors = \"https://a.example\"", &nowhere).expect_err("is no list");
        assert!(refused.contains("a list of texts"), "{refused}");
    }

    #[test]
    fn a_configuration_that_resembles_a_right_one_is_read_or_refused_and_never_ends_the_process() {
        let right = "db = \"bank.db\"\nlisten = \"127.0.0.1:8\"\ncors = [\"https://a\"]\n[limits]\ngrace = 700\n";
        let read = |text: &str| {
            let mut values = RawSettings::defaults().expect("limits are numbers");
            values.apply_toml(text, Path::new("here")).and_then(|()| values.into_settings()).is_ok()
        };
        assert!(read(right));
        let mut refused = 0;
        for at in 0..right.len() {
            for with in ["", "\"", "[", "]", "=", "\n", "-", "9999999999999999999", "\u{0}", "{", "é"] {
                refused += u32::from(!read(&format!("{}{with}{}", &right[..at], &right[at + 1..])));
            }
        }
        assert!(refused > 100, "{refused} were refused");
    }

    #[test]
    fn what_is_no_setting_is_refused_with_the_nearest_that_is() {
        let refused = |text: &str| of_file("unknown", text, &nowhere).expect_err("is refused");
        assert!(refused("lisen = \"127.0.0.1:8\"").contains("did you mean listen?"));
        assert!(refused("[limits]\ngarce = 5").contains("did you mean limits.grace?"));
        assert!(refused("grace = 5").contains("put it under [limits]"));
        assert!(refused("colour = 5").contains("docs/reference/configuration.md"));
        assert!(refused("listen = 5").contains("is not a text"));
        assert!(refused("listen = \"here\"").contains("is not an address"));
        assert!(refused("auth = \"yes\"").contains("true or false"));
        assert!(refused("store_cache_kib = 0").contains("above zero"));
        assert!(refused("tls_cert = \"x.pem\"").contains("both a certificate and a key"));
        assert!(set(&["graces=1"]).expect_err("no such limit").contains("did you mean limits.grace?"));
        assert!(set(&["grace"]).expect_err("no value").contains("--set key=value"));
        assert!(set(&["grace=long"]).expect_err("no number").contains("milliseconds"));
        assert!(set(&["failures_max=-1"]).is_err());
        assert!(refused("db = \"\"").contains("db is empty"));
        // A number in quotes is a text, and no large number.
        for sentence in [refused("[limits]\ngrace = \"777\""), set(&["grace=_"]).expect_err("has no digit")] {
            assert!(sentence.contains("is not a whole number"), "{sentence}");
        }
    }

    #[test]
    fn a_variable_that_would_be_passed_over_is_refused() {
        let check = |name: &str, value: &[u8]| {
            let variable = (OsString::from(name), OsStr::from_bytes(value).to_owned());
            check_variables(std::iter::once(variable)).map_err(|error| error.to_string())
        };
        for name in ["DACAPO_LIMITS_GRACE", "DACAPO_DB", "DACAPO_CONFIG", "DACAPO_TOKEN", "DACAPO_SOMETHING_ELSE"] {
            assert_eq!(check(name, b"5"), Ok(()), "{name}");
        }
        let unknown = check("DACAPO_LIMITS_GARCE", b"5").expect_err("there is no such limit");
        assert_eq!(unknown, "DACAPO_LIMITS_GARCE: there is no setting limits.garce; did you mean limits.grace?");
        let latin = check("DACAPO_DB", b"Zo\xEB.db").expect_err("is no text");
        assert!(latin.starts_with("DACAPO_DB: Zo") && latin.contains("is not valid UTF-8"), "{latin}");
        assert_eq!(check("DACAPO_TOKEN", b"\xEB"), Ok(()), "is no setting");
    }

    #[test]
    fn a_store_whose_name_is_no_text_is_refused_and_no_other_one_is_opened() {
        let db = Some(PathBuf::from(OsStr::from_bytes(b"Zo\xEB.db")));
        let refused = gather(&SettingArguments { db, ..SettingArguments::default() }, &nowhere).expect_err("no text");
        assert!(refused.to_string().contains("--db: Zo"), "{refused}");
    }

    #[test]
    fn a_limit_with_which_no_bus_works_is_refused_with_the_nearest_that_works() {
        let refused = |setting: &str| set(&[setting]).expect_err(setting);
        for (setting, sentence) in [
            (
                "credit_max=0",
                "--set: limits.credit_max = 0 is too small; the smallest that works is 1; 0 does not mean",
            ),
            ("credit_max=-1", "-1 is too small; the smallest that works is 1"),
            ("credit_max=4294967296", "4294967296 is too large; the largest that works is 4294967295"),
            (
                "grace=9223372036854775807",
                "9223372036854775807 ms is too large; the largest that works is 3153600000000 ms",
            ),
            ("grace=9223372036854775808", "9223372036854775808 ms is too large"),
            ("heartbeat_deadline=0", "the smallest that works is 10 ms"),
            ("bytes_per_second_max=1", "the smallest that works is 1024, and 0 means no limit"),
        ] {
            assert!(refused(setting).contains(sentence), "{setting}: {}", refused(setting));
        }
        let of_file = of_file("range", "[limits]\nlane_open_max = 0\n", &nowhere).expect_err("delivers nothing");
        assert!(of_file.contains(".toml: limits.lane_open_max = 0 is too small"), "{of_file}");
        for range in Limits::RANGES {
            for value in [range.least, range.most] {
                let setting = format!("{}={value}", range.name);
                assert!(set(&[&setting]).is_ok(), "{setting}");
            }
        }
        assert!(set(&["frames_per_second_max=0", "grace=0"]).is_ok(), "neither keeps a bus from working");
    }
}
