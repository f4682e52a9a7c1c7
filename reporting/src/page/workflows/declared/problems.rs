//! Lists the violated and the stuck ids of the whole log. Violated ids are also grouped by what they broke.
//!
//! `rows` has the figures of each declaration, and a `declaration` is an index into it.

use dacapo_check::{Error, Group, Problem, Row, State, history::Inquiry};
use dacapo_core::digest::digest_of;
use dacapo_picture::words::{count, grouped};
use maud::{Html, html};

use super::elements::{Verdicts, id};
use crate::page::{PageContext, PageError, attention};

/// On the list of violated ids, a card shows at most this many groups.
const GROUPS_MAX: usize = 50;

pub(super) fn id_count(row: &Row, state: State) -> u64 {
    if state == State::Violated { row.violated } else { row.stuck }
}

impl Verdicts<'_> {
    /// Renders a card for each declaration that has violated ids, with at most `max` groups each.
    pub(crate) fn violated(&self, context: &PageContext<'_>, rows: &[Row], max: usize) -> Result<Html, PageError> {
        Ok(html! { @for broken in self.problem_ids(rows, State::Violated)? { (self.card(context, &broken, max)?) } })
    }

    pub(super) fn violated_list(&self, context: &PageContext<'_>, rows: &[Row]) -> Result<Html, PageError> {
        let page = self.page(context, rows, State::Violated, self.chosen_group(rows, State::Violated)?)?;
        Ok(html! { div #problems { (self.violated(context, rows, GROUPS_MAX)?) } (self.table(context, &page)) })
    }

    /// Renders the causes of stuck ids, and one page of ids: those of the requested cause or group, or else all.
    pub(super) fn stuck_list(&self, context: &mut PageContext<'_>, rows: &[Row]) -> Result<Html, PageError> {
        let snapshot = self.snapshot;
        let (overview, _) = attention::overview(context, self.bus)?;
        let mut found = Inquiry::new(context.log.store(), &context.standing, &overview).attention(Some(snapshot))?;
        found.causes.retain(|cause| !cause.ids.is_empty());
        let mut chosen = self.chosen_group(rows, State::Stuck)?;
        if let Some(cause) = found.causes.iter().find(|it| self.ask.get("cause") == Some(&attention::cause_id(it))) {
            let ids = cause.declarations.iter().flat_map(|index| cause.ids.iter().map(|id| (*index, id.clone())));
            chosen = Some(Choice { title: cause.words(), ids: ids.collect() });
        }
        let mut page = self.page(context, rows, State::Stuck, chosen)?;
        let mut inquiry = Inquiry::new(context.log.store(), &context.standing, &overview);
        for problem in &mut page.problems {
            problem.cause = inquiry.cause_of(snapshot, &problem.id)?.map(|wait| wait.words(&problem.id));
        }
        let cards = attention::cause_cards(context, &found, Some((self, rows)), self.bus)?;
        Ok(html! { div #problems { (cards) } (self.table(context, &page)) })
    }

    /// Returns the ids of the group that `?group=` names, if there is such a group.
    fn chosen_group(&self, rows: &[Row], state: State) -> Result<Option<Choice>, PageError> {
        let Some(asked) = self.ask.get("group") else { return Ok(None) };
        Ok(self.problem_ids(rows, state)?.iter().find_map(|broken| {
            let group = broken.groups.iter().find(|group| broken.group_id(group) == asked)?;
            let ids = group.ids.iter().map(|id| (broken.declaration, id.clone())).collect();
            Some(Choice { title: group.message.clone(), ids })
        }))
    }

    /// Reads the requested page of the chosen ids, or else of all ids in `state`.
    fn page(
        &self,
        context: &PageContext<'_>,
        rows: &[Row],
        state: State,
        chosen: Option<Choice>,
    ) -> Result<Page, Error> {
        let in_state = rows.iter().map(|row| id_count(row, state) as usize).sum();
        let total = chosen.as_ref().map_or(in_state, |choice| choice.ids.len());
        let (range, others) = self.pages(context).page_range(&["workflows"], total);
        let mut problems = Vec::new();
        if let Some(Choice { title, ids }) = chosen {
            for (declaration, id) in &ids[range] {
                problems.extend(self.snapshot.problem(*declaration, id)?);
            }
            return Ok(Page { title: Some((title, link(context, state))), problems, others });
        }
        // The page runs on from one declaration's ids to the next one's. `skipped` counts the ids still to pass before it begins.
        let mut skipped = range.start as u64;
        for (declaration, row) in rows.iter().enumerate() {
            problems.extend(self.snapshot.problems(declaration, state, skipped, range.len() - problems.len())?);
            skipped = skipped.saturating_sub(id_count(row, state));
        }
        Ok(Page { title: None, problems, others })
    }

    fn problem_ids(&self, rows: &[Row], state: State) -> Result<Vec<ProblemIds>, PageError> {
        let mut all = Vec::new();
        for (declaration, row) in rows.iter().enumerate().filter(|(_, row)| id_count(row, state) > 0) {
            let groups = self.snapshot.groups(declaration, state)?;
            all.push(ProblemIds { declaration, name: row.name.clone(), ids: id_count(row, state), groups });
        }
        Ok(all)
    }

    fn card(&self, context: &PageContext<'_>, broken: &ProblemIds, groups_max: usize) -> Result<Html, PageError> {
        let oldest = self.snapshot.problems(broken.declaration, State::Violated, 0, 1)?;
        let list_url = link(context, State::Violated);
        let shown = &broken.groups[..broken.groups.len().min(groups_max)];
        let others = broken.ids.saturating_sub(shown.iter().map(|group| group.ids.len() as u64).sum());
        Ok(html! { div.card.bad {
            h3 {
                a href=(list_url) { (broken.name) ": " (grouped(broken.ids)) " violated" }
                @if let Some(first) = oldest.first() { " " span.faint.small { "since " (self.since(first.since)) } }
            }
            @for group in shown { div {
                @let link = format!("{list_url}&group={}#group", broken.group_id(group));
                p { a.chip.bad href=(link) { (count(group.ids.len() as u64, "id", "ids")) } ": " strong { bdi { (group.message) } } " " code.faint { (group.line) } }
                (attention::ids(context, &group.ids, &link))
                (self.replay_offer(&broken.name, &group.ids[0])?)
            } }
            @if others > 0 { p { a href=(list_url) { (count(others, "further id", "further ids")) } } }
        } })
    }

    fn table(&self, context: &PageContext<'_>, Page { title, problems, others }: &Page) -> Html {
        html! { @if let Some((title, all)) = title { h2 #group { bdi { (title) } " " a.small href=(all) { "Show all" } } }
        @if problems.is_empty() { p.empty { "There is no such id." } } @else { div.scroll { table.stacked #ids {
            thead { tr {
                @for name in ["Id", "Invariant", "What is wrong"] { th scope="col" { (name) } }
                th scope="col" { "Since (" span.zone { "UTC" } ")" }
            } }
            tbody { @for problem in problems { tr {
                td.nowrap { (id(context, &problem.id)) }
                td { (problem.invariant) }
                td.what { bdi { (problem.message) } @if let Some(cause) = &problem.cause { ": " strong { (cause) } } }
                td data-label="since" { (self.since(problem.since)) }
            } } }
        } } } (others) }
    }
}

/// The violated or the stuck ids of one declaration.
struct ProblemIds {
    declaration: usize,
    name: String,
    ids: u64,
    groups: Vec<Group>,
}

struct Page {
    /// For a chosen group or cause: its title, and the URL of the list of all ids.
    title: Option<(String, String)>,
    problems: Vec<Problem>,
    /// The links to the previous and next pages.
    others: Html,
}

/// The ids of one group or cause, each with the index of its declaration.
struct Choice {
    title: String,
    ids: Vec<(usize, String)>,
}

fn link(context: &PageContext<'_>, state: State) -> String {
    format!("{}?show={}", context.link(&["workflows"]), if state == State::Violated { "violated" } else { "stuck" })
}

impl ProblemIds {
    /// Returns the group's id, which is the value of `?group=`.
    fn group_id(&self, group: &Group) -> String {
        format!("{:016x}", digest_of(0, &(&self.name, &group.line, &group.wording)))
    }
}
