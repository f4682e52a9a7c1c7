//! The violated and the stuck ids of the whole log: as cards that group them by what they broke, and as a list.

use dacapo_check::{Group, Problem, Row, State};
use dacapo_core::digest::digest_of;
use maud::{Markup, html};

use super::elements::{Judged, id};
use crate::{
    page::{PageContext, PageError},
    words::{count, grouped},
};

/// The oldest ids, which a group names.
const NAMED_MAX: usize = 3;
/// The groups of a card on the overview, and on the list of its state.
const FEW_GROUPS: usize = 3;
const GROUPS_MAX: usize = 50;

pub(super) fn number(row: &Row, state: State) -> u64 {
    if state == State::Violated { row.violated } else { row.stuck }
}

impl Judged<'_> {
    /// A card for each declaration that has violated ids, and for each that has stuck ones.
    pub(super) fn attention(&self, context: &PageContext<'_>) -> Result<Markup, PageError> {
        let rows = self.snapshot.rows()?;
        let idle: Vec<&str> = rows.iter().filter(|row| row.ids == 0).map(|row| row.name.as_str()).collect();
        let all_hold = rows.iter().all(|row| row.violated + row.stuck == 0 && row.mistake.is_none());
        let judges_all = rows.iter().all(|row| row.not_judged == 0);
        let is_well = all_hold && idle.is_empty() && self.snapshot.lost_variables().is_empty();
        Ok(html! {
            (self.alerts())
            div.cards #problems {
                @for state in [State::Violated, State::Stuck] {
                    @for broken in self.broken(&rows, state)? { (self.card(context, &broken, FEW_GROUPS)?) }
                }
                @if !idle.is_empty() { div.card.warn { h3 { "No id was judged" } p { "by " (idle.join(", ")) } } }
                (self.blind_spots(context, &rows)?)
                @if is_well { div.card.good {
                    h3 { @if judges_all { "No id is violated or stuck" } @else { "No judged id is violated or stuck" } }
                    p { "By " code { (self.snapshot.rules.name) } ", over " (count(self.snapshot.position().0, "event", "events")) "." }
                } }
            }
        })
    }

    /// The groups of this state, and one page of its ids: of the group that is asked for, or else of all.
    pub(super) fn problems(&self, context: &PageContext<'_>, rows: &[Row], state: State) -> Result<Markup, PageError> {
        let all = self.broken(rows, state)?;
        let mut groups = all.iter().flat_map(|broken| broken.groups.iter().map(move |group| (broken, group)));
        let chosen = groups.find(|(broken, group)| Some(broken.id_of(group).as_str()) == self.ask.get("group"));
        let number = chosen.map_or(all.iter().map(|broken| broken.ids).sum(), |(_, group)| group.ids.len() as u64);
        let (range, other_pages) = self.pages(context).range_of(&["workflows"], number as usize);
        let mut shown = Vec::new();
        if let Some((broken, group)) = chosen {
            for id in &group.ids[range] {
                shown.extend(self.snapshot.problem(broken.declaration, id)?);
            }
        } else {
            let mut skipped = range.start as u64;
            for broken in &all {
                shown.extend(self.snapshot.problems(broken.declaration, state, skipped, range.len() - shown.len())?);
                skipped = skipped.saturating_sub(broken.ids);
            }
        }
        Ok(html! {
            div.cards #problems { @for broken in &all { (self.card(context, broken, GROUPS_MAX)?) } }
            @if let Some((broken, group)) = chosen {
                h2 #group { bdi { (group.message) } " " a.small href=(broken.link(context)) { "Show all" } }
            }
            @if shown.is_empty() { p.empty { "There is no such id." } } @else { (self.table(context, &shown)) }
            (other_pages)
        })
    }

    fn broken(&self, rows: &[Row], state: State) -> Result<Vec<Broken>, PageError> {
        let mut all = Vec::new();
        for (declaration, row) in rows.iter().enumerate().filter(|(_, row)| number(row, state) > 0) {
            let groups = self.snapshot.groups(declaration, state)?;
            all.push(Broken { declaration, name: row.name.clone(), state, ids: number(row, state), groups });
        }
        Ok(all)
    }

    fn card(&self, context: &PageContext<'_>, broken: &Broken, groups_max: usize) -> Result<Markup, PageError> {
        let oldest = self.snapshot.problems(broken.declaration, broken.state, 0, 1)?;
        let shown = &broken.groups[..broken.groups.len().min(groups_max)];
        let others = broken.ids.saturating_sub(shown.iter().map(|group| group.ids.len() as u64).sum());
        Ok(html! { div.card.bad {
            h3 { a href=(broken.link(context)) { (broken.name) ": " (grouped(broken.ids)) " " (broken.word()) } }
            @if let Some(first) = oldest.first() { p.faint { "Since " (self.since(first.since)) } }
            @for group in shown { div.group {
                @let link = format!("{}&group={}#group", broken.link(context), broken.id_of(group));
                p { a.chip.bad href=(link) { (count(group.ids.len() as u64, "id", "ids")) } " " strong { bdi { (group.message) } } " " code.faint { (group.line) } }
                ul.ids {
                    @for name in group.ids.iter().take(NAMED_MAX) { li { (id(context, name)) } }
                    @if group.ids.len() > NAMED_MAX { li { a href=(link) { "and " (grouped((group.ids.len() - NAMED_MAX) as u64)) " more" } } }
                }
                (self.replay(&broken.name, &group.ids[0])?)
            } }
            @if others > 0 { p.group { a href=(broken.link(context)) { (count(others, "further id", "further ids")) } } }
        } })
    }

    fn table(&self, context: &PageContext<'_>, problems: &[Problem]) -> Markup {
        html! { div.scroll { table.stacked #ids {
            thead { tr {
                @for name in ["Id", "Invariant", "What is wrong"] { th scope="col" { (name) } }
                th scope="col" { "Since (" span.zone { "UTC" } ")" }
            } }
            tbody { @for problem in problems { tr {
                td.nowrap { (id(context, &problem.id)) }
                td { (problem.invariant) }
                td.what { bdi { (problem.message) } }
                td data-label="since" { (self.since(problem.since)) }
            } } }
        } } }
    }
}

/// The violated or the stuck ids of one declaration.
struct Broken {
    declaration: usize,
    name: String,
    state: State,
    ids: u64,
    groups: Vec<Group>,
}

impl Broken {
    fn word(&self) -> &'static str {
        if self.state == State::Violated { "violated" } else { "stuck" }
    }

    fn link(&self, context: &PageContext<'_>) -> String {
        format!("{}?show={}", context.link(&["workflows"]), self.word())
    }

    /// The name of a group in addresses.
    fn id_of(&self, group: &Group) -> String {
        format!("{:016x}", digest_of(0, &(&self.name, &group.line, &group.wording)))
    }
}
