//! Content negotiation: which format a client wants, by the `Accept` header of its request.

use axum::http::{HeaderMap, header};

/// The accepted media ranges, in lower case and in the client's order, each with its weight in thousandths.
#[derive(Debug)]
pub(super) struct Accept(Vec<(String, u16)>);

impl Accept {
    pub(super) fn of(headers: &HeaderMap) -> Self {
        let mut ranges = Vec::new();
        for value in headers.get_all(header::ACCEPT) {
            let value = String::from_utf8_lossy(value.as_bytes()).to_ascii_lowercase();
            for range in value.split(',') {
                let mut parts = range.split(';').map(str::trim);
                let media = parts.next().unwrap_or_default().to_owned();
                let weight = parts.find_map(|part| part.strip_prefix("q=")?.parse::<f32>().ok()).unwrap_or(1.0);
                ranges.push((media, (weight * 1_000.0) as u16));
            }
        }
        Self(ranges)
    }

    fn weight(&self, range: &str) -> Option<u16> {
        self.0.iter().find(|(named, _)| named == range).map(|(_, weight)| *weight)
    }

    /// The one of `media` that the client names with the highest weight, unless plain JSON has a higher one.
    pub(super) fn best_of(&self, media: &[&'static str]) -> Option<&'static str> {
        let json = ["application/json", "application/*", "*/*"].iter().find_map(|range| self.weight(range));
        let weighed = media.iter().rev().filter_map(|media| Some((self.weight(media)?, *media)));
        // `max_by_key` returns the last of equals. The list is reversed, so the first in `media` wins.
        let (weight, most) = weighed.max_by_key(|(weight, _)| *weight)?;
        (weight > 0 && weight >= json.unwrap_or_default()).then_some(most)
    }

    /// Whether `media` has the highest weight, and comes first among equals.
    pub(super) fn prefers(&self, media: &str) -> bool {
        let most = self.0.iter().rev().max_by_key(|(_, weight)| *weight);
        most.is_some_and(|(range, weight)| range == media && *weight > 0)
    }
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    fn accept(values: &[&'static str]) -> Accept {
        let mut headers = HeaderMap::new();
        for value in values.iter().copied() {
            headers.append(header::ACCEPT, HeaderValue::from_static(value));
        }
        Accept::of(&headers)
    }

    #[test]
    fn a_format_is_given_to_whoever_names_it_and_wants_nothing_else_more() {
        let asked = |value| accept(&[value]).best_of(&["a/batch", "a/one"]);
        assert_eq!(asked("a/one"), Some("a/one"));
        assert_eq!(asked("A/One; charset=utf-8, */*"), Some("a/one"));
        assert_eq!(asked("application/json, a/one"), Some("a/one"));
        assert_eq!(asked("a/one, a/batch"), Some("a/batch"));
        assert_eq!(asked("a/one, a/batch;q=0.5"), Some("a/one"));
        for other in ["", "*/*", "application/json", "a/one;q=0", "application/json, a/one;q=0.5", "a/one; q=0, */*"] {
            assert_eq!(asked(other), None, "{other}");
        }
        assert_eq!(accept(&["text/html", "a/one"]).best_of(&["a/one"]), Some("a/one"), "in two headers");
        assert_eq!(accept(&[]).best_of(&["a/one"]), None);
    }

    #[test]
    fn a_stream_is_for_those_who_want_it_first() {
        let prefers = |value| accept(&[value]).prefers("text/event-stream");
        for stream in ["text/event-stream", "Text/Event-Stream, */*", "application/json;q=0.1, text/event-stream"] {
            assert!(prefers(stream), "{stream}");
        }
        for page in ["", "*/*", "application/json, text/event-stream", "text/event-stream;q=0"] {
            assert!(!prefers(page), "{page}");
        }
    }
}
