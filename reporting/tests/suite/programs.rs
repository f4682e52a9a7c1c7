//! Recorded runs of programs: there is no bus, so there is no log, and no page of one.

use std::sync::Arc;

use dacapo_core::{
    NodeName, Timestamp,
    trace::{Record, What},
};
use dacapo_picture::{
    detail::Detail,
    run::{LOG, Manifest, VERSION, Violation},
};
use dacapo_reporting::{
    run,
    site::{Shown, Site},
};

use crate::support::{Scratch, get, page};

fn records(lines: u64) -> Vec<Record> {
    let started = What::Started { incarnation: 1 };
    let said = (1..=lines).map(|line| What::Said { text: format!("line {line} of <shop>") });
    let record =
        |(step, what): (u64, What)| Record { step, at: Timestamp(step * 1_000), node: NodeName::of("shop-0"), what };
    (1..).zip(std::iter::once(started).chain(said)).map(record).collect()
}

#[test]
fn a_run_without_a_bus_has_a_page_and_no_log() {
    let scratch = Scratch::new("programs");
    let manifest = |name: &str| Manifest { version: VERSION, name: name.to_owned(), ..Manifest::default() };
    // In the place of a run that had a log.
    std::fs::create_dir_all(scratch.path("one")).expect("can be made");
    std::fs::write(scratch.path("one").join(LOG), "of another run").expect("can be written");
    run::write(&scratch.path("one"), &manifest("one"), records(300), Detail::NONE).expect("is written");
    run::write(&scratch.path("two"), &manifest("two"), records(299), Detail::NONE).expect("is written");
    assert!(!scratch.path("one").join(LOG).exists());

    let shown = Shown { runs: Some(scratch.path("")), ..Shown::default() };
    let mut site = Site::open(Arc::new(shown)).expect("opens");
    let last = page(&mut site, "/run/one");
    assert!(last.contains("<code>line 300 of &lt;shop&gt;</code>") && !last.contains("<code>line 1 of"));
    assert!(!last.contains("/in/one") && !last.contains("name=\"key\""), "it links no log, and asks for no key");
    assert!(page(&mut site, "/run/one?step=3").contains("<code>line 1 of"));
    assert!(page(&mut site, "/compare?a=one&b=two").contains("The first difference is at"));
    for (kind, begins) in [("html", "<!DOCTYPE html>"), ("jsonl", "{\"step\":1"), ("svg", "<?xml")] {
        assert!(page(&mut site, &format!("/run/one?as={kind}")).starts_with(begins), "{kind}");
    }
    assert_eq!(get(&mut site, "/in/one/events").status, 404);
}

#[test]
fn many_hosts_share_the_lanes_of_their_services_and_rows_are_filtered() {
    let scratch = Scratch::new("many-hosts");
    let host = |step: u64| NodeName::of(format!("{}-{}", ["shop", "stock"][step as usize % 2], step % 12 / 2));
    let spread = records(40).into_iter().map(|record| Record { node: host(record.step), ..record });
    let manifest = Manifest { version: VERSION, name: "one".to_owned(), ..Manifest::default() };
    run::write(&scratch.path("one"), &manifest, spread.collect::<Vec<_>>(), Detail::NONE).expect("is written");
    let mut site = Site::open(Arc::new(Shown { runs: Some(scratch.path("")), ..Shown::default() })).expect("opens");
    let all = page(&mut site, "/run/one");
    let (_, picture) = all.split_once("Diagram of messages").expect("is drawn");
    assert!(picture.contains("shop ×6") && picture.contains("stock ×6"));
    for (filter, rows) in
        [("", 40), ("host=shop", 20), ("host=shop-1", 4), ("text=LINE+3", 11), ("host=shop&text=line+3", 6)]
    {
        assert_eq!(page(&mut site, &format!("/run/one?{filter}")).matches("<code>line ").count(), rows, "{filter}");
    }
}

#[test]
fn instances_that_race_keep_lanes_of_their_own() {
    let scratch = Scratch::new("racing-hosts");
    let host = |step: u64| NodeName::of(format!("{}-{}", ["shop", "stock"][step as usize % 2], step % 12 / 2));
    let spread: Vec<_> = records(40).into_iter().map(|record| Record { node: host(record.step), ..record }).collect();
    let violation = Some(Violation { step: 40, steps: vec![38, 39, 40], ..Violation::default() });
    let manifest = Manifest { version: VERSION, name: "one".to_owned(), violation, ..Manifest::default() };
    run::write(&scratch.path("one"), &manifest, spread, Detail::NONE).expect("is written");
    let mut site = Site::open(Arc::new(Shown { runs: Some(scratch.path("")), ..Shown::default() })).expect("opens");
    let all = page(&mut site, "/run/one");
    for lane in ["shop-1", "shop-2", "shop ×4", "stock-1", "stock ×5"] {
        assert!(all.contains(&format!("<span>{lane}</span>")), "{lane}: {all}");
    }
}
