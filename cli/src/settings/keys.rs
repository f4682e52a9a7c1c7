//! All settings but the limits, whose names and ranges are in `dacapo_core::limits`.

use dacapo_core::limits::{Limits, Range, Unit};
use toml::Value;

/// The name of the TOML table that holds the limits.
pub(super) const LIMITS: &str = "limits";

/// The type of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// A text; with its default, if it has one.
    Text(Option<&'static str>),
    /// Texts, none by default; separated by commas in an environment variable.
    Texts,
    /// true or false; false by default.
    Flag,
    /// A whole number above zero that SQLite accepts; with its default.
    Number(u32),
}

impl Kind {
    pub(super) fn default(self) -> Option<Value> {
        match self {
            Self::Text(default) => default.map(Value::from),
            Self::Texts => Some(Value::Array(Vec::new())),
            Self::Flag => Some(Value::Boolean(false)),
            Self::Number(default) => Some(Value::Integer(i64::from(default))),
        }
    }

    pub(super) fn accepts(self, value: &Value) -> bool {
        match self {
            Self::Text(_) => value.is_str(),
            Self::Texts => value.as_array().is_some_and(|texts| texts.iter().all(Value::is_str)),
            Self::Flag => value.is_bool(),
            Self::Number(_) => value.as_integer().is_some_and(|number| (1..=i64::from(i32::MAX)).contains(&number)),
        }
    }

    pub(super) fn description(self) -> &'static str {
        match self {
            Self::Text(_) => "a text",
            Self::Texts => "a list of texts",
            Self::Flag => "true or false",
            Self::Number(_) => "a whole number above zero, and up to 2147483647",
        }
    }
}

/// A setting.
pub(super) struct Key {
    pub(super) name: &'static str,
    pub(super) kind: Kind,
}

/// All settings but the limits. docs/reference/configuration.md explains each.
pub(super) const KEYS: &[Key] = &[
    Key { name: "db", kind: Kind::Text(None) },
    Key { name: "store", kind: Kind::Text(None) },
    Key { name: "no_create", kind: Kind::Flag },
    Key { name: "listen", kind: Kind::Text(Some("127.0.0.1:7171")) },
    Key { name: "auth", kind: Kind::Flag },
    Key { name: "tls_cert", kind: Kind::Text(None) },
    Key { name: "tls_key", kind: Kind::Text(None) },
    Key { name: "insecure_plain_text", kind: Kind::Flag },
    Key { name: "keep_requests", kind: Kind::Text(Some("30d")) },
    Key { name: "otlp", kind: Kind::Text(None) },
    Key { name: "cors", kind: Kind::Texts },
    Key { name: "hosts", kind: Kind::Texts },
    Key { name: "old_clients", kind: Kind::Flag },
    Key { name: "old_client_addresses", kind: Kind::Texts },
    Key { name: "store_cache_kib", kind: Kind::Number(8 << 10) },
    Key { name: "advertise", kind: Kind::Text(None) },
    Key { name: "allow_asynchronous", kind: Kind::Flag },
    Key { name: "ignore_database_clock", kind: Kind::Flag },
    Key { name: "lease_ms", kind: Kind::Number(1_000) },
];

/// Returns the allowed range, if `name` is the name of a limit.
pub(super) fn limit_range(name: &str) -> Option<&'static Range> {
    let limit = name.strip_prefix(LIMITS)?.strip_prefix('.')?;
    Limits::RANGES.iter().find(|range| range.name == limit)
}

/// If `value` is out of range, returns a message that names the nearest value that works.
pub(super) fn out_of_range(range: &Range, value: &Value) -> Option<String> {
    // `None` stands for a negative number, which is too small for every limit.
    let number = match value {
        Value::Integer(number) if *number < 0 => None,
        Value::Integer(number) => Some(*number as u64),
        // A number from the environment or the command line stays text if it is too large.
        Value::String(text) if overflows_i64(text) => Some(u64::MAX),
        _ => return None,
    };
    if number.is_some_and(|number| range.holds(number)) {
        return None;
    }
    let unit = if range.unit == Unit::Millis { " ms" } else { "" };
    let shown = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    if number.is_some_and(|number| number > range.most) {
        return Some(format!("{shown}{unit} is too large; the largest that works is {}{unit}", range.most));
    }
    let zero = match range.unit {
        Unit::PerSecond => ", and 0 means no limit",
        _ if number == Some(0) => "; 0 does not mean \"no limit\"",
        _ => "",
    };
    Some(format!("{shown}{unit} is too small; the smallest that works is {}{unit}{zero}", range.least))
}

/// Whether `text` is a whole number that is too large for an `i64`.
fn overflows_i64(text: &str) -> bool {
    let digits = text.replace('_', "");
    !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit()) && digits.parse::<i64>().is_err()
}

/// The environment variable that sets a key.
pub(super) fn env_name(name: &str) -> String {
    format!("DACAPO_{}", name.to_uppercase().replace('.', "_"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_names_every_setting_and_every_limit() {
        let manual = include_str!("../../../docs/reference/configuration.md");
        let limits = toml::Table::try_from(dacapo_core::Limits::default()).expect("limits are numbers");
        for name in KEYS.iter().map(|key| key.name).chain(limits.keys().map(String::as_str)) {
            assert!(
                manual.contains(&format!("| `{name}` |")),
                "docs/reference/configuration.md does not explain {name}"
            );
        }
    }

    #[test]
    fn the_manual_states_the_smallest_value_of_each_limit() {
        let manual = include_str!("../../../docs/reference/configuration.md");
        for Range { name, unit, least, .. } in Limits::RANGES {
            let row = manual.lines().find(|line| line.starts_with(&format!("| `{name}` |"))).expect("has a row");
            let documented = row.split('|').nth(3).unwrap_or_default().trim().replace(',', "");
            let right = match unit {
                Unit::PerSecond => format!("0 or {least}"),
                Unit::Millis if *least > 0 => format!("{least} ms"),
                _ => least.to_string(),
            };
            assert_eq!(documented, right, "{row}");
        }
    }
}
