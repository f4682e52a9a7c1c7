//! Findings that the same lines decide are shown as one. Each keeps its id, its state and its acceptance.

use dacapo_core::{
    finding::{Diagnosis, reworded},
    readable::readable,
};

use super::{failure::smallest, report::Found, some_of};

/// How a story introduces the output of a program, such as the exception behind a 500.
const OUTPUT: &str = "prints: ";

/// A finding whose story is told, and those that only are named with it.
pub(super) struct Group<'a> {
    pub(super) first: &'a Found<'a>,
    pub(super) others: Vec<&'a Found<'a>>,
}

/// In the order of their first findings.
pub(super) fn of<'a>(found: &'a [Found<'a>]) -> Vec<Group<'a>> {
    let mut groups: Vec<(Diagnosis, Group<'a>)> = Vec::new();
    for one in found {
        let own = diagnosis(one);
        let same = groups.iter_mut().find(|(first, group)| route(group.first).is_some() && first.has_lines_of(&own));
        match same.filter(|_| route(one).is_some()) {
            Some((_, group)) => group.others.push(one),
            None => groups.push((own, Group::alone(one))),
        }
    }
    groups.into_iter().map(|(_, group)| group).collect()
}

/// That of its smallest plan.
pub(super) fn diagnosis((result, saved): &Found<'_>) -> Diagnosis {
    smallest(result, saved.as_ref()).diagnosis()
}

impl<'a> Group<'a> {
    pub(super) const fn alone(first: &'a Found<'a>) -> Self {
        Self { first, others: Vec::new() }
    }

    /// That of the first finding, with the routes and the suspects of all.
    pub(super) fn diagnosis(&self) -> Diagnosis {
        let (mut whole, mut routes) = (diagnosis(self.first), Vec::new());
        for other in &self.others {
            let mut suspects = diagnosis(other).suspects;
            suspects.retain(|suspect| !whole.suspects.contains(suspect));
            whole.suspects.extend(suspects);
            let new = route(other).filter(|own| Some(*own) != route(self.first) && !routes.contains(own));
            routes.extend(new);
        }
        if let Some(title) = whole.title.as_mut().filter(|_| !routes.is_empty()) {
            title.extend([", also in ", &some_of(routes.into_iter().map(|route| readable(route).into_owned()))]);
        }
        whole
    }

    /// Names the other findings behind a label, each with its first difference, its last output and any further remedy.
    pub(super) fn facts(&self) -> Vec<(&'static str, String)> {
        let (mut lines, mut patterns) = (Vec::new(), vec![diagnosis(self.first).pattern]);
        for other in &self.others {
            let (Diagnosis { title: Some(title), pattern, .. }, Some(saved)) = (diagnosis(other), &other.1) else {
                continue;
            };
            let (property, id, state) = (&saved.identity.property, &saved.added.bug.id, saved.state.word());
            lines.push(format!("{title} ({property}): {id} ({state})"));
            let story = smallest(other.0, Some(saved)).finding().map(|finding| finding.story).unwrap_or_default();
            lines.extend(story.iter().find(|line| line.comparison.is_some()).map(|line| reworded(&line.to_string())));
            let output = story.iter().rev().find_map(|line| line.text.split_once(OUTPUT));
            lines.extend(output.map(|(_, text)| format!("  {OUTPUT}{text}")));
            lines.extend(
                saved.regression.as_ref().map(|file| format!("  the regression {} fails again", file.display())),
            );
            if !patterns.contains(&pattern) {
                lines.extend(pattern.as_ref().map(|pattern| format!("  {pattern}")));
                patterns.push(pattern);
            }
        }
        std::iter::once("same lines").chain(std::iter::repeat("")).zip(lines).collect()
    }
}

fn route<'a>((_, saved): &'a Found<'_>) -> Option<&'a str> {
    saved.as_ref()?.identity.route.as_deref()
}
