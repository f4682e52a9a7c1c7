//! librdkafka's settings: the bridge's defaults, overridden by the user's file. Those that guarantees depend on are fixed.
//!
//! No message shows a line of the file, or the value of a secret.

use std::collections::BTreeMap;

use rdkafka::{ClientConfig, config::RDKafkaLogLevel, error::KafkaError};

use crate::Error;

const BROKERS: &str = "bootstrap.servers";

/// This partitioner chooses the same partition for a key as Java's producer.
const PARTITIONER: &str = "murmur2_random";

/// A trailing `#` comment is not stripped from a value, since a password or a group name may contain `#`.
const COMMENT_HINT: &str = "the # and what follows it are part of the value; put a comment on a line of its own";

/// Settings with two names, and the one that is used here.
const ALIASES: &[(&str, &str)] = &[
    ("metadata.broker.list", BROKERS),
    ("sasl.mechanisms", "sasl.mechanism"),
    ("request.required.acks", "acks"),
    ("queue.buffering.max.ms", "linger.ms"),
    ("auto.commit.enable", "enable.auto.commit"),
];

const DEFAULTS: &[(&str, &str)] = &[
    (BROKERS, "127.0.0.1:9092"),
    ("client.id", "dacapo-bridge"),
    // An OpenSSL that is compiled in does not know where this system has its certificates.
    ("ssl.ca.location", "probe"),
    ("socket.keepalive.enable", "true"),
    ("reconnect.backoff.max.ms", "1000"),
    // A misspelt topic is an error.
    ("allow.auto.create.topics", "false"),
    // Room for the largest event, so that the topic's own limit decides.
    ("message.max.bytes", "4194304"),
    ("enable.idempotence", "true"),
    ("partitioner", PARTITIONER),
    ("linger.ms", "1"),
    // These bound what a consumer fetches ahead.
    ("queued.min.messages", "10000"),
    ("queued.max.messages.kbytes", "16384"),
    ("fetch.max.bytes", "4194304"),
    ("fetch.queue.backoff.ms", "10"),
    ("auto.commit.interval.ms", "1000"),
];

/// librdkafka compares these pairs. If the file sets the first, the bridge omits its default for the second, which could clash.
const RELATED: &[(&str, &str)] = &[
    ("message.max.bytes", "fetch.max.bytes"),
    ("fetch.max.bytes", "message.max.bytes"),
    ("reconnect.backoff.ms", "reconnect.backoff.max.ms"),
];

/// A setting that the file cannot change.
struct FixedSetting {
    name: &'static str,
    /// The values that the file may give, since they match what the bridge does. The bridge always sets the first.
    values: &'static [&'static str],
    reason: &'static str,
}

const COMMIT_REASON: &str = "the bridge commits an offset after the bus's receipt";

const FIXED: &[FixedSetting] = &[
    FixedSetting {
        name: "acks",
        values: &["all", "-1"],
        reason: "an event is completed only when all replicas have it",
    },
    FixedSetting {
        name: "delivery.report.only.error",
        values: &["false"],
        reason: "the bridge waits for acknowledgements",
    },
    FixedSetting { name: "transactional.id", values: &[], reason: "the bridge writes no transactions" },
    FixedSetting {
        name: "isolation.level",
        values: &["read_committed"],
        reason: "a log cannot take an aborted record back",
    },
    FixedSetting { name: "enable.auto.commit", values: &["true", "false"], reason: COMMIT_REASON },
    FixedSetting { name: "enable.auto.offset.store", values: &["false"], reason: COMMIT_REASON },
    FixedSetting {
        name: "auto.offset.reset",
        values: &["error", "earliest", "smallest", "beginning"],
        reason: "the bridge begins at its group's offsets, or else at the oldest record",
    },
];

/// The settings of all clients of a bridge.
#[derive(Default)]
pub struct Settings {
    user: BTreeMap<String, String>,
}

