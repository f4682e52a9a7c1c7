//! Describes a request whose replay differs: both responses where they differ, and what the services printed meanwhile.
//!
//! Texts are masked before they are cut, so that no part of a secret remains.

use std::collections::BTreeSet;

use dacapo_picture::words::clipped;
use serde_json::Value;

use crate::{
    observe::protocols::secrets::{find, in_path, is_distinctive, masked},
    script::{Answer, output::OutputLine, request::secrets_of},
};

/// At most this many routes are shown whose replays differ.
pub(crate) const CONTRASTS_MAX: usize = 3;

const LINE_CHARS_MAX: usize = 240;

/// At most this many secrets of a response are masked wherever they appear. The others are masked by the names of their fields.
const ISSUED_MAX: usize = 200;

/// This many characters of the common prefix of two long bodies are shown before their difference.
const CONTEXT_CHARS: usize = 40;

/// The lines of the description, each preceded by a line break.
pub(crate) fn lines(recorded: &Answer, served: &Answer, printed: &[OutputLine], secrets: &BTreeSet<String>) -> String {
    let mut secrets = secrets.clone();
    secrets.extend([recorded, served].into_iter().flat_map(issued_in));
    let secrets = &secrets;
    let texts = bodies(recorded, served).map(|body| masked(&body, secrets));
    let [in_test, in_service] = from_first_difference(texts);
    let mut lines = vec![
        format!("test:    {} {in_test}", masked(&head(recorded), secrets)),
        format!("service: {} {in_service}", masked(&head(served), secrets)),
    ];
    lines.extend(printed.iter().map(|OutputLine { host, text }| format!("{host} | {}", masked(text, secrets))));
    if printed.is_empty() {
        lines.push("The services printed nothing.".to_owned());
    }
    lines.iter().flat_map(|line| ["\n  ".to_owned(), clipped(line.trim_end(), LINE_CHARS_MAX)]).collect()
}

/// The text of a body as a person sees it, in one line.
pub(super) fn visible_text(answer: &Answer) -> String {
    let is_page = answer.body.trim_start().starts_with('<');
    let text = if is_page { without_tags(&answer.body) } else { answer.body.clone() };
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The tokens and cookies of a response. Links and logs may repeat them without a field name.
fn issued_in(answer: &Answer) -> BTreeSet<String> {
    let mut all: BTreeSet<String> = find(&answer.body).into_iter().map(|range| answer.body[range].to_owned()).collect();
    all.extend(answer.location().into_iter().flat_map(in_path));
    for (_, cookie) in answer.headers.iter().filter(|(name, _)| name == "set-cookie") {
        let pair = cookie.split(';').next().unwrap_or_default();
        all.extend(secrets_of("", "", &[("cookie".to_owned(), pair.to_owned())]));
    }
    all.into_iter().filter(|it| is_distinctive(it) && !it.contains(' ')).take(ISSUED_MAX).collect()
}

fn head(answer: &Answer) -> String {
    match (answer.status, answer.location()) {
        (0, _) => "no response:".to_owned(),
        (status @ 300..400, Some(target)) => format!("{status} to {target}"),
        (status, _) => status.to_string(),
    }
}

/// Both bodies as text. Two JSON objects that differ lose the members in which they agree.
fn bodies(recorded: &Answer, served: &Answer) -> [String; 2] {
    match (recorded.json(), served.json()) {
        (Some(Value::Object(one)), Some(Value::Object(other))) if one != other => {
            [(&one, &other), (&other, &one)].map(|(own, other)| {
                let mut own = own.clone();
                own.retain(|name, value| other.get(name) != Some(value));
                Value::Object(own).to_string()
            })
        }
        _ => [recorded, served].map(visible_text),
    }
}

fn from_first_difference(texts: [String; 2]) -> [String; 2] {
    let common = texts[0].chars().zip(texts[1].chars()).take_while(|(one, other)| one == other).count();
    if common <= 2 * CONTEXT_CHARS || texts[0] == texts[1] {
        return texts;
    }
    texts.map(|text| std::iter::once('…').chain(text.chars().skip(common - CONTEXT_CHARS)).collect())
}

fn without_tags(page: &str) -> String {
    let (mut text, mut is_code) = (String::new(), false);
    for (tag, after) in page.split('<').filter_map(|piece| piece.split_once('>')) {
        match tag.split_whitespace().next().unwrap_or_default().to_ascii_lowercase().as_str() {
            "script" | "style" => is_code = true,
            "/script" | "/style" => is_code = false,
            _ => {}
        }
        if !is_code {
            text.extend([after, " "]);
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use dacapo_core::NodeName;

    use super::*;

    fn answer(status: u16, body: &str) -> Answer {
        Answer { status, body: body.to_owned(), ..Answer::default() }
    }

    #[test]
    fn objects_show_the_members_that_differ_and_no_secret() {
        let printed = [OutputLine { host: NodeName::of("app"), text: "who is k7q2m9x4z1?".to_owned() }];
        let (recorded, served) = (answer(200, r#"{"api":1,"ok":true}"#), answer(200, r#"{"api":1,"ok":false}"#));
        assert_eq!(
            lines(&recorded, &served, &printed, &["k7q2m9x4z1".to_owned()].into()),
            "\n  test:    200 {\"ok\":true}\n  service: 200 {\"ok\":false}\n  app | who is ***?"
        );
    }

    #[test]
    fn what_a_response_issues_is_masked_in_links_and_logs() {
        let recorded = answer(201, r#"{"token":"k7q2m9x4","url":"/join/k7q2m9x4"}"#);
        let mut served = answer(302, "");
        served.headers.push(("location".into(), "/reset/k7q2a1b2c3d4e5f6g7h8i9".into()));
        served.headers.push(("set-cookie".into(), "id=k7q2z9y8x7w6v5u4t3s2r1; Path=/".into()));
        let printed = [OutputLine { host: NodeName::of("app"), text: "made k7q2z9y8x7w6v5u4t3s2r1".to_owned() }];
        let shown = lines(&recorded, &served, &printed, &BTreeSet::new());
        assert!(!shown.contains("k7q2") && shown.contains("/join/***"), "{shown}");
    }

    #[test]
    fn pages_show_their_words_from_where_they_differ() {
        let page = |last| answer(200, &format!("<p>{}</p><style>b {{}}</style><b>{last}</b>", "menü ".repeat(99)));
        let shown = lines(&page("Saved"), &page("Sold out"), &[], &BTreeSet::new());
        assert!(shown.contains("menü Saved\n") && shown.contains("menü Sold out\n"), "{shown}");
    }
}
