//! Groups violated and stuck ids by what they have broken, and finds them by their events.
//!
//! * Ids are in one group if the same line of code has objected to them with the same *wording*: its message without data.
//! * A line with many wordings evidently puts other data into its message, so all its ids form one group.

use std::{cmp::Reverse, collections::BTreeMap};

use dacapo_core::Position;

use crate::{Error, Problem, Snapshot, State};

/// At most this many ids of a declaration are grouped, the oldest first. Each costs a read of its dossier.
const GROUPED_MAX: usize = 20_000;
/// If one line of a fold has more wordings than this, they form one group.
const WORDINGS_MAX: usize = 8;
/// Replaces the words that differ between the messages of a group.
const PLACEHOLDER: &str = "…";

/// The ids that have broken one declaration in the same way.
#[doc(hidden)]
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Group {
    /// The line that has objected.
    pub line: String,
    /// What its messages have in common. It tells the groups of a line apart.
    pub wording: String,
    /// The message that all its ids have, or else the wording.
    pub message: String,
    /// The oldest first; at least one.
    pub ids: Vec<String>,
}

struct IdMessage {
    id: String,
    message: String,
    line: String,
}

impl Snapshot<'_> {
    /// Groups the violated or the stuck ids of a declaration, the largest group first. Of very many ids it covers the oldest.
    pub fn groups(&self, declaration: usize, state: State) -> Result<Vec<Group>, Error> {
        // The messages of a workflow consist of types, which may have digits.
        let is_fold = self.rules.list()[declaration].steps().is_none();
        let messages = self.messages(declaration, state)?;
        let mut by_line: BTreeMap<&str, BTreeMap<String, Vec<usize>>> = BTreeMap::new();
        for (index, IdMessage { id, message, line }) in messages.iter().enumerate() {
            let wording = if is_fold { wording(message, id) } else { message.clone() };
            by_line.entry(line).or_default().entry(wording).or_default().push(index);
        }
        let mut groups = Vec::new();
        for (line, mut by_wording) in by_line {
            if is_fold && by_wording.len() > WORDINGS_MAX {
                let mut all: Vec<usize> = by_wording.into_values().flatten().collect();
                all.sort_unstable();
                by_wording = BTreeMap::from([(format!("various messages of {line}"), all)]);
            }
            for (wording, members) in by_wording {
                let first = &messages[members[0]].message;
                let is_same = members.iter().all(|index| messages[*index].message == *first);
                let message = if is_same { first.clone() } else { wording.clone() };
                let ids = members.iter().map(|index| messages[*index].id.clone()).collect();
                groups.push(Group { line: line.to_owned(), wording, message, ids });
            }
        }
        groups.sort_by_key(|group| Reverse(group.ids.len()));
        Ok(groups)
    }

    /// Returns at most `limit` ids that were violated by one of these events, or that are stuck after one.
    pub fn problems_among(
        &self,
        positions: impl IntoIterator<Item = Position>,
        limit: usize,
    ) -> Result<Vec<Problem>, Error> {
        let sql = "SELECT declaration, state, since, id FROM problems WHERE position = ?";
        let (mut at_position, mut problems) = (self.cache.prepare_cached(sql)?, Vec::new());
        if self.position() == Position::ZERO {
            return Ok(problems);
        }
        for position in positions {
            let mut rows = at_position.query([position.0 as i64])?;
            while let Some(row) = rows.next()? {
                if problems.len() >= limit {
                    return Ok(problems);
                }
                let declaration = row.get::<_, i64>(0)? as usize;
                // The table also has the open ids. They are stuck only if they have been open since before `stuck_before`.
                let [_, open, _, stuck_before] = self.bounds(declaration, State::Stuck);
                let is_in_time = row.get::<_, i64>(1)? == open && row.get::<_, i64>(2)? >= stuck_before;
                if !is_in_time {
                    problems.extend(self.problem(declaration, &row.get::<_, String>(3)?)?);
                }
            }
        }
        Ok(problems)
    }

    fn messages(&self, declaration: usize, state: State) -> Result<Vec<IdMessage>, Error> {
        let member = if state == State::Violated { "violation" } else { "entry.unsatisfied" };
        let path = format!("$.\"{declaration}\".{member}");
        let sql = format!(
            "SELECT id, json_extract(json, '{path}.message'), json_extract(json, '{path}.line'), position
             FROM problems CROSS JOIN dossiers USING (id)
             WHERE declaration = ? AND state = ? AND since >= ? AND since < ?
             ORDER BY since, position, id LIMIT {GROUPED_MAX}"
        );
        let declared_at = &self.rules.list()[declaration].line;
        let mut statement = self.cache.prepare(&sql)?;
        let rows = statement.query_map(self.bounds(declaration, state), |row| {
            let line: Option<String> = row.get(2)?;
            let violated_at = (state == State::Violated).then_some(Position(row.get::<_, i64>(3)? as u64));
            let message = self.head.tallies[declaration].with_caveat(row.get(1)?, violated_at);
            Ok(IdMessage { id: row.get(0)?, message, line: line.unwrap_or_else(|| declared_at.clone()) })
        })?;
        Ok(rows.collect::<Result<_, _>>()?)
    }
}

/// A message without its id, and without the words that have a digit.
pub(crate) fn wording(message: &str, id: &str) -> String {
    let is_data = |word: &str| {
        word.contains(|letter: char| letter.is_ascii_digit()) || word.trim_matches(['"', '\'', ',', ':', '.']) == id
    };
    let words: Vec<&str> = message.split(' ').map(|word| if is_data(word) { PLACEHOLDER } else { word }).collect();
    words.join(" ")
}
