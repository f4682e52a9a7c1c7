//! The point at which a trial pauses a step or makes it fail. Plans store it as text, so `Display` and `FromStr` define a format.

use std::{convert::Infallible, fmt, str::FromStr};

/// The file calls at which a thread can be paused. The preloaded library counts them.
pub(super) const FILE_CALLS: [&str; 9] =
    ["open", "create", "write", "rename", "delete", "lock", "unlock", "transfer", "wake"];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Point {
    /// `call` is an index into [`FILE_CALLS`]. The extension may be empty.
    File {
        call: usize,
        extension: String,
    },
    Statement {
        verb: String,
        table: Option<String>,
    },
    /// A Redis command, or an HTTP request to one of the application's own services.
    Request {
        verb: String,
        service: String,
    },
    /// Any other message to this service.
    Message(String),
    /// A call or a mail to this provider.
    Call(String),
}

impl Point {
    /// Its name in [`FILE_CALLS`], if it is one of those.
    pub(crate) const fn file_call(&self) -> Option<&'static str> {
        if let Self::File { call, .. } = self { Some(FILE_CALLS[*call]) } else { None }
    }

    /// The service that it names.
    pub(crate) fn service(&self) -> Option<&str> {
        match self {
            Self::Request { service, .. } | Self::Message(service) | Self::Call(service) => Some(service),
            Self::File { .. } | Self::Statement { .. } => None,
        }
    }
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File { call, extension } if extension.is_empty() => f.write_str(FILE_CALLS[*call]),
            Self::File { call, extension } => write!(f, "{} .{extension}", FILE_CALLS[*call]),
            Self::Statement { verb, table: None } => f.write_str(verb),
            Self::Statement { verb, table: Some(table) } => write!(f, "{verb} of {table}"),
            Self::Request { verb, service } => write!(f, "{verb} to {service}"),
            Self::Message(service) => write!(f, "message to {service}"),
            Self::Call(provider) => write!(f, "call to {provider}"),
        }
    }
}

impl FromStr for Point {
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Self, Infallible> {
        let (name, extension) = text.split_once(" .").unwrap_or((text, ""));
        if let Some(call) = FILE_CALLS.iter().position(|own| *own == name) {
            return Ok(Self::File { call, extension: extension.to_owned() });
        }
        Ok(match text.splitn(3, ' ').collect::<Vec<_>>()[..] {
            ["message", "to", service] => Self::Message(service.to_owned()),
            ["call", "to", provider] => Self::Call(provider.to_owned()),
            [verb, "to", service] => Self::Request { verb: verb.to_owned(), service: service.to_owned() },
            [verb, "of", table] => Self::Statement { verb: verb.to_owned(), table: Some(table.to_owned()) },
            _ => Self::Statement { verb: text.to_owned(), table: None },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn points_are_written_and_read_as_saved_plans_have_them() {
        for (text, point) in [
            ("wake", Point::File { call: 8, extension: String::new() }),
            ("lock .db", Point::File { call: 5, extension: "db".into() }),
            ("LOCK", Point::Statement { verb: "LOCK".into(), table: None }),
            ("UPDATE of things to do", Point::Statement { verb: "UPDATE".into(), table: Some("things to do".into()) }),
            ("SET to cache", Point::Request { verb: "SET".into(), service: "cache".into() }),
            ("message to db", Point::Message("db".into())),
            ("call to bank", Point::Call("bank".into())),
        ] {
            assert_eq!(point.to_string(), text);
            assert_eq!(text.parse(), Ok(point));
        }
    }
}