impl Settings {
    /// Reads lines of `name=value`, as `kcat -F` does. `file` is for messages.
    pub fn parse(text: &str, file: &str) -> Result<Self, Error> {
        let mut settings = Self::default();
        for (line, number) in text.lines().flat_map(|line| line.split('\r')).map(str::trim).zip(1..) {
            if line.is_empty() || line.starts_with(['#', '!']) {
                continue;
            }
            let value = line.split_once('=').map_or("", |(_, value)| value);
            if let Err(reason) = settings.add(line) {
                // The line would be valid without its `#` and what follows.
                let due_to_comment = line.split_once('#').is_some_and(|(bare, _)| Self::default().add(bare).is_ok());
                let reason = if due_to_comment { COMMENT_HINT.to_owned() } else { settings.redact(&reason) };
                return Err(Error::Usage(format!("{file}:{number}: {reason}")));
            }
            if value.contains(" #") || value.contains("\t#") {
                tracing::warn!("{file}:{number}: {COMMENT_HINT}");
            }
        }
        Ok(settings)
    }

    /// Replaces the brokers that the file names.
    pub fn set_brokers(&mut self, brokers: &str) {
        self.user.insert(BROKERS.to_owned(), brokers.to_owned());
    }

    /// Detects the mistakes for which librdkafka reports no cause.
    pub(crate) fn check(&self) -> Result<(), Error> {
        let lowered = |name: &str| self.user.get(name).map_or_default(|value| value.to_ascii_lowercase());
        let (brokers, mechanism) = (self.brokers(), lowered("sasl.mechanism"));
        let has_scheme = ["http://", "https://", "tcp://"].iter().any(|scheme| brokers.contains(scheme));
        if brokers.trim().is_empty() || brokers.contains('@') || has_scheme {
            return Err(Error::Usage("name Kafka's brokers as HOST:PORT, with commas between them".to_owned()));
        }
        let uses_sasl = lowered("security.protocol").starts_with("sasl");
        let is_supported = mechanism == "plain" || mechanism.starts_with("scram-");
        if uses_sasl && !is_supported {
            let why = "the bridge has neither Kerberos nor OAuth; set sasl.mechanism to PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512";
            return Err(Error::Usage(why.to_owned()));
        }
        Ok(())
    }

    /// Parses one `name=value` line, and stores the setting.
    fn add(&mut self, line: &str) -> Result<(), String> {
        let is_name = |name: &str| name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'_'));
        let Some((name, value)) = line.split_once('=').filter(|(name, _)| is_name(name.trim())) else {
            return Err("this is no setting; write name=value on one line".to_owned());
        };
        let name = name.trim();
        // librdkafka takes the settings of topics also with this prefix.
        let name = name.strip_prefix("topic.").filter(|short| is_known(short)).unwrap_or(name);
        let name = ALIASES.iter().find(|(alias, _)| *alias == name).map_or(name, |(_, usual)| usual);
        let value = value.trim();
        if let Some(fixed) = FIXED.iter().find(|fixed| fixed.name == name) {
            let is_allowed = fixed.values.iter().any(|allowed| allowed.eq_ignore_ascii_case(value));
            return if is_allowed {
                Ok(())
            } else {
                Err(format!("{name} cannot be changed: {}; remove the line", fixed.reason))
            };
        }
        if (name, value) == ("partitioner", "random") {
            return Err("this partitioner would mix up a key's events; choose one that hashes the key".to_owned());
        }
        self.user.insert(name.to_owned(), value.to_owned());
        match ClientConfig::new().set(name, value).create_native_config() {
            Ok(_) => Ok(()),
            Err(KafkaError::ClientConfig(_, why, ..)) => Err(format!("{why}; the file takes librdkafka's settings")),
            Err(_) => Err(format!("the value of {name} has a character that is not allowed")),
        }
    }

    /// The client configuration, without `group.id`.
    pub(super) fn config(&self) -> ClientConfig {
        let is_omitted =
            |name| RELATED.iter().any(|(given, default)| *default == name && self.user.contains_key(*given));
        let defaults = DEFAULTS.iter().copied().filter(|(name, _)| !is_omitted(*name));
        let given = self.user.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let fixed = FIXED.iter().filter_map(|fixed| Some((fixed.name, *fixed.values.first()?)));
        let mut config = ClientConfig::new();
        for (name, value) in defaults.chain(given).chain(fixed) {
            config.set(name, value);
        }
        config.remove("group.id").set_log_level(RDKafkaLogLevel::Debug);
        config
    }

    pub(crate) fn group(&self) -> Option<&str> {
        self.user.get("group.id").map(String::as_str)
    }

    pub(super) fn partitioner(&self) -> &str {
        self.user.get("partitioner").map_or(PARTITIONER, String::as_str)
    }

    pub(super) fn brokers(&self) -> String {
        self.config().get(BROKERS).unwrap_or_default().to_owned()
    }

    /// Replaces secret values with `***` in a message from librdkafka or a broker.
    pub(super) fn redact(&self, text: &str) -> String {
        const SECRET_SUFFIXES: [&str; 5] = ["password", "passphrase", "secret", "key.pem", ".config"];
        let mut text = text.to_owned();
        for (name, value) in &self.user {
            if !value.is_empty() && SECRET_SUFFIXES.iter().any(|ending| name.ends_with(ending)) {
                text = text.replace(value, "***");
            }
        }
        text
    }

    /// The error for settings from which librdkafka cannot create a client.
    pub(super) fn unusable(&self, error: &KafkaError) -> Error {
        Error::Usage(format!("the settings for Kafka cannot be used: {}", self.redact(&error.to_string())))
    }
}

