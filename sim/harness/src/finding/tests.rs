//! Identities, and the acceptances that are made of them.

use dacapo_core::ServiceName;

use super::*;
use crate::{
    acceptance::Acceptance,
    plan::{self, Settings, Trial, TrialRequest},
};

const PROPERTY: &str = "as_if_in_turn";
const TOLD: &str = "POST /likes was sent twice at once; GET /stats: likes is 1, but 2";
const LIKES: &str = "likes of GET /stats";

fn plan_with(reads: &[&str], revision: u32) -> Plan {
    let mut trial = Trial { revision, route: "POST /likes".to_owned(), ..Trial::default() };
    for (id, route) in (1..).zip(reads) {
        let request = TrialRequest::new(id, ServiceName::new("app").unwrap(), 80, "GET".to_owned());
        trial.requests.push(TrialRequest { route: (*route).to_owned(), ..request });
        trial.look.push(id);
    }
    let (scenario, profile, mask, operations, faults, bug) = Default::default();
    let (version, settings) = (plan::VERSION, Settings::plain());
    Plan { version, seed: 1, scenario, profile, settings, mask, operations, faults, bug }.with_trial(trial)
}

fn identity(reads: &[&str], differs: &str) -> Identity {
    Identity::of(&plan_with(reads, 1), PROPERTY, &[TOLD, LAST_LINE, differs].concat())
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
        let (plan, message) = (plan_with(reads, 1), [TOLD, LAST_LINE, differs].concat());
        assert_eq!(first.is_like(&identity(reads, differs)), is_same, "{differs}");
        assert_eq!(offered.fits(&plan, PROPERTY, &message), is_covered, "{differs}");
        for released in ["POST /likes **", TOLD] {
            assert!(Acceptance::new(PROPERTY, released, "known").fits(&plan, PROPERTY, &message), "{released}");
        }
    }
}

#[test]
fn an_accepted_body_or_status_covers_that_of_no_other_route() {
    for field in [BODY, STATUS] {
        let [likes, money] = ["GET /likes", "GET /money"].map(|read| identity(&[read], &format!("{field} of {read}")));
        assert!(likes.is_within(&likes.differs()), "{field}");
        assert!(!money.is_within(&likes.differs()), "{field}");
    }
}

#[test]
fn each_wrong_value_must_still_be_seen_somewhere() {
    let found = identity(&["GET /a", "GET /b"], "ann of GET /a = ann of table t · bob of GET /b");
    let places = |texts: &[&str]| texts.iter().map(|text| Place((*text).to_owned())).collect();
    assert_eq!(found.unseen(&places(&["ann of table t", "bob of GET /renamed"])), None);
    for visible in [&["ann of GET /a"][..], &["ann of GET /a", "bob of GET /a"]] {
        assert_eq!(found.unseen(&places(visible)).as_deref(), Some("bob of GET /b"));
    }
    let released = Identity::of(&plan_with(&[""], 0), PROPERTY, TOLD);
    assert_eq!(released.unseen(&places(&[LIKES])), None);
    assert_eq!(released.unseen(&places(&["views of GET /stats"])).as_deref(), Some("likes"));
}

#[test]
fn a_name_of_the_application_stays_one_place() {
    let line = last_line(&[[Place::in_response("a · b = c\nof d", "GET /e")].into()].into());
    let found = Identity::of(&plan_with(&[], 1), PROPERTY, &[TOLD, &line].concat());
    assert_eq!(found.differs(), ["a . b= c of d of GET /e"]);
}

#[test]
fn a_second_charge_ranks_before_wrong_data_and_that_before_an_error() {
    let error = Identity { property: "no_error_in_race".to_owned(), ..Identity::default() };
    let ranks = [identity(&[], "calls of POST /charges to bank"), identity(&[], LIKES), error].map(|it| it.rank());
    assert!(ranks[0] < ranks[1] && ranks[1] < ranks[2], "{ranks:?}");
}
