//! The location at which a wrong value shows: in a response, a table, or the calls to a provider.
//!
//! A password may happen to equal a name in the application. That name is then masked, but keeps a digest of its true text for
//! comparisons. A secret that the application uses as data, such as a token that is a key in a response, gets no digest.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::digest::digest_of;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Location {
    /// A field in the responses of a route, or their [whole body](Self::BODY).
    Response { route: Name, field: Name },
    /// The status of a route's responses.
    Status { route: Name },
    /// A column, or [whole rows](Self::ROWS).
    Table { table: Name, column: Name },
    /// The calls that a provider gets at a route.
    Calls { provider: Name, route: Name },
}

/// The name of a route, field, table, column or provider.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Name {
    text: String,
    /// The digest of the true text, if `text` is masked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    digest: Option<u32>,
}

impl Location {
    /// These are used instead of a field's name. Acceptances quote them.
    pub const BODY: &str = "the body";
    pub const STATUS: &str = "the status";
    pub const ROWS: &str = "rows";
    pub const CALLS: &str = "calls";

    /// A field without a name is the whole body.
    pub fn in_response(field: &str, route: &str) -> Self {
        Self::Response { route: Name::new(route), field: Name::new(if field.is_empty() { Self::BODY } else { field }) }
    }

    pub fn of_status(route: &str) -> Self {
        Self::Status { route: Name::new(route) }
    }

    pub fn in_table(column: Option<&str>, table: &str) -> Self {
        Self::Table { table: Name::new(table), column: Name::new(column.unwrap_or(Self::ROWS)) }
    }

    pub fn of_calls(route: &str, provider: &str) -> Self {
        Self::Calls { provider: Name::new(provider), route: Name::new(route) }
    }

    /// Whether both are one location, however each is masked.
    pub fn is(&self, other: &Self) -> bool {
        std::mem::discriminant(self) == std::mem::discriminant(other)
            && self.names().into_iter().zip(other.names()).all(|(own, other)| own.is(other))
    }

    /// The route of the request whose response shows it.
    pub const fn request(&self) -> Option<&Name> {
        match self {
            Self::Response { route, .. } | Self::Status { route } => Some(route),
            Self::Table { .. } | Self::Calls { .. } => None,
        }
    }

    /// Its field or column.
    pub const fn field(&self) -> Option<&Name> {
        match self {
            Self::Response { field: name, .. } | Self::Table { column: name, .. } => Some(name),
            Self::Status { .. } | Self::Calls { .. } => None,
        }
    }

    /// Masks all of its names.
    pub fn mask(&mut self, masked: &dyn Fn(&str) -> String) {
        match self {
            Self::Status { route } => route.mask(masked),
            Self::Response { route: one, field: other }
            | Self::Table { table: one, column: other }
            | Self::Calls { provider: one, route: other } => {
                one.mask(masked);
                other.mask(masked);
            }
        }
    }

    /// Masks the name that an application may derive from its input: a key in a response, or the path of a call.
    pub fn mask_data(&mut self, masked: &dyn Fn(&str) -> String) {
        if let Self::Response { field: name, .. } | Self::Calls { route: name, .. } = self {
            name.mask(masked);
        }
    }

    /// Like [`mask_data`](Self::mask_data), for secrets that are values. They do not identify a location, so no digest is kept.
    pub fn erase_data(&mut self, masked: &dyn Fn(&str) -> String) {
        if let Self::Response { field: name, .. } | Self::Calls { route: name, .. } = self {
            name.text = masked(&name.text);
        }
    }

    /// The field without the route that shows it, so that a finding keeps its id when that route is renamed. Released ids must
    /// not change: if a route names its service, as in `GET /stats of api`, only that service is left out.
    pub(super) fn part_of_id(&self) -> String {
        let mut text = self.to_string();
        text.truncate(text.rfind(" of ").unwrap_or(text.len()));
        text
    }

    fn names(&self) -> Vec<&Name> {
        match self {
            Self::Response { route, field } => vec![route, field],
            Self::Status { route } => vec![route],
            Self::Table { table, column } => vec![table, column],
            Self::Calls { provider, route } => vec![provider, route],
        }
    }
}

/// As reports print it and acceptances quote it, so this is a released format.
impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Response { route, field } => write!(f, "{field} of {route}"),
            Self::Status { route } => write!(f, "{} of {route}", Self::STATUS),
            Self::Table { table, column } => write!(f, "{column} of table {table}"),
            Self::Calls { provider, route } => write!(f, "{} of {route} to {provider}", Self::CALLS),
        }
    }
}

impl Name {
    /// Removes or replaces the characters that separate locations in a message.
    pub fn new(text: &str) -> Self {
        Self { text: text.replace(char::is_control, " ").replace('·', ".").replace(" =", "="), digest: None }
    }

    /// Whether both are the same name. Equal masked texts count too: an acceptance has only those, and a token may be replaced.
    pub fn is(&self, other: &Self) -> bool {
        let is_masked = self.digest.is_some() || other.digest.is_some();
        self.text == other.text || (is_masked && self.true_digest() == other.true_digest())
    }

    /// Its text, which may be masked.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    fn mask(&mut self, masked: &dyn Fn(&str) -> String) {
        let text = masked(&self.text);
        if text != self.text {
            *self = Self { text, digest: Some(self.true_digest()) };
        }
    }

    fn true_digest(&self) -> u32 {
        self.digest.unwrap_or_else(|| (digest_of(0, &self.text) >> 32) as u32)
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
