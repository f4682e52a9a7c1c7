//! Lists what happened to a failing id, in the order of the run. A *scene* is a handling, another event, a call or a fault.
//!
//! * Each event of the id is shown with its cause, its source line, and the invariant's state after it.
//! * *Context* is what shares a key or a correlation with those events, or what their handlers have read. A shrunk plan needs all
//!   its requests, so in a small plan everything is context.
//! * A long story keeps the id's first and last scenes. Of the context, it prefers what is rare, then what is near the last event.
//! * A [brief] story keeps fewer of both, within its limit of rows, and no context before the first scene of the id that it keeps.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    CorrelationId, Event,
    finding::{Line, LineKind, Role, outermost},
    invocation::Invocation,
    trace::{Record, What},
};
use dacapo_picture::words::{clipped, count, day_and_clock};
use dacapo_properties::{Known, Operation};

use super::{
    Handling, Handlings, is_timer_event,
    requests::SilentRequest,
    signs::{Sign, Suspect},
    suspicion::Rank,
    words::{RESULTS_MAX, VALUE_CHARS_MAX, deciding, head, is_shown},
};
use crate::{
    plans::plan::{Plan, time_jump},
    stories::explain::{
        FAULTS_MAX,
        brief::{self, ShownEvents},
        calls,
        origins::Origins,
        subject::{Ending, Subject},
        timeline::IN_ORDER_MAX,
    },
};

/// How many of the first scenes with events of the id are shown, and how many of the last.
const OWN_FIRST_MAX: usize = 4;
const OWN_LAST_MAX: usize = 12;
/// How many scenes of context are shown for a small plan, and for any other.
const SMALL_PLAN_CONTEXT_MAX: usize = 18;
const CONTEXT_MAX: usize = 6;
/// How many last scenes of the id a brief story shows, and how many scenes of context.
const BRIEF_OWN_MAX: usize = 5;
const BRIEF_CONTEXT_MAX: usize = 3;
/// The most screen rows that a brief story's scenes take, unless the needed ones and `BRIEF_OWN_MIN` of the id take more.
const BRIEF_ROWS_MAX: usize = 24;
const BRIEF_OWN_MIN: usize = 2;
/// At most this many of the latest scenes are kept because they show a [premise](super::premises).
const PREMISES_MAX: usize = 2;
/// At most this many scenes of context of one kind are shown.
const ALIKE_MAX: usize = 4;
/// This many of the id's last events are shown with their code, and with what was read for them.
const DETAILED_MAX: usize = 4;
/// A scene shows its date if the bus's clock has gained this much on the run's time since the previous scene.
const JUMP_MIN_US: u64 = 60_000_000;

pub(super) struct Scenes<'h, 'a> {
    handlings: &'h Handlings<'a>,
    plan: &'a Plan,
    subject: &'h Subject<'a>,
    suspects: &'h [Suspect<'h, 'a>],
    /// The earlier workflow step that led to the last event.
    step_before: Option<&'a Event>,
    request: Option<SilentRequest<'a>>,
    origins: Origins<'a>,
    keys: BTreeSet<&'h str>,
    correlations: BTreeSet<&'a CorrelationId>,
}

struct Scene<'a> {
    step: u64,
    weight: Weight,
    /// The first event that it writes.
    event: Option<&'a Event>,
    lines: Vec<Line>,
    /// Whether the scene shows that a handler or a timer of the id came late.
    has_premise: bool,
}

impl<'a> Scene<'a> {
    const fn new(step: u64, weight: Weight, event: Option<&'a Event>, lines: Vec<Line>) -> Self {
        Self { step, weight, event, lines, has_premise: false }
    }
}

/// How important a scene is: always shown, with an event of the failing id, or mere context.
#[derive(PartialEq, Eq)]
enum Weight {
    Needed,
    Own,
    /// Scenes with the same text here are of one kind.
    Context(String),
}

