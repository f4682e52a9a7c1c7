//! Identities, and the acceptances that are made of them.

use dacapo_core::{
    ServiceName, Timestamp,
    digest::digest_of,
    finding::{LineKind, Severity, TrialKind, Verdict},
    trace::{InProgram, Record, What},
};

use super::{released::LAST_LINE, *};
use crate::{
    acceptance::Acceptance,
    bugbase::{self, BugBase, Provenance},
    campaign::{
        result::{SeedFailure, SeedResult},
        tally::Tally,
    },
    engine::{Engine, phases::simulator},
    plan::{Settings, Trial, TrialRequest},
    report::{Plain, Violated},
    secrets::without,
    tested::Routes,
};

const PROPERTY: &str = "as_if_in_turn";
const MESSAGE: &str = "POST /likes was sent twice at once; GET /stats: likes is 1, but 2";
const LIKES: &str = "likes of GET /stats";

fn plan_with(reads: &[&str], revision: u32) -> Plan {
    let mut trial = Trial { revision, route: "POST /likes".to_owned(), ..Trial::default() };
    for (id, route) in (1..).zip(reads) {
        let request = TrialRequest::new(id, ServiceName::new("app").unwrap(), 80, "GET".to_owned());
        trial.requests.push(TrialRequest { route: (*route).to_owned(), ..request });
        trial.look.push(id);
    }
    Plan::empty("", 1, Settings::plain()).with_trial(trial)
}

fn identity(reads: &[&str], differs: &str) -> Identity {
    Identity::of(&plan_with(reads, 1), PROPERTY, &[MESSAGE, LAST_LINE, differs].concat())
}

fn finding_at(locations: &[Location]) -> Finding {
    let differs = locations.iter().map(|location| vec![location.clone()]).collect();
    let mut finding = Finding::new(Verdict::AsIfInTurn, Severity::Violation, "POST /likes", TrialKind::Hold, differs);
    "was sent twice at once; GET /stats: likes is 1, but 2".clone_into(&mut finding.summary);
    finding
}

/// Saves a finding as a bug, and returns the bug's id and what is read back.
fn saved(plan: &Plan, finding: &Finding, message: &str) -> (String, Occurrence) {
    let directory = dacapo_testkit::Scratch::new("finding");
    let (commit, clean, version, command, sentence, date, small) = Default::default();
    let (provenance, base) = (Provenance { commit, clean, version, command }, BugBase::at(directory.path()));
    let occurrence = Occurrence::new(plan, PROPERTY, message, Some(finding.clone()));
    let (property, message, plan) = (PROPERTY.to_owned(), message.to_owned(), plan.clone());
    let found = bugbase::Finding { property, sentence, message, engine: Engine::Event, plan, small, provenance, date };
    let added = base.add_occurrence(found, &occurrence).unwrap();
    let counted = base.count(bugbase::read(&added.path).unwrap(), String::new(), None).unwrap();
    (added.bug.id, base.occurrence(&counted.bug))
}

#[test]
fn the_table_names_the_violation_of_an_interrupted_trial() {
    let violated = Violated { property: PROPERTY.to_owned(), plan: plan_with(&[], 1).to_json(), ..Violated::default() };
    let (mut tally, out) = (Tally::of("swarm"), Plain::default());
    tally.add(SeedResult { failure: Some(SeedFailure::Violated(violated)), ..SeedResult::default() });
    tally.tested.routes.print_table(&out);
    assert!(out.text().lines().any(|line| line.contains("POST /likes") && line.ends_with(PROPERTY)));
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
        assert_eq!(identity.unseen(&locations.map(Place).into()), None, "seed {seed}");
    }
}

#[test]
fn the_words_of_earlier_releases_are_read_as_the_same_finding() {
    let (plan, read) = (plan_with(&[], 1), "GET /a");
    let finding = finding_at(&[
        Location::in_response("", read),
        Location::in_response("name of table owner", read),
        Location::of_status(read),
        Location::of_status("GET /a of api"),
        Location::in_response("total", "GET /a of api"),
        Location::in_table(None, "bill of lading"),
        Location::of_calls("POST /charges", "bank"),
    ]);
    let read_back = Occurrence::new(&plan, PROPERTY, &message(&finding), None).finding.unwrap();
    assert_eq!((read_back.id, read_back.summary, read_back.differs), (finding.id, finding.summary, finding.differs));
    let of_journal: Place = serde_json::from_value(LIKES.into()).unwrap();
    assert_eq!(of_journal, Place::in_response("likes", "GET /stats"));
    assert_eq!(serde_json::from_value::<Place>(serde_json::to_value(&of_journal).unwrap()).unwrap(), of_journal);
}

#[test]
fn a_finding_has_the_id_that_it_was_released_with() {
    for (read, field) in [("GET /a", "total"), ("GET /a of api", "total of GET /a")] {
        let released = digest_of(digest_of(0, &PROPERTY), &("POST /likes", BTreeSet::from([field])));
        assert_eq!(u64::from(finding_at(&[Location::in_response("total", read)]).id), released >> 32, "{read}");
    }
}

