//! Parses the fields of a URL's query. An unknown field is an error, since ignoring a misspelt filter would silently
//! return the wrong events.

use std::{collections::BTreeMap, fmt::Write as _};

use axum::{
    extract::Query,
    http::{HeaderValue, Uri},
};
use dacapo_core::{limits, names::NameError, uri::encoded};
use percent_encoding::percent_decode_str;

use super::{HttpError, place::Place};

/// Fields by name, each with its values in order.
#[derive(Debug)]
pub(super) struct Fields(BTreeMap<String, Vec<String>>);

impl Fields {
    /// Reads a query whose fields are among `known`.
    pub(super) fn of(uri: &Uri, known: &[&str]) -> Result<Self, HttpError> {
        // Otherwise a key in Latin-1 would be read as another one, which has no events.
        if percent_decode_str(uri.query().unwrap_or_default()).decode_utf8().is_err() {
            return Err(HttpError::bad("the query is not UTF-8", "percent-encode the fields of the query as UTF-8"));
        }
        let Query(pairs) = Query::<Vec<(String, String)>>::try_from_uri(uri)
            .map_err(|rejection| HttpError::bad(rejection.body_text(), "percent-encode the fields of the query"))?;
        let mut fields = BTreeMap::<String, Vec<String>>::new();
        for (name, value) in pairs {
            if !known.contains(&&*name) {
                let help = match known {
                    [] => "this route takes no fields".to_owned(),
                    known => format!("known are: {}", known.join(", ")),
                };
                return Err(HttpError::bad(format!("there is no field {name:?}"), help));
            }
            fields.entry(name).or_default().push(value);
        }
        Ok(Self(fields))
    }

    /// The field's only value.
    pub(super) fn text(&self, name: &str) -> Result<Option<&str>, HttpError> {
        match self.0.get(name).map(Vec::as_slice) {
            None | Some([]) => Ok(None),
            Some([value]) => Ok(Some(value)),
            Some(_) => Err(HttpError::bad(format!("the field {name:?} is given twice"), "give it once")),
        }
    }

    /// A name, such as a key.
    pub(super) fn name<T: TryFrom<String, Error = NameError>>(&self, name: &str) -> Result<Option<T>, HttpError> {
        self.text(name)?.map(|text| parse_name(name, text)).transpose()
    }

    /// A list of names. The field may be repeated, and each value may be a comma-separated list. Since a name may contain
    /// commas, such a list is also taken as one name, so that `Shop.Paid, Shop` is found.
    pub(super) fn names<T: TryFrom<String, Error = NameError>>(&self, name: &str) -> Result<Vec<T>, HttpError> {
        let mut names = Vec::new();
        for value in self.0.get(name).map_or_default(Vec::as_slice) {
            let list: Result<Vec<T>, _> = value.split(',').map(|text| parse_name(name, text)).collect();
            let whole = value.contains(',').then(|| parse_name(name, value).ok()).flatten();
            match (list, &whole) {
                (Ok(list), _) => names.extend(list),
                // Not a valid list (such as `a,,b`), but a valid name.
                (Err(_), Some(_)) => {}
                (Err(error), None) => return Err(error),
            }
            names.extend(whole);
        }
        Ok(names)
    }

    /// A position or a place to continue from.
    pub(super) fn place(&self, name: &str) -> Result<Option<Place>, HttpError> {
        self.text(name)?.map(|text| Place::read(name, text)).transpose()
    }

    /// A whole number.
    pub(super) fn number(&self, name: &str) -> Result<Option<u64>, HttpError> {
        self.text(name)?.map(|text| parse_u64(name, text)).transpose()
    }

    /// `true` or `false`; absent is false.
    pub(super) fn flag(&self, name: &str) -> Result<bool, HttpError> {
        match self.text(name)? {
            None | Some("false") => Ok(false),
            Some("true") => Ok(true),
            Some(other) => {
                Err(HttpError::bad(format!("{name}={other:?} is neither true nor false"), "say true or false"))
            }
        }
    }