impl<'h, 'a> Scenes<'h, 'a> {
    pub(super) fn new(
        handlings: &'h Handlings<'a>,
        plan: &'a Plan,
        subject: &'h Subject<'a>,
        suspects: &'h [Suspect<'h, 'a>],
    ) -> Self {
        let request = handlings.suspect_request(subject);
        // A request that the violation names replaces the suspected handlings, unless one shows the sign of a known mistake.
        let has_sign = suspects.iter().any(|suspect| suspect.sign != Sign::None);
        let blames_request = request.as_ref().is_some_and(|it| it.is_named) && !has_sign;
        let suspects = if blames_request { &[] } else { suspects };
        let mut keys = subject.keys();
        let deciding = suspects.iter().map(|it| it.handling.deciding()).chain(handlings.emitter_of(subject.last));
        keys.extend(deciding.flat_map(|run| &run.reads).map(|read| read.key.as_str()));
        let correlations = subject.events.iter().map(|event| &event.correlation).collect();
        let (origins, step_before) = (Origins::of(handlings.past, plan), handlings.step_before(subject, suspects));
        Self { handlings, plan, subject, suspects, step_before, request, origins, keys, correlations }
    }

    /// The handlings of the suspects, which every story shows.
    pub(super) fn suspected(&self) -> Vec<&'h Handling<'a>> {
        self.suspects.iter().map(|suspect| suspect.handling).collect()
    }

    pub(super) fn to_lines(&self, known: &Known, shown: &mut ShownEvents<'a>) -> Vec<Line> {
        let mut scenes = self.for_records();
        for handling in &self.handlings.all {
            scenes.extend(self.for_handling(handling));
        }
        if let Some(request) = &self.request {
            let mut lines = self.handlings.request_lines(request);
            lines.extend(self.fold_line(request.run).filter(|_| request.is_named));
            scenes.push(Scene::new(request.run.step, Weight::Needed, None, lines));
        }
        for (step, line) in self.handlings.late_services(known, self.subject) {
            scenes.push(Scene::new(step, Weight::Needed, None, vec![line]));
        }
        scenes.sort_by_key(|scene| scene.step);
        for scene in scenes.iter_mut().rev().filter(|scene| scene.has_premise).take(PREMISES_MAX) {
            scene.weight = Weight::Needed;
        }
        let (all, left_out) = (scenes.len(), self.left_out(&scenes));
        let mut scenes: Vec<Scene<'a>> =
            scenes.into_iter().enumerate().filter(|(index, _)| !left_out.contains(index)).map(|it| it.1).collect();
        self.add_dates(&mut scenes);
        scenes.iter_mut().flat_map(|scene| &mut scene.lines).for_each(brief::shorten_value);
        let (mut story, in_brief) = (Vec::new(), in_brief(&scenes));
        for (index, Scene { event, lines, .. }) in scenes.into_iter().enumerate() {
            if in_brief.contains(&index) {
                shown.all.extend(event);
                shown.with_request.extend(event.filter(|it| self.request_of(it).is_some()));
                story.extend(lines);
            } else {
                story.extend(lines.into_iter().map(brief::left_out));
            }
        }
        if all > in_brief.len() {
            let mut line = LineKind::Omission.line(not_listed(left_out.len()));
            line.brief = Some(not_listed(all - in_brief.len()));
            story.push(line);
        }
        story
    }

