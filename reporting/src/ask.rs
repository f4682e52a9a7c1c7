//! A request to the viewer: path and query parameters.

use dacapo_core::uri::decoded_field;
use dacapo_picture::segment;

/// The path and query parameters of a request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ask {
    /// The parts of the path.
    pub path: Vec<String>,
    /// Names and values, in order.
    pub parameters: Vec<(String, String)>,
}

impl Ask {
    /// Parses a target such as `/event/e-1?x=y`. Returns `None` if it is not UTF-8 after percent-decoding.
    pub fn parse(target: &str) -> Option<Self> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let path = path.split('/').filter(|part| !part.is_empty()).map(segment::decoded);
        let parameters = query.split('&').filter(|part| !part.is_empty()).map(|part| {
            let (name, value) = part.split_once('=').unwrap_or((part, ""));
            Some((decoded_field(name)?, decoded_field(value)?))
        });
        Some(Self { path: path.collect::<Option<_>>()?, parameters: parameters.collect::<Option<_>>()? })
    }

    /// A parameter's value, if it is given and not empty.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.parameters.iter().find(|(own, value)| own == name && !value.is_empty()).map(|(_, value)| value.as_str())
    }

    /// All values of a parameter.
    pub(crate) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.parameters
            .iter()
            .filter(move |(own, value)| own == name && !value.is_empty())
            .map(|(_, value)| value.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_and_parameters_are_taken_apart() {
        let ask = Ask::parse("/event/a%2Fb?q=type%3AA+b&open=1&open=2&empty=").expect("is one");
        assert_eq!(ask.path, ["event", "a/b"]);
        assert_eq!(ask.get("q"), Some("type:A b"));
        assert_eq!(ask.all("open").collect::<Vec<_>>(), ["1", "2"]);
        assert_eq!((ask.get("empty"), ask.get("none")), (None, None));
        assert_eq!(Ask::parse("/%ff"), None);
    }
}