/// Whether this setting is fixed, has a default of the bridge, or is an alias.
fn is_known(name: &str) -> bool {
    FIXED.iter().any(|fixed| fixed.name == name) || DEFAULTS.iter().chain(ALIASES).any(|(known, _)| *known == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_overrides_defaults_under_any_of_their_names() {
        for end in ["\n", "\r\n", "\r"] {
            let lines =
                ["# ours", "metadata.broker.list = a:1 ", "", "sasl.password=x=y#z", "auto.offset.reset=earliest"];
            let config = Settings::parse(&lines.join(end), "file").unwrap().config();
            let values = [BROKERS, "sasl.password", "auto.offset.reset"].map(|name| config.get(name));
            assert_eq!(values, ["a:1", "x=y#z", "error"].map(Some));
        }
    }

    #[test]
    fn no_default_contradicts_a_usual_setting() {
        for line in ["message.max.bytes=10000000", "fetch.max.bytes=1048576", "reconnect.backoff.ms=2000"] {
            let mut config = Settings::parse(line, "file").unwrap().config();
            assert_eq!(config.remove(BROKERS).create::<rdkafka::consumer::BaseConsumer>().err(), None);
        }
    }

    #[test]
    fn what_could_never_connect_is_refused() {
        let passes = |text| Settings::parse(text, "file").unwrap().check().is_ok();
        assert!(passes("security.protocol=SASL_SSL\nsasl.mechanisms=SCRAM-SHA-512"));
        assert_eq!(
            ["security.protocol=SASL_SSL", "bootstrap.servers=", "bootstrap.servers=http://a:1"].map(passes),
            [false; 3]
        );
    }

    #[test]
    fn a_bad_line_is_named_and_no_secret_is_shown() {
        for (line, cause) in [
            ("sasl.password hunter2", "this is no setting"),
            ("sasl.password: hunter2==", "this is no setting"),
            ("sasl.pasword=hunter2", "sasl.pasword"),
            ("sasl.jaas.config=Plain required password=\"hunter2\";", "JAAS"),
            ("topic.request.required.acks=0", "acks cannot be changed"),
            ("isolation.level=read_uncommitted", "aborted"),
            ("partitioner=random", "hashes the key"),
            ("acks=all # hunter2", "put a comment on a line of its own"),
            ("security.protocol=ssl# hunter2", "put a comment on a line of its own"),
        ] {
            let why = Settings::parse(&format!("\n{line}"), "file").err().unwrap().to_string();
            assert!(why.starts_with("file:2: ") && why.contains(cause) && !why.contains("hunter2"), "{why}");
        }
    }
}
