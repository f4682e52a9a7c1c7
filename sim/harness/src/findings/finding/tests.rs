//! Identities, and the acceptances that are made of them.

use dacapo_core::{
    ServiceName,
    digest::digest_of,
    finding::{LineKind, Severity, TrialKind, Verdict},
};

use super::{released::LAST_LINE, *};
use crate::{
    campaigns::{
        result::{SeedFailure, SeedResult},
        tally::Tally,
    },
    findings::{
        acceptance::Acceptance,
        report::{Plain, Violated},
    },
    plans::plan::{Settings, Trial, TrialRequest},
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

#[test]
fn the_table_names_the_violation_of_an_interrupted_trial() {
    let violated = Violated { property: PROPERTY.to_owned(), plan: plan_with(&[], 1).to_json(), ..Violated::default() };
    let (mut tally, out) = (Tally::of("swarm"), Plain::default());
    tally.add(SeedResult { failure: Some(SeedFailure::Violated(violated)), ..SeedResult::default() });
    tally.tested.routes.print_table(&out);
    assert!(out.text().lines().any(|line| line.contains("POST /likes") && line.ends_with(PROPERTY)));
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
    assert_eq!(dacapo_core::finding::as_text(&story), told);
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
    let line = released::last_line(&[[Place::in_response("a · b = c\nof d", "GET /e")].into()].into());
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