#[test]
fn the_story_of_an_earlier_journal_gets_its_kinds() {
    use LineKind::{Difference, DifferencesHeading, FurtherRow, Request, Sentence, Step};
    let told = ["POST /likes", "was sent.", "What followed:", "  `a`: n is 1", "  `b`: n is 2", "    A  reads"];
    let (property, message) = (PROPERTY.to_owned(), "POST /likes was sent; `a`: n is 1".to_owned());
    let violated = Violated { told: told.map(str::to_owned).into(), property, message, ..Violated::default() };
    let story = released::finding_with_story(&plan_with(&[], 1), &violated).unwrap().story;
    let kinds: Vec<LineKind> = story.iter().map(|line| line.kind).collect();
    assert_eq!(kinds, [Request, Sentence, DifferencesHeading, Difference, FurtherRow, Step]);
    assert_eq!(crate::explain::as_text(&story), told);
}

#[test]
fn a_finding_outlasts_edits_and_its_acceptance_covers_no_other_value() {
    let (first, both) = (identity(&["GET /stats"], LIKES), &["GET /stats", "GET /all"][..]);
    let offered = Acceptance::of_finding(&first).unwrap();
    for (reads, differs, is_same, is_covered) in [
        (both, LIKES, true, true),
        (&["GET /renamed"], "likes of GET /renamed", true, true),
        (both, "likes of GET /all = likes of GET /stats", true, true),
        (both, "likes of GET /all", false, false),
        (both, "money of GET /stats", false, false),
        (both, "likes of GET /stats · money of GET /all", true, false),
        (&["GET /all"], "likes of table other", false, false),
    ] {
        let (plan, message) = (plan_with(reads, 1), [MESSAGE, LAST_LINE, differs].concat());
        assert_eq!(first.is_like(&identity(reads, differs)), is_same, "{differs}");
        assert_eq!(offered.fits(&plan, PROPERTY, &message), is_covered, "{differs}");
        for released in ["POST /likes **", MESSAGE] {
            assert!(Acceptance::new(PROPERTY, released, "known").fits(&plan, PROPERTY, &message), "{released}");
        }
    }
}

#[test]
fn an_accepted_body_or_status_covers_that_of_no_other_route() {
    for field in [Location::BODY, Location::STATUS] {
        let [likes, money] = ["GET /likes", "GET /money"].map(|read| identity(&[read], &format!("{field} of {read}")));
        assert!(likes.is_within(&likes.differs()), "{field}");
        assert!(!money.is_within(&likes.differs()), "{field}");
    }
}

#[test]
fn each_wrong_value_must_still_be_seen_somewhere() {
    let found = identity(&["GET /a", "GET /b"], "ann of GET /a = ann of table t · bob of GET /b");
    let places = |texts: &[&str]| texts.iter().map(|text| Place(released::location(text))).collect();
    assert_eq!(found.unseen(&places(&["ann of table t", "bob of GET /renamed"])), None);
    for visible in [&["ann of GET /a"][..], &["ann of GET /a", "bob of GET /a"]] {
        assert_eq!(found.unseen(&places(visible)).as_deref(), Some("bob of GET /b"));
    }
    let released = Identity::of(&plan_with(&[""], 0), PROPERTY, MESSAGE);
    assert_eq!(released.unseen(&places(&[LIKES])), None);
    assert_eq!(released.unseen(&places(&["views of GET /stats"])).as_deref(), Some("likes"));
}

#[test]
fn a_name_of_the_application_stays_one_place() {
    let line = last_line(&[[Place::in_response("a · b = c\nof d", "GET /e")].into()].into());
    let found = Identity::of(&plan_with(&[], 1), PROPERTY, &[MESSAGE, &line].concat());
    assert_eq!(found.differs(), ["a . b= c of d of GET /e"]);
}

#[test]
fn a_second_charge_ranks_before_wrong_data_and_that_before_an_error() {
    let error = Identity { property: "no_error_in_race".to_owned(), ..Identity::default() };
    let ranks = [identity(&[], "calls of POST /charges to bank"), identity(&[], LIKES), error].map(|it| it.rank());
    assert!(ranks[0] < ranks[1] && ranks[1] < ranks[2], "{ranks:?}");
}

#[test]
fn another_finding_clears_only_what_its_trial_has_seen() {
    let plan = plan_with(&["GET /stats"], 1);
    let occurrence = |verdict, locations: &[Location], statuses: &[u16]| {
        let mut finding = finding_at(locations);
        (finding.verdict, finding.statuses) = (verdict, statuses.to_vec());
        Occurrence::new(&plan, verdict.name(), "", Some(finding))
    };
    let wrong =
        |field, statuses| occurrence(Verdict::AsIfInTurn, &[Location::in_response(field, "GET /stats")], statuses);
    let (error, likes) = (occurrence(Verdict::NoErrorInRace, &[], &[200, 500]), wrong("likes", &[200, 200]));
    assert!(likes.rules_out(&error.identity) && error.rules_out(&likes.identity));
    assert!(wrong("money", &[200, 200]).rules_out(&likes.identity));
    assert!(!wrong("likes", &[200, 500]).rules_out(&error.identity) && !wrong("likes", &[]).rules_out(&error.identity));
    let unread = occurrence(Verdict::AsIfInTurn, &[Location::of_status("GET /stats")], &[200, 200]);
    for hiding in [&likes, &unread, &Occurrence::new(&plan, "keeps_running", "", None)] {
        assert!(!hiding.rules_out(&likes.identity), "{hiding:?}");
    }
}
