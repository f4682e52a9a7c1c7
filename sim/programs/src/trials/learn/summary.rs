//! Summarises what was learned from a test, in a few lines for the user.

use std::collections::BTreeSet;

use dacapo_harness::plans::plan::{Piece, TrialRequest};
use dacapo_picture::words::count;

use super::{TestModel, listed};
use crate::{
    script::{Resource, SETTLE_US, ScriptRun, places::COOKIE},
    trials::record::contrast::CONTRASTS_MAX,
};

/// The labels of the lines in their order, each with the words before its list.
const LINES: [(&str, &str); 16] = [
    ("flows", ""),
    ("signed", "they repeat only under the recording's seed: "),
    ("reads", ""),
    ("changes", ""),
    ("refused", "some requests to these routes count as refused, in spite of their status: "),
    ("differs", ""),
    ("sessions", ""),
    ("jobs", ""),
    ("looks", "sent less often, since they change what the test sees: "),
    ("rows", "compared in "),
    (
        "bookkeeping",
        "a difference only warns in these tables, since no request reads them or even a refusal writes them: ",
    ),
    ("unseen", "Dacapo cannot see whether requests read these tables, so a difference is only a gap: "),
    ("calls", "compared for "),
    ("stores", "only responses were judged for "),
    ("hints", ""),
    ("note", ""),
];

impl TestModel {
    /// The lines that show the first routes whose replay differs.
    fn evidence_of_replays(&self) -> String {
        let mut routes = BTreeSet::new();
        let differing = self.steps.iter().filter(|step| !step.contrast.is_empty() && routes.insert(&step.route));
        differing.take(CONTRASTS_MAX).flat_map(|step| ["\n", &step.route, &step.contrast]).collect()
    }

    /// The lines of the summary, each with its label.
    pub(crate) fn summary(&self) -> Vec<(&'static str, String)> {
        let requests = &self.whole.requests;
        let all = count(requests.len() as u64, "request", "requests");
        let reading = requests.iter().filter(|request| request.is_read).count();
        let changing = self.steps.iter().filter(|step| step.changes).count();
        let tried = self.targets.iter().filter(|id| self.step(**id).changes).count();
        let alike = if tried < changing { format!(" ({tried} distinct)") } else { String::new() };
        let (reads, writes) = (count(reading as u64, "read", "reads"), count(changing as u64, "write", "writes"));
        let rest = match requests.len().saturating_sub(reading + changing) {
            0 => String::new(),
            others => format!(", and {others} more, such as refused ones"),
        };
        let mut lines = vec![("test", format!("{all}: {reads}, {writes}{alike}{rest}"))];
        let mut remarks = self.remarks.clone();
        remarks.extend(requests.iter().flat_map(|request| self.remarks_on(request)));
        for (label, lead) in LINES {
            let items: BTreeSet<String> = remarks.iter().filter(|it| it.0 == label).map(|it| it.1.clone()).collect();
            if !items.is_empty() {
                let evidence = if label == "differs" { self.evidence_of_replays() } else { String::new() };
                lines.push((label, format!("{lead}{}{evidence}", listed(items))));
            }
        }
        lines.extend_from_slice(&self.left_out);
        lines
    }

    /// Adds an item to a line of the summary.
    pub(super) fn remark(&mut self, label: &'static str, item: String) {
        debug_assert!(LINES.iter().any(|line| line.0 == label), "{label} is no line");
        self.remarks.insert((label, item));
    }

    /// Adds remarks on what trials compare besides responses. `run` must have read the tables.
    pub(super) fn remark_on_evidence(&mut self, run: &ScriptRun, ignored: &[String]) {
        let state = self.state_tables(&self.whole);
        let doubtful = self.doubtful_tables(&self.whole);
        for reading in &run.readings {
            let unseen = reading.tables.iter().filter(|table| doubtful.contains(&table.name));
            self.remarks.extend(unseen.map(|table| ("unseen", format!("`{}`", table.name))));
            let others =
                reading.tables.iter().filter(|table| !state.contains(&table.name) && !self.whole.is_state(&table.name));
            self.remarks.extend(others.map(|table| ("bookkeeping", format!("`{}`", table.name))));
            self.remarks.extend(reading.tables.iter().map(|table| ("rows", table.store.clone())));
            self.remarks.extend(reading.unread.iter().map(|(store, why)| ("stores", format!("{store} ({why})"))));
        }
        self.remarks.extend(run.gaps.iter().map(|gap| ("note", format!("not compared: {gap}"))));
        for call in run.calls.iter().filter(|call| call.method != "GET") {
            if !ignored.iter().any(|name| name == call.provider.as_str()) {
                self.remark("calls", call.provider.to_string());
            }
        }
    }

    fn remarks_on(&self, request: &TrialRequest) -> Vec<(&'static str, String)> {
        let (step, route) = (self.step(request.id), &request.route);
        let facts = [
            ("signed", request.is_signed),
            ("reads", request.is_read && request.method == "POST"),
            ("changes", step.changes && request.method == "GET"),
            ("refused", step.is_refused && step.status < 400),
            ("looks", request.is_read && request.is_intrusive),
        ];
        let mut remarks: Vec<_> = facts.iter().filter(|fact| fact.1).map(|fact| (fact.0, route.clone())).collect();
        remarks.extend(request.pieces().filter_map(|piece| Some(("flows", self.name_of_flow(piece)?))));
        // A replay sends no conditional reads, so it never gets the 304 of a recording.
        if step.status != step.recorded && step.recorded != 304 {
            remarks.push(("differs", format!("{route} got {}, and {} in a replay", step.recorded, step.status)));
        }
        if self.whole.log_ins.contains(&request.id) && request.method != "GET" {
            remarks.push(("sessions", format!("a restart ends them, so {route} is repeated")));
        }
        if request.work_us > SETTLE_US {
            remarks.push((
                "jobs",
                format!("{route} gets {} s for its background work", request.work_us.div_ceil(1_000_000)),
            ));
        }
        for resource in step.access_set.writes().into_iter().filter(|it| !self.housekeeping.contains(it)) {
            match resource {
                Resource::Key(_) => remarks.push(("stores", "Redis".to_owned())),
                Resource::File(_) => remarks.push(("stores", "files".to_owned())),
                Resource::Opaque(service) if self.bus.as_ref() != Some(service) => {
                    remarks.push(("stores", service.to_string()));
                }
                Resource::Opaque(_) | Resource::Table(_) | Resource::Provider(_) => {}
            }
        }
        remarks
    }

    fn name_of_flow(&self, piece: &Piece) -> Option<String> {
        let Piece::Flow { place, .. } = piece else { return None };
        let name = match place.split_once(COOKIE) {
            Some((_, name)) => format!("cookie {name}"),
            None if place.starts_with("code.") => "a code".to_owned(),
            None => place.rsplit('.').find(|part| part.parse::<u32>().is_err())?.to_owned(),
        };
        Some(format!("{name} of {}", self.step(piece.source()?).route))
    }
}
