//! Pictures and pages as text: what changes in them is seen in a review. `UPDATE_EXPECT=1` writes them anew.

use std::{collections::BTreeSet, sync::Arc};

use dacapo_core::{CorrelationId, Event};
use dacapo_reporting::{
    draw,
    export::{dot, html, lines, svg},
    graph::{Focus, Graph},
    log::Log,
    symbols::Symbols,
    tree,
};
use expect_test::expect_file;

use crate::support::{Scratch, page, site, small_bank};

/// The transfer of the small bank, as a graph.
fn transfer(scratch: &Scratch) -> (Log, Vec<Arc<Event>>) {
    let path = scratch.path("bank.db");
    drop(small_bank(&path));
    let mut log = Log::open(&path).expect("opens");
    let events = log.correlation(&CorrelationId::of("c-2")).expect("is read").events;
    (log, events)
}

/// A line for each element, so that a difference is a line.
fn by_line(markup: &str) -> String {
    markup.replace("><", ">\n<") + "\n"
}

#[test]
fn the_causation_graph_looks_like_this() {
    let scratch = Scratch::new("golden-graph");
    let (mut log, events) = transfer(&scratch);
    let graph = Graph::of(&events, &BTreeSet::new());
    let standing = log.standing().expect("stands");
    let outcomes = log.outcomes(&events, &standing).expect("is read");
    let folded = graph.fold(&outcomes, Focus::default());
    let picture = draw::graph::Picture {
        graph: &graph,
        folded: &folded,
        symbols: &Symbols::of(["accounts", "transactions"]),
        outcomes: &outcomes,
        event: &|node| Some(format!("/event/{}", node.event.id)),
        open: &|_| None,
        selected: None,
    };
    expect_file!["golden/graph.svg"].assert_eq(&by_line(&draw::graph::draw(&picture, None).into_string()));
    expect_file!["golden/tree.txt"].assert_eq(&(tree::lines(&graph).join("\n") + "\n"));
    expect_file!["golden/graph.dot"].assert_eq(&dot::graph(&graph));
}

#[test]
fn an_event_s_page_looks_like_this() {
    let scratch = Scratch::new("golden-event");
    let path = scratch.path("bank.db");
    drop(small_bank(&path));
    let body = page(&mut site(&path), "/event/e-7");
    // The head names the file, which lies elsewhere each time.
    let body = body.replace(&path.display().to_string(), "bank.db");
    expect_file!["golden/event.html"].assert_eq(&by_line(&body));
}

#[test]
fn exports_are_the_same_bytes_twice_and_ask_nobody() {
    let scratch = Scratch::new("golden-exports");
    let (mut log, events) = transfer(&scratch);
    let make = |log: &mut Log| {
        let graph = Graph::of(&events, &BTreeSet::new());
        let standing = log.standing().expect("stands");
        let outcomes = log.outcomes(&events, &standing).expect("is read");
        let symbols = svg::symbols_of(&events);
        [
            svg::graph(&graph, &symbols, &outcomes, None, Focus::default()),
            html::events(&graph, &symbols, &outcomes, None, "corr:c-2"),
            lines::events(&events),
        ]
    };
    let [picture, page, rows] = make(&mut log);
    assert_eq!([picture.clone(), page.clone(), rows.clone()], make(&mut log));
    assert_eq!(rows.lines().count(), 4);
    for made in [&picture, &page] {
        let strange: Vec<&str> = made
            .split("http")
            .skip(1)
            .filter(|rest| !rest.starts_with("://www.w3.org/2000/svg") && !rest.starts_with("-equiv"))
            .collect();
        assert_eq!(strange, Vec::<&str>::new(), "it names no other place");
        assert!(!made.contains("src=") && !made.contains("url(http"), "it loads nothing");
    }
}
