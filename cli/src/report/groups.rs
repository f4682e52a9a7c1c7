//! Findings that the same lines decide are shown as one. Each keeps its id, its state and its acceptance.

use dacapo_core::{finding::Diagnosis, readable::readable};

use super::{Entry, LabelledLines, some_of};

/// Puts each entry below the first one that has its level and its lines.
pub(super) fn of(entries: Vec<Entry>) -> Vec<Entry> {
    let mut groups: Vec<Entry> = Vec::new();
    for entry in entries {
        match groups.iter_mut().find(|first| first.has_lines_of(&entry)) {
            Some(first) => first.same_lines.push(entry),
            None => groups.push(entry),
        }
    }
    groups
}

impl Entry {
    /// This entry, and those with the same lines.
    pub(super) fn group(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(&self.same_lines)
    }

    /// Its diagnosis, with the routes and the suspects of its whole group.
    pub(super) fn diagnosis_of_group(&self) -> Diagnosis {
        let (mut whole, mut routes) = (self.diagnosis.clone(), Vec::new());
        for other in &self.same_lines {
            for suspect in &other.diagnosis.suspects {
                whole.suspect(suspect.clone());
            }
            let route = readable(other.about.as_deref().unwrap_or_default()).into_owned();
            if other.about != self.about && !routes.contains(&route) {
                routes.push(route);
            }
        }
        if let Some(title) = &mut whole.title
            && !routes.is_empty()
        {
            title.extend([", also in ", &some_of(routes.into_iter())]);
        }
        whole
    }

    /// Names the others of its group, each with its gist and any further remedy.
    pub(super) fn others_of_group(&self) -> LabelledLines {
        let (mut lines, mut patterns) = (Vec::new(), vec![&self.diagnosis.pattern]);
        for other in &self.same_lines {
            let saved = other.saved_as().map(|saved| format!(": {saved}")).unwrap_or_default();
            let title = other.diagnosis.title.as_deref().unwrap_or(&other.summary);
            lines.push(format!("{title} ({}){saved}", other.property));
            if let Some(violation) = &other.violation {
                lines.extend(violation.gist.iter().map(ToString::to_string));
                if let Some(file) = &violation.regression {
                    lines.push(format!("  the regression {} fails again", file.display()));
                }
            }
            let pattern = &other.diagnosis.pattern;
            if !patterns.contains(&pattern) {
                lines.extend(pattern.as_ref().map(|pattern| format!("  {pattern}")));
                patterns.push(pattern);
            }
        }
        std::iter::once("same lines").chain(std::iter::repeat("")).zip(lines).collect()
    }

    fn has_lines_of(&self, other: &Self) -> bool {
        let are_of_routes = self.about.is_some() && other.about.is_some();
        are_of_routes && self.level == other.level && self.diagnosis.has_lines_of(&other.diagnosis)
    }
}
