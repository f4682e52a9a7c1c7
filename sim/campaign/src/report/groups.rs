//! Groups the findings that are attributed to the same lines of code. Each keeps its id, its state and its acceptance.

use dacapo_core::{finding::Diagnosis, readable::readable};
use dacapo_picture::words::list_some;

use super::{Entry, LabelledLines};

/// Moves each entry into the `same_lines` of the first entry with the same level and the same lines.
pub(super) fn merge(entries: Vec<Entry>) -> Vec<Entry> {
    let mut groups: Vec<Entry> = Vec::new();
    for entry in entries {
        match groups.iter_mut().find(|first| first.groups_with(&entry)) {
            Some(first) => first.same_lines.push(entry),
            None => groups.push(entry),
        }
    }
    groups
}

impl Entry {
    /// Returns this entry, followed by those that are grouped with it.
    pub(super) fn group(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(&self.same_lines)
    }

    /// Returns this entry's diagnosis, extended by the routes and the suspects of its whole group.
    pub(super) fn group_diagnosis(&self) -> Diagnosis {
        let mut merged = self.diagnosis.clone();
        let mut routes = Vec::new();
        for other in &self.same_lines {
            for suspect in &other.diagnosis.suspects {
                merged.suspect(suspect.clone());
            }
            let route = readable(other.about.as_deref().unwrap_or_default()).into_owned();
            if other.about != self.about && !routes.contains(&route) {
                routes.push(route);
            }
        }
        if let Some(title) = &mut merged.title
            && !routes.is_empty()
        {
            title.extend([", also in ", &list_some(routes.into_iter())]);
        }
        merged
    }

    /// Lists the other entries of the group, each with its gist and with any remedy that was not shown yet.
    pub(super) fn describe_others(&self) -> LabelledLines {
        let mut lines = Vec::new();
        // A diagnosis's pattern names the kind of bug and its remedy.
        let mut shown_patterns = vec![&self.diagnosis.pattern];
        for other in &self.same_lines {
            let saved = other.id_and_state().map_or_default(|saved| format!(": {saved}"));
            let title = other.diagnosis.title.as_deref().unwrap_or(&other.summary);
            lines.push(format!("{title} ({}){saved}", other.property));
            if let Some(violation) = &other.violation {
                lines.extend(violation.gist.iter().map(ToString::to_string));
                if let Some(file) = &violation.regression {
                    lines.push(format!("  the regression {} fails again", file.display()));
                }
            }
            let pattern = &other.diagnosis.pattern;
            if !shown_patterns.contains(&pattern) {
                lines.extend(pattern.as_ref().map(|pattern| format!("  {pattern}")));
                shown_patterns.push(pattern);
            }
        }
        let labels = std::iter::once("same lines").chain(std::iter::repeat(""));
        labels.zip(lines).collect()
    }

    fn groups_with(&self, other: &Self) -> bool {
        let both_have_routes = self.about.is_some() && other.about.is_some();
        both_have_routes && self.level == other.level && self.diagnosis.has_lines_of(&other.diagnosis)
    }
}
