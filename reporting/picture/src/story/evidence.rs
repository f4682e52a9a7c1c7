//! The evidence of a story on a page: expected beside actual, and the code around its deciding lines.

use std::collections::BTreeMap;

use dacapo_core::finding::{Diagnosis, Line, Source, outermost};
use maud::{Html, html};

use super::with_code;

/// Renders a table of the comparisons among `lines`.
pub(super) fn comparisons(lines: &[Line]) -> Html {
    html! { table.compared {
        thead { tr { th { "What" } th { "Expected" } th { "Actual" } } }
        tbody { @for comparison in lines.iter().filter_map(|line| line.comparison.as_ref()) { tr data-line {
            td { (with_code(&comparison.subject)) " " }
            td { code { (comparison.expected) } " " small { (comparison.condition) } " " }
            td { code.actual { (comparison.actual) } }
        } } }
    } }
}

/// Renders the deciding source lines with their surroundings. Lines whose surroundings touch share one excerpt.
pub(super) fn excerpts(story: &[Line]) -> Html {
    let diagnosis = Diagnosis::of_story(story, None);
    let mut places: Vec<&Source> = diagnosis.sources.iter().map(outermost).collect();
    places.sort_by_key(|place| (&place.path, place.line));
    let touch = |one: &&Source, next: &&Source| {
        one.path == next.path && (next.line - one.line) as usize <= one.after.len() + next.before.len() + 1
    };
    html! { @for near in places.chunk_by(touch) { (excerpt(near, &diagnosis)) } }
}

fn excerpt(places: &[&Source], diagnosis: &Diagnosis) -> Html {
    let lines: BTreeMap<u32, &str> = places.iter().flat_map(|place| place.excerpt()).collect();
    let indentation = lines.values().filter_map(|text| text.find(|letter| letter != ' ')).min().unwrap_or_default();
    html! { figure.excerpt {
        figcaption data-line { (places[0]) }
        @for (number, text) in lines {
            div .marked[places.iter().any(|place| place.line == number)] data-number=(number) {
                span { (text.get(indentation..).unwrap_or_default()) }
                @for suspect in &diagnosis.suspects {
                    @if suspect.source.line == number && suspect.source.path == places[0].path {
                        small { "This " (suspect.role.words()) "." }
                    }
                }
            }
        }
    } }
}

#[cfg(test)]
mod tests {
    use dacapo_core::finding::LineKind;

    use super::*;

    #[test]
    fn near_lines_share_an_excerpt_and_stay_text() {
        let story = [7, 9, 40].map(|number| {
            let (mut line, mut source) = (LineKind::Step.line(""), Source::new("app.py", number, "like", "  a <b>"));
            source.after = vec![String::new()];
            (line.is_deciding, line.source) = (true, Some(Box::new(source)));
            line
        });
        let page = excerpts(&story).into_string();
        assert_eq!(["<figure", "marked", ">a &lt;b&gt;<"].map(|part| page.matches(part).count()), [2, 3, 3], "{page}");
    }
}
