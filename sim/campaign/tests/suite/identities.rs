//! A saved finding keeps its id and its identity, whatever its words and secrets are.

use dacapo_campaign::bugs::base::{self as bugbase, BugBase, Provenance};
use dacapo_core::{
    ServiceName, Timestamp,
    digest::digest_of,
    finding::{Finding, LineKind, Location, Severity, TrialKind, Verdict},
    trace::{InProgram, Record, What},
};
use dacapo_harness::{
    Engine, Plan, Settings,
    basics::cast::simulator::simulator,
    campaigns::tested::Routes,
    findings::{
        acceptance::Acceptance,
        finding::{Occurrence, Place, message},
        report::Plain,
    },
    plans::{
        plan::{Trial, TrialRequest},
        secrets::without,
    },
};

const PROPERTY: &str = "as_if_in_turn";

fn plan_with(reads: &[&str], revision: u32) -> Plan {
    let mut trial = Trial { revision, route: "POST /likes".to_owned(), ..Trial::default() };
    for (id, route) in (1..).zip(reads) {
        let request = TrialRequest::new(id, ServiceName::new("app").expect("is valid"), 80, "GET".to_owned());
        trial.requests.push(TrialRequest { route: (*route).to_owned(), ..request });
        trial.look.push(id);
    }
    Plan::empty("", 1, Settings::plain()).with_trial(trial)
}

fn finding_at(locations: &[Location]) -> Finding {
    let differs = locations.iter().map(|location| vec![location.clone()]).collect();
    let mut finding = Finding::new(Verdict::AsIfInTurn, Severity::Violation, "POST /likes", TrialKind::Hold, differs);
    "was sent twice at once; GET /stats: likes is 1, but 2".clone_into(&mut finding.summary);
    finding
}

/// The table of routes after one trial with this finding, and whether that trial was blind.
fn table(finding: Finding) -> (String, bool) {
    let (mut routes, out) = (Routes::default(), Plain::default());
    let begun = InProgram::Trial { route: finding.route.clone(), is_race: true, untested: None };
    for what in [begun, InProgram::Found(Box::new(finding))] {
        routes.observe(&Record { step: 1, at: Timestamp(0), node: simulator(), what: What::Program(what) });
    }
    routes.print_table(&out);
    (out.text(), routes.has_blind_trial())
}

/// Saves a finding as a bug, and returns the bug's id and what is read back.
fn saved(plan: &Plan, finding: &Finding, message: &str) -> (String, Occurrence) {
    let directory = dacapo_testkit::Scratch::new("finding");
    let (commit, clean, version, command, sentence, date, small) = Default::default();
    let (provenance, base) = (Provenance { commit, clean, version, command }, BugBase::at(directory.path()));
    let occurrence = Occurrence::new(plan, PROPERTY, message, Some(finding.clone()));
    let (property, message, plan) = (PROPERTY.to_owned(), message.to_owned(), plan.clone());
    let found = bugbase::Finding { property, sentence, message, engine: Engine::Event, plan, small, provenance, date };
    let added = base.add_occurrence(found, &occurrence).expect("is valid");
    let counted = base.count(bugbase::read(&added.path).expect("is valid"), String::new(), None).expect("is valid");
    (added.bug.id, base.occurrence(&counted.bug))
}

#[test]
fn other_words_change_no_identity_no_state_and_no_table_of_routes() {
    let plan = plan_with(&["GET /stats"], 1);
    let [likes, money] = ["likes", "money"].map(|field| Location::in_response(field, "GET /stats"));
    let [usual, another] = [&likes, &money].map(|location| finding_at(std::slice::from_ref(location)));
    let (id, first) = saved(&plan, &usual, &message(&usual));
    let acceptance = Acceptance::of_finding(&first.identity).unwrap();
    let misleading = "step_is_missed: a is in doubt: b";
    for words in ["", "wurde zweimal gesendet", misleading, &message(&usual), &message(&another)] {
        let reworded = |finding: &Finding| {
            let mut finding = finding.clone();
            (finding.summary, finding.story) = (words.to_owned(), vec![LineKind::Sentence.line(words)]);
            finding
        };
        let (later_id, later) = saved(&plan, &reworded(&usual), words);
        assert_eq!((&later_id, &later.identity), (&id, &first.identity), "{words}");
        let other = saved(&plan, &reworded(&another), words).1;
        for (occurrence, is_it) in [(later, true), (other, false)] {
            let is_known = first.identity.is_like(&occurrence.identity);
            let is_accepted = acceptance.covers(&plan, &occurrence);
            let may_be_fixed = occurrence.identity.unseen(&[likes.clone().into()].into()).is_none();
            assert_eq!([is_known, is_accepted, may_be_fixed], [is_it; 3], "{words}");
        }
        for (verdict, severity, cell) in [
            (Verdict::NoRowDiffers, Severity::Gap, "no_row_differs (in doubt)"),
            (Verdict::MendsLate, Severity::Warning, "only warnings"),
            (Verdict::StepIsMissed, Severity::Warning, "only warnings"),
        ] {
            let mut warning = usual.clone();
            (warning.verdict, warning.severity) = (verdict, severity);
            let (text, is_blind) = table(reworded(&warning));
            assert!(text.contains(cell) && is_blind == (verdict == Verdict::StepIsMissed), "{text}");
            assert_eq!(text, table(warning).0);
        }
    }
}

#[test]
fn no_password_changes_an_identity_or_is_kept_with_it() {
    const NAMES: [&str; 6] = ["tickets", "balance", "sold_out", "address2", "charges", "Größe"];
    for seed in 0..200 {
        let draw = |purpose: &str| NAMES[(digest_of(seed, &purpose) >> 32) as usize % NAMES.len()];
        let read = format!("GET /{}", draw("read"));
        let locations = [
            Location::in_response(draw("field"), &read),
            Location::of_status(&read),
            Location::in_table(Some(draw("column")), draw("table")),
            Location::of_calls(&format!("POST /{}", draw("call")), draw("provider")),
        ];
        let (plan, plain) = (plan_with(&[&read], 1), finding_at(&locations));
        let with = |password: &str| {
            let mut finding = plain.clone();
            finding.mask(&|text| without(text, &[password.to_owned()].into()));
            let (id, occurrence) = saved(&plan, &finding, &message(&finding));
            let kept = format!("{:?} {}", occurrence.finding, occurrence.message);
            assert!(!kept.contains(password), "seed {seed}: {kept}");
            (id, occurrence)
        };
        let [(id, control), one, other] = ["marmalade", draw("password"), draw("next password")].map(with);
        assert_eq!([&one.0, &other.0], [&id; 2], "seed {seed}");
        let identity = &one.1.identity;
        for other in [&control.identity, &other.1.identity] {
            assert!(identity.is_like(other) && !identity.has_moved(other), "seed {seed}");
        }
        for offered in [identity, &control.identity] {
            assert!(Acceptance::of_finding(offered).unwrap().covers(&plan, &one.1), "seed {seed}");
        }
        let elsewhere = finding_at(&[Location::in_response(draw("field"), "GET /other")]);
        let elsewhere = Occurrence::new(&plan, PROPERTY, "", Some(elsewhere));
        assert!(!identity.is_like(&elsewhere.identity), "seed {seed}");
        assert_eq!(identity.unseen(&locations.map(Place::from).into()), None, "seed {seed}");
    }
}