    /// `limit`, from 1 to the most that a page may hold; 100 if it is not given.
    pub(super) fn limit(&self) -> Result<usize, HttpError> {
        let limit = self.number("limit")?.unwrap_or(100);
        match usize::try_from(limit) {
            Ok(limit) if (1..=limits::PAGE_EVENTS_MAX).contains(&limit) => Ok(limit),
            _ => Err(HttpError::bad(
                format!("limit={limit} is out of range"),
                format!("ask for 1 to {} at once, then go on with the cursor", limits::PAGE_EVENTS_MAX),
            )),
        }
    }

    /// A `Link` header for the next page: the same request with one field changed.
    pub(super) fn link_to(&self, path: &str, changed: &str, value: &str) -> Option<HeaderValue> {
        let mut link = format!("<{path}?{changed}={}", encoded(value));
        for (name, values) in self.0.iter().filter(|(name, _)| *name != changed) {
            for value in values {
                // Writing to a `String` cannot fail.
                let _ = write!(link, "&{name}={}", encoded(value));
            }
        }
        link.push_str(">; rel=\"next\"");
        HeaderValue::from_bytes(link.as_bytes()).ok()
    }

    /// Whether the field was given.
    pub(super) fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }
}

fn parse_name<T: TryFrom<String, Error = NameError>>(name: &str, text: &str) -> Result<T, HttpError> {
    T::try_from(text.to_owned()).map_err(|error| HttpError::bad(error.to_string(), format!("see the field {name:?}")))
}

/// A whole number.
pub(super) fn parse_u64(name: &str, text: &str) -> Result<u64, HttpError> {
    text.parse()
        .map_err(|_| HttpError::bad(format!("{name}={text:?} is not a whole number"), "give a number from 0 on"))
}

#[cfg(test)]
mod tests {
    use dacapo_core::names::{EventType, Key};

    use super::*;

    fn fields(query: &str) -> Result<Fields, HttpError> {
        let uri = format!("/v1/events?{query}").parse().expect("is a URI");
        Fields::of(&uri, &["key", "type", "limit", "follow"])
    }

    #[test]
    fn an_unknown_field_is_refused_and_the_known_ones_are_named() {
        let error = fields("kye=acc-3").expect_err("is misspelt");
        assert_eq!(error, HttpError::bad("there is no field \"kye\"", "known are: key, type, limit, follow"));
    }

    #[test]
    fn fields_are_decoded_and_checked() {
        let given = fields("key=a%2Fb&type=A,B&type=C&limit=5&follow=true").expect("is right");
        assert_eq!(given.name::<Key>("key").expect("is a key"), Some(Key::of("a/b")));
        let types: Vec<EventType> = given.names("type").expect("are types");
        assert_eq!(types, ["A", "B", "A,B", "C"].map(EventType::of), "a list, and what may be a name with a comma");
        assert_eq!(given.limit().expect("is in range"), 5);
        assert!(given.flag("follow").expect("is a flag"));
        assert!(fields("key=a&key=b").expect("parses").text("key").is_err(), "given twice");
        assert!(fields("key=").expect("parses").name::<Key>("key").is_err(), "empty");
        assert!(fields("key=Zo%EB").expect_err("is Latin-1").message().contains("not UTF-8"));
        assert_eq!(fields("key=Zo%C3%AB").expect("parses").name::<Key>("key").expect("is a key"), Some(Key::of("Zoë")));
        let names = |query: &str| fields(query).expect("parses").names::<EventType>("type");
        assert_eq!(names("type=a%2C%2Cb").expect("is a name"), [EventType::of("a,,b")]);
        assert!(names("type=a&type=").is_err() && names("type=").is_err(), "an empty one is no name");
        assert!(fields("limit=0").expect("parses").limit().is_err());
        assert!(fields("limit=-1").expect("parses").limit().is_err());
        assert!(fields("limit=1000000").expect("parses").limit().is_err());
    }
}
