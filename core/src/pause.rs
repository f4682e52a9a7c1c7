//! Determines from the log whether an operator has paused a service.
//!
//! A pause is an event on the service's reserved key, and lasts until a later `$Resumed` there. So the head of that key is
//! enough to know it, and backups, copies and standbys have the pause without a table of their own.

use serde::{Deserialize, Serialize};

use crate::{event::Data, names::Version, store::KeyHead};

/// The type of the event that begins a pause.
pub(crate) const PAUSED: &str = "$Paused";

/// The type of the event that ends it.
pub(crate) const RESUMED: &str = "$Resumed";

/// What a log has in `by` for [`PausedBy::PossibleRestore`]. No token can have this name.
const POSSIBLE_RESTORE: &str = "$possible-restore";

/// Who has paused a service. In JSON it is the member `by`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Option<String>", into = "Option<String>")]
pub enum PausedBy {
    /// An operator of a bus that demands no tokens.
    #[default]
    Anonymous,
    /// An operator with the token of this name.
    Token(String),
    /// The bus, since its log may have been restored.
    PossibleRestore,
}

impl PausedBy {
    /// Reads the data of a `$Paused`.
    pub fn read(data: &Data) -> Self {
        #[derive(Deserialize)]
        struct Paused {
            by: PausedBy,
        }
        data.to().map_or(Self::Anonymous, |Paused { by }| by)
    }

    /// Whether JSON omits it.
    pub fn is_anonymous(&self) -> bool {
        *self == Self::Anonymous
    }
}

impl From<Option<String>> for PausedBy {
    fn from(by: Option<String>) -> Self {
        match by {
            None => Self::Anonymous,
            Some(name) if name == POSSIBLE_RESTORE => Self::PossibleRestore,
            Some(name) => Self::Token(name),
        }
    }
}

impl From<PausedBy> for Option<String> {
    fn from(by: PausedBy) -> Self {
        match by {
            PausedBy::Anonymous => None,
            PausedBy::Token(name) => Some(name),
            PausedBy::PossibleRestore => Some(POSSIBLE_RESTORE.to_owned()),
        }
    }
}

/// Given the head of a service's reserved key, returns the version of the `$Paused` that is in force, if any.
pub fn of_head(head: &KeyHead) -> Option<Version> {
    let last = |name: &str| head.by_type.iter().find(|(it, _)| it.as_str() == name).map(|(_, version)| *version);
    // `None` is less than any version, so a pause that was never resumed is in force.
    last(PAUSED).filter(|paused| Some(*paused) > last(RESUMED))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_names_who_has_paused_in_one_member() {
        let read = |text: &str| PausedBy::read(&Data::from_text(text).expect("is JSON"));
        assert_eq!(read(r#"{"service":"s"}"#), PausedBy::Anonymous);
        for (by, text) in
            [(PausedBy::Token("ann".to_owned()), r#""ann""#), (PausedBy::PossibleRestore, r#""$possible-restore""#)]
        {
            assert_eq!(Data::of(&by).as_str(), text);
            assert_eq!(read(&format!(r#"{{"by":{text},"service":"s"}}"#)), by);
        }
    }
}