    /// Ends the first sentence of a scene with its date, if the clocks have jumped.
    fn add_dates(&self, scenes: &mut [Scene<'a>]) {
        let mut last_lead = None;
        for Scene { step, event, lines, .. } in scenes {
            let Some((event, record)) = event.zip(self.handlings.past.at(*step)).filter(|(_, it)| !is_prior(it)) else {
                continue;
            };
            // The lead of the bus's clock over the time of the run grows with each jump.
            let lead = event.time.0.saturating_sub(record.at.0);
            let jumped_us = lead.saturating_sub(last_lead.replace(lead).unwrap_or(lead));
            if jumped_us >= JUMP_MIN_US {
                let (head, (day, clock)) = (&mut lines[0], day_and_clock(event.time));
                let minute = clock.rsplit_once(':').map_or("", |(minute, _)| minute);
                let dated =
                    format!("{} That is {} later, on {day} at {minute}.", head.text, time_jump::length(jumped_us));
                head.brief.get_or_insert(std::mem::replace(&mut head.text, dated));
            }
        }
    }

    /// The indices of the scenes that even a long story leaves out.
    fn left_out(&self, scenes: &[Scene<'a>]) -> BTreeSet<usize> {
        let own: Vec<usize> = (0..scenes.len()).filter(|i| scenes[*i].weight == Weight::Own).collect();
        let mut left_out: BTreeSet<usize> = own.into_iter().skip(OWN_FIRST_MAX).rev().skip(OWN_LAST_MAX).collect();
        let last_step = self.handlings.commit_of(self.subject.last).map_or(u64::MAX, |commit| commit.step);
        let middle = scenes.partition_point(|scene| scene.step < last_step);
        let mut nearest_first: Vec<usize> = (0..scenes.len()).collect();
        nearest_first.sort_by_key(|i| i.abs_diff(middle));
        // Number the scenes of each kind from the nearest on. Sorting by that number gives every kind its turn.
        let (mut context, mut counts) = (Vec::new(), BTreeMap::new());
        for i in nearest_first {
            if let Weight::Context(kind) = &scenes[i].weight {
                let alike: &mut usize = counts.entry(kind).or_default();
                *alike += 1;
                context.push((*alike, i));
            }
        }
        context.sort_by_key(|(alike, _)| *alike);
        let room = if self.is_small() { SMALL_PLAN_CONTEXT_MAX } else { CONTEXT_MAX };
        let kept = context.partition_point(|(alike, _)| *alike <= ALIKE_MAX).min(room);
        left_out.extend(context[kept..].iter().map(|(_, i)| i));
        left_out
    }

    /// A line about the fold behind a run's decision. There is none if a suspect has a `Sign`, which explains the cause itself.
    fn fold_line(&self, run: &Invocation) -> Option<Line> {
        let has_sign = self.suspects.iter().any(|suspect| suspect.sign != Sign::None);
        self.handlings.fold_line(run, &self.subject.keys()).filter(|_| !has_sign)
    }

    fn is_small(&self) -> bool {
        (1..=IN_ORDER_MAX).contains(&self.plan.operations.len())
    }

    fn is_context(&self, event: &Event) -> bool {
        let is_by_plan = self.is_small() && !self.handlings.commit_of(event).is_some_and(is_prior);
        is_by_plan || self.keys.contains(event.key.as_str()) || self.correlations.contains(&event.correlation)
    }

    fn is_detailed(&self, event: &Event) -> bool {
        self.subject.events.iter().rev().take(DETAILED_MAX).any(|own| own.id == event.id)
    }

    /// The scenes of one handling. A suspect's handling also gets a scene for each of its first attempts.
    fn for_handling(&self, handling: &'h Handling<'a>) -> Vec<Scene<'a>> {
        let Handling { event, emitted, .. } = handling;
        let suspect = self.suspects.iter().find(|it| std::ptr::eq(it.handling, handling)).copied();
        let weight = if suspect.is_some() || self.step_before.is_some_and(|step| handling.has_emitted(step)) {
            Weight::Needed
        } else if emitted.iter().any(|it| self.subject.has(it)) {
            Weight::Own
        } else if emitted.iter().chain([event]).any(|it| self.is_context(it)) && !handling.falls_through() {
            let result = emitted.first().map_or("", |it| it.event_type.as_str());
            Weight::Context(format!("{} {} {result}", handling.service(), event.event_type))
        } else {
            return Vec::new();
        };

        let failed = handling.failure().filter(|_| suspect.is_some_and(|it| it.sign == Sign::Failed));
        let run = failed.map_or_else(|| handling.deciding(), |(run, _)| run);
        let head = LineKind::Sentence.line(format!("{}.", head(handling, run)));
        let mut lines = vec![match suspect.and_then(|it| it.idle) {
            Some(rank) => rank.given_to(deciding(head, run.stack.first(), Some(Role::IdleHandler))),
            None => deciding(head, run.stack.first(), suspect.map(|_| Role::Handler)),
        }];
        let is_of_id = self.subject.has(event) || !matches!(weight, Weight::Context(_));
        // A late read may explain a suspect that has no sign, or another handling of the id that has emitted something.
        let may_decide = suspect.map_or(is_of_id && !handling.is_silent(), |it| it.sign == Sign::None);
        let late_read = may_decide.then(|| self.handlings.change_read_late(handling)).flatten();
        let has_premise = late_read.is_some();
        lines.extend(late_read);
        if let Some(suspect) = suspect {
            lines.extend(self.grounds(suspect, run));
        } else if handling.is_silent() || emitted.iter().any(|it| self.is_detailed(it)) {
            let reads = run.reads.iter().take(RESULTS_MAX).map(|read| self.handlings.read_line(run, read, None));
            lines.extend(reads.map(brief::left_out));
        }
        match Handlings::failure_line(run, suspect.is_some()) {
            Some(failure) => lines.push(failure),
            None => lines.extend(self.results(handling, suspect)),
        }
        name_each_line_once(&mut lines);

        let mut scenes = Vec::new();
        for (step, lines) in self.handlings.extra_lines(handling, run, suspect.map(|it| it.sign)) {
            let weight = if suspect.is_some() { Weight::Needed } else { Weight::Context("attempt".to_owned()) };
            scenes.push(Scene::new(step, weight, None, lines));
        }
        // The invariant sees events in the order of their commits.
        let commit = emitted.first().filter(|_| failed.is_none()).and_then(|it| self.handlings.commit_of(it));
        let step = commit.map_or(run.step, |commit| commit.step);
        scenes.push(Scene { has_premise, ..Scene::new(step, weight, emitted.first().copied(), lines) });
        scenes
    }

    /// Lines on what a suspect was given, and on the fold that computed it.
    fn grounds(&self, suspect: Suspect<'_, 'a>, run: &Invocation) -> Vec<Line> {
        let mut lines = self.handlings.input_lines(suspect, run);
        match suspect.idle {
            Some(Rank::OtherIdle) => lines = lines.into_iter().map(brief::left_out).collect(),
            Some(_) => lines = lines.into_iter().map(|line| Rank::ReadOfIdle.given_to(line)).collect(),
            None => {}
        }
        let has_emitted_violation = suspect.wrong.is_some() && self.subject.ending == Ending::Violates;
        if has_emitted_violation || suspect.idle == Some(Rank::IdleAtRest) {
            lines.extend(self.fold_line(run));
        }
        lines
    }

    fn results(&self, handling: &Handling<'a>, suspect: Option<Suspect<'_, 'a>>) -> Vec<Line> {
        let (mut lines, mut others) = (Vec::new(), 0);
        for (index, event) in handling.emitted.iter().filter(|event| is_shown(event)).enumerate() {
            let role = match suspect {
                Some(Suspect { sign: Sign::CallRepeated, .. }) if calls::is_call(event) => Some(Role::RepeatedCall),
                Some(Suspect { wrong: Some(wrong), .. }) if wrong.id == event.id => Some(Role::Emit),
                _ => self.role_as_step_before(event),
            };
            let room = if self.subject.has(event) { OWN_LAST_MAX } else { RESULTS_MAX };
            if role.is_some() || index < room {
                let line = LineKind::Detail.line(format!("It {}.", self.handlings.emission(event, None)));
                lines.push(self.with_source(line, event, role));
                lines.extend(self.state_after(event));
            } else {
                others += 1;
            }
        }
        if others > 0 {
            lines.push(LineKind::Detail.line(format!("It emits {others} more.")));
        }
        if handling.is_silent() {
            lines.push(LineKind::Detail.line("It emits nothing."));
        } else if handling.completed.is_none() {
            lines.push(LineKind::Detail.line("It has not completed."));
        }
        lines
    }

    fn role_as_step_before(&self, event: &Event) -> Option<Role> {
        self.step_before.is_some_and(|step| step.id == event.id).then_some(Role::StepBefore)
    }

    fn with_source(&self, line: Line, event: &Event, role: Option<Role>) -> Line {
        let source = self.handlings.line_of(event);
        let mut line = deciding(line, source, role);
        line.is_deciding |= self.is_detailed(event) && source.is_some_and(|source| !source.text.is_empty());
        line
    }

    fn state_after(&self, event: &Event) -> Option<Line> {
        let state = clipped(self.subject.states.get(&event.position)?, VALUE_CHARS_MAX);
        let line = LineKind::Detail.line(format!("→ {}: {state}", self.subject.id));
        let is_relevant = !self.subject.is_workflow && event.id == self.subject.last.id;
        Some(if is_relevant { line } else { brief::left_out(line) })
    }

    /// The request whose route has emitted an event.
    fn request_of(&self, event: &'a Event) -> Option<&Operation> {
        let is_by_route = self.handlings.producer_of(event).is_none() && self.handlings.asked_for(event).id == event.id;
        Some(self.origins.of_event(event).filter(|_| is_by_route && !is_timer_event(event))?.operation)
    }

    /// The path as it was sent. The path in the plan may contain references to earlier responses.
    fn sent_path<'s>(&'s self, request: &'s Operation) -> &'s str {
        let sent = self.handlings.past.records.iter().find_map(|record| match &record.what {
            What::OperationSent { operation, path, .. } if *operation == request.id => Some(path.as_str()),
            _ => None,
        });
        sent.unwrap_or_else(|| &request.path)
    }

    /// The scene of an event that was written by a request, a timer or a courier.
    fn for_event(&self, commit: &Record, event: &'a Event) -> Option<Scene<'a>> {
        let (handlings, is_own) = (self.handlings, self.subject.has(event));
        let has_suspect = !self.suspects.is_empty() || self.request.as_ref().is_some_and(|it| it.is_named);
        // Without a suspect, the blame falls on the id's last event or, if that is the outcome of a call, on its request.
        let is_wrong = !has_suspect && handlings.asked_for(self.subject.last).id == event.id;
        let is_given = self.suspects.iter().any(|it| it.handling.event.id == event.id);
        let weight = if is_wrong || is_given || self.role_as_step_before(event).is_some() {
            Weight::Needed
        } else if is_own {
            Weight::Own
        } else if self.is_context(event) && is_shown(event) {
            Weight::Context(event.event_type.to_string())
        } else {
            return None;
        };
        let asked = handlings.asked_for(event);
        let request = self.request_of(event).map(|it| format!(", for {} {}", it.method_name(), self.sent_path(it)));
        let written = format!("At {} {}", commit.at, handlings.written(event));
        let mut head = LineKind::Sentence.line(format!("{written}{}.", request.unwrap_or_default()));
        // If an earlier event of the same write already names the request, the brief story does not repeat it.
        let is_before = |other: &&Event| other.correlation == event.correlation && other.position < event.position;
        let is_in_commit = |other: &&&Event| handlings.commit_of(other).is_some_and(|own| own.step == commit.step);
        if !is_own && self.subject.events.iter().filter(is_in_commit).any(is_before) {
            head.brief = Some(format!("{written}."));
        }
        let role = if is_wrong { Some(Role::Emit) } else { self.role_as_step_before(event) };
        let mut lines = vec![self.with_source(head, asked, role)];
        let late_timer = handlings.late_timer(event);
        let has_premise = late_timer.is_some() && self.keys.contains(event.key.as_str());
        lines.extend(late_timer);
        if is_wrong && let Some(run) = handlings.emitter_of(event) {
            for read in run.reads.iter().take(RESULTS_MAX) {
                lines.push(handlings.read_line(
                    run,
                    read,
                    (read.key == event.key.as_str()).then_some(Role::DecidingRead),
                ));
            }
            lines.extend(self.fold_line(run));
        }
        if is_wrong && handlings.past.writes.sending(event).is_some_and(|sending| sending.demanded.is_none()) {
            lines.push(LineKind::Detail.line(format!("It demands no version of {}.", event.key)));
        }
        lines.extend(self.state_after(event));
        Some(Scene { has_premise, ..Scene::new(commit.step, weight, Some(event), lines) })
    }

    /// The scenes of faults, time jumps and calls, and of the events that no handler emitted.
    fn for_records(&self) -> Vec<Scene<'a>> {
        let (past, mut scenes) = (self.handlings.past, Vec::new());
        let of_handlers: BTreeSet<_> = self.handlings.all.iter().flat_map(|it| &it.emitted).map(|it| &it.id).collect();
        for (event, commit) in self.handlings.log.values().filter(|(event, _)| !of_handlers.contains(&event.id)) {
            scenes.extend(self.for_event(commit, event));
        }
        let faults = past.records.iter().filter(|record| matches!(record.what, What::FaultBegun { .. })).count();
        // `last_fault` has the time at which a fault began, and the index of its scene.
        let (mut last_call, mut last_words, mut last_fault) = (None, String::new(), None);
        for record @ Record { step, at, what, .. } in past.records {
            let mut weight = Weight::Needed;
            let words = match what {
                What::FaultBegun { fault } if faults <= FAULTS_MAX => {
                    let planned = self.plan.faults.iter().find(|planned| planned.id == *fault);
                    planned.map(|planned| format!("a fault begins: {}", planned.what.describe()))
                }
                // A time jump is recorded as a remark. It is shown if it names one of the story's keys.
                What::Said { .. } if at.0 < self.plan.settings.duration_us => time_jump::recorded(record)
                    .filter(|jump| jump.split([' ', ',']).any(|word| self.keys.contains(word)))
                    .map(|jump| format!("the simulator {jump}")),
                What::LogReplaced { position, .. } => Some(self.handlings.restore(record, *position, &self.keys)),
                What::Called { called } if self.is_small() || self.keys.contains(called.key.as_str()) => {
                    if *step != past.violation.step {
                        let is_repeat = last_call == Some(&**called);
                        weight = Weight::Context(format!("{} {:?} {is_repeat}", called.request.path, called.mishap));
                    }
                    Some(calls::describe_call(called, last_call.replace(&**called)))
                }
                _ => None,
            };
            if let Some(words) = words.filter(|words| *words != last_words) {
                // If a fault causes a jump at once, the jump says it all, so the brief story omits the beginning of the fault.
                if let (What::Said { .. }, Some((began, place))) = (what, last_fault.take())
                    && began == at
                {
                    let beginning: &mut Scene<'a> = &mut scenes[place];
                    beginning.lines[0].brief = Some(String::new());
                } else if matches!(what, What::FaultBegun { .. }) {
                    last_fault = Some((at, scenes.len()));
                }
                let lines = vec![LineKind::Sentence.line(format!("At {at} {words}."))];
                scenes.push(Scene::new(*step, weight, None, lines));
                last_words = words;
            }
        }
        scenes
    }
}

/// Removes duplicate roles where a handler begins on the source line of a read or emit. Only an idle handler keeps its role then.
fn name_each_line_once(lines: &mut [Line]) {
    let location = |line: &Line| line.source.as_deref().map(outermost).map(|it| (it.path.clone(), it.line));
    let Some((head, details)) = lines.split_first_mut() else { return };
    for detail in details.iter_mut().filter(|it| it.role.is_some()) {
        if location(detail) != location(head) {
            continue;
        }
        let repeating = if head.role == Some(Role::IdleHandler) { &mut *detail } else { &mut *head };
        repeating.role = None;
    }
}

/// Whether the commit was already in the store before the run.
fn is_prior(commit: &Record) -> bool {
    matches!(commit.what, What::Found { .. })
}

/// The indices of the scenes that a brief story shows.
fn in_brief(scenes: &[Scene<'_>]) -> BTreeSet<usize> {
    let latest_first = || (0..scenes.len()).rev();
    let mut kept: BTreeSet<usize> = latest_first().filter(|it| scenes[*it].weight == Weight::Needed).collect();
    let has_room = |kept: &BTreeSet<usize>, further: usize| {
        let lines = kept.iter().chain([&further]).flat_map(|i| &scenes[*i].lines);
        lines.map(brief::rows).sum::<usize>() <= BRIEF_ROWS_MAX
    };
    let last_own = latest_first().filter(|it| scenes[*it].weight == Weight::Own).take(BRIEF_OWN_MAX);
    for (later, i) in last_own.enumerate() {
        if later >= BRIEF_OWN_MIN && !has_room(&kept, i) {
            break;
        }
        kept.insert(i);
    }
    let first = kept.iter().copied().find(|it| scenes[*it].event.is_some()).unwrap_or(0);
    let is_context = |i: &usize| matches!(scenes[*i].weight, Weight::Context(_)) && *i > first;
    for i in latest_first().filter(is_context).take(BRIEF_CONTEXT_MAX) {
        if has_room(&kept, i) {
            kept.insert(i);
        }
    }
    kept
}

/// The sentence that counts the omitted steps, or an empty string if there are none.
fn not_listed(steps: usize) -> String {
    if steps == 0 {
        String::new()
    } else {
        format!("(Not listed: {}.)", count(steps as u64, "other step", "other steps"))
    }
}
