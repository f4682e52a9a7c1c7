//! Tests the checkers against brute-force searches that try every explanation of a small random history. The search for the
//! register is in `tests`.

use dacapo_core::trace::history::{EntryType, History, NULL, Operation};
use dacapo_harness::basics::draw::Stream;

use super::{Checker, Flaw, tests::checking};

const ELEMENTS: [&str; 3] = ["1", "2", "3"];
const HISTORIES: u64 = 5_000;

/// Whether `fits` accepts some choice of one number below each of the bounds.
fn exists(bounds: &[usize], fits: impl Fn(&[usize]) -> bool) -> bool {
    (0..bounds.iter().product()).any(|mut rest: usize| {
        let digit = |bound: &usize| {
            let digit = rest % bound;
            rest /= bound;
            digit
        };
        fits(&bounds.iter().map(digit).collect::<Vec<_>>())
    })
}

fn are_distinct(choice: &[usize]) -> bool {
    (0..choice.len()).all(|n| !choice[..n].contains(&choice[n]))
}

/// Draws a history of two processes that put elements in and get them back. Most results were put in; the others are arbitrary.
/// It has the short form that `checking` reads: `0 > add 1` begins an operation of process 0, and `0 ok 1` ends it.
fn random_history(draw: &mut Stream, put: &str, get: &str, get_all: &str) -> String {
    let (mut entries, mut given, mut open) = (Vec::new(), Vec::new(), [None, None]);
    let result = |draw: &mut Stream, f: &str, given: &[&str]| {
        let mut some = ELEMENTS.to_vec();
        some.retain(|it| draw.chance(if given.contains(it) { 800 } else { 40 }));
        some.sort_by_cached_key(|_| draw.between(0, 9));
        if f == get_all { format!("[{}]", some.join(",")) } else { some.first().copied().unwrap_or(NULL).to_owned() }
    };
    let (mut chosen, healed) = ([NULL; 2], draw.between(0, 11));
    for turn in 0..12 {
        entries.extend((turn == healed).then(|| "healed".to_owned()));
        entries.extend(draw.chance(150).then(|| "wait".to_owned()));
        let process = usize::from(draw.chance(300));
        entries.push(match open[process].take() {
            None if given.len() < 4 && draw.chance(600) => {
                let element = ELEMENTS[if draw.chance(800) { given.len() % 3 } else { draw.between(0, 2) as usize }];
                given.push(element);
                chosen[process] = element;
                open[process] = Some(put);
                format!("{process} > {put} {}", if draw.chance(120) { NULL } else { element })
            }
            None => format!("{process} > {}", open[process].insert(get)),
            Some(_) if draw.chance(250) => format!("{process} info"),
            Some(_) if draw.chance(80) => format!("{process} fail"),
            Some(f) if f == put => format!("{process} ok {}", chosen[process]),
            Some(f) => format!("{process} ok {}", result(draw, f, &given)),
        });
    }
    // A key without any put is taken for that of another checker.
    format!("2 > {put} 0; 2 fail; {}; {get_all} = {}", entries.join("; "), result(draw, get_all, &given))
}

/// Asserts that the checker's verdict is right for many cases. `case` returns a history and whether it is correct.
fn assert_agrees(checker: Checker, case: impl Fn(&mut Stream) -> (String, bool)) {
    let mut violated = 0;
    for seed in 0..HISTORIES {
        let (text, is_correct) = case(&mut Stream::new(seed, "history"));
        match (checking(checker, &text).judge(), is_correct) {
            (Ok(_), true) => {}
            (Err(Flaw::Violated(..)), false) => violated += 1,
            (ours, _) => panic!("seed {seed}: {text}\n{ours:?}, but correct: {is_correct}"),
        }
    }
    assert!((HISTORIES / 20..HISTORIES * 19 / 20).contains(&violated), "{violated}");
}

fn agrees_with_search(checker: Checker, search: fn(&History) -> bool) {
    assert_agrees(checker, |draw| {
        let text = match checker {
            Checker::Set => random_history(draw, "add", "read", "read"),
            _ => random_history(draw, "enqueue", "dequeue", "drain"),
        };
        let is_correct = search(&checking(checker, &text).history);
        (text, is_correct)
    });
}

fn end(operation: &Operation) -> u64 {
    operation.succeeded().unwrap_or(u64::MAX)
}

/// The operations that have not failed: those that put an element in, and the others.
fn puts_and_gets(history: &History) -> (Vec<&Operation>, Vec<&Operation>) {
    history
        .operations
        .iter()
        .filter(|it| it.outcome() != EntryType::Fail)
        .partition(|it| it.is("add") || it.is("enqueue"))
}

/// Whether `fits` holds for each element and its puts, for some assignment of elements to the puts whose id the server chose.
fn for_some_names(puts: &[&Operation], fits: impl Fn(&str, &[&Operation]) -> bool) -> bool {
    let bounds: Vec<usize> = puts.iter().map(|it| if it.argument() == NULL { ELEMENTS.len() + 1 } else { 1 }).collect();
    exists(&bounds, |names| {
        ELEMENTS.iter().zip(1..).all(|(element, number)| {
            let own = puts.iter().zip(names).filter(|(it, name)| it.argument() == *element || **name == number);
            fits(element, &own.map(|(it, _)| *it).collect::<Vec<_>>())
        })
    })
}

/// Whether a dequeue may have taken this element without its client knowing. These histories have no faults, so a request
/// arrives at most 25 s after its client has given up.
fn may_swallow(get: &Operation, put: &Operation) -> bool {
    get.outcome() == EntryType::Info
        && get.ended.as_ref().is_none_or(|(_, end)| put.began.at.0 <= end.at.0 + 25_000_000)
}

#[test]
fn a_set_is_correct_if_each_element_has_a_moment_from_which_it_is_there() {
    agrees_with_search(Checker::Set, |history| {
        let (adds, mut reads) = puts_and_gets(history);
        reads.retain(|read| read.succeeded().is_some());
        let is_last = |read: &Operation| {
            Some(read.began.step) > history.healed
                && !reads.iter().any(|it| it.invoked.process == read.invoked.process && it.began > read.began)
        };
        for_some_names(&adds, |element, adds| {
            const NEVER: u64 = 40;
            // The element is there from just after the step `after`. `NEVER` lies beyond every step of a history.
            (0..=NEVER).any(|after| {
                let fits = |read: &&Operation| {
                    if read.result().contains(element) {
                        after < end(read)
                    } else {
                        !is_last(read) || read.began.step <= after
                    }
                };
                (after == NEVER || adds.iter().any(|add| add.began.step <= after))
                    && adds.iter().all(|add| after < end(add))
                    && reads.iter().all(fits)
            })
        })
    });
}

#[test]
fn a_queue_is_correct_if_each_element_has_a_source_and_a_way_out() {
    agrees_with_search(Checker::Queue, |history| {
        let (mut puts, gets) = puts_and_gets(history);
        let have_sources = for_some_names(&puts, |element, puts| {
            gets.iter().all(|get| !get.result().contains(element) || puts.iter().any(|put| put.began.step < end(get)))
        });
        puts.retain(|put| put.succeeded().is_some());
        // Each get offers one way out for each element that it returned. A get with an unknown outcome offers one for any element.
        let mut ways: Vec<(&Operation, Option<&str>)> =
            gets.iter().filter(|it| it.succeeded().is_none()).map(|it| (*it, None)).collect();
        for get in &gets {
            ways.extend(ELEMENTS.into_iter().filter(|it| get.result().contains(it)).map(|it| (*get, Some(it))));
        }
        let takes = |(put, way): (&&Operation, &usize)| match ways[*way] {
            (get, Some(element)) => element == put.argument() && put.began.step < end(get),
            (get, None) => may_swallow(get, put),
        };
        have_sources && exists(&vec![ways.len(); puts.len()], |it| are_distinct(it) && puts.iter().zip(it).all(takes))
    });
}

#[test]
fn nothing_comes_out_twice_if_each_copy_has_an_enqueue_of_its_own() {
    agrees_with_search(Checker::QueueOnce, |history| {
        ELEMENTS.into_iter().all(|element| {
            let (puts, mut gets) = puts_and_gets(history);
            gets.retain(|get| get.result().contains(element));
            // This checker allows one copy from the beginning, instead of the first enqueue.
            let later = puts.iter().filter(|put| put.argument() == element).skip(1).map(|put| put.began.step);
            let copies: Vec<u64> = later.chain([0]).collect();
            exists(&vec![copies.len(); gets.len()], |choice| {
                are_distinct(choice) && gets.iter().zip(choice).all(|(get, copy)| copies[*copy] < end(get))
            })
        })
    });
}

#[test]
fn a_queue_is_ordered_if_some_order_fits_both_of_its_ends() {
    agrees_with_search(Checker::QueueOrdered, |history| {
        let (all, gets) = puts_and_gets(history);
        let index = |get: &Operation, put: &Operation| get.result().find(put.argument());
        let mut puts = all.clone();
        puts.retain(|put| {
            put.argument() != NULL && all.iter().filter(|it| it.argument() == put.argument()).count() == 1
        });
        puts.retain(|put| gets.iter().any(|get| index(get, put).is_some()));
        let may_leave_before = |first: &Operation, second: &Operation| {
            gets.iter().filter(|get| index(get, first).is_some() || may_swallow(get, first)).any(|one| {
                gets.iter().filter(|get| index(get, second).is_some()).all(|other| {
                    if one == other { index(one, first) < index(one, second) } else { one.began.step < end(other) }
                })
            })
        };
        exists(&vec![puts.len(); puts.len()], |order| {
            let fits = |first: &Operation, second: &Operation| {
                first.began.step < end(second) && may_leave_before(first, second)
            };
            are_distinct(order) && (0..order.len()).all(|n| order[..n].iter().all(|it| fits(puts[*it], puts[order[n]])))
        })
    });
}

#[test]
fn a_bank_is_correct_if_some_transfers_lead_from_each_read_to_the_next() {
    assert_agrees(Checker::Bank, |draw| {
        let unit = ["", ".0", "e-2", "e-8", "e-18", "e30"][draw.between(0, 5) as usize];
        let reads = [(); 3].map(|()| {
            let [one, other] = [(); 2].map(|()| i128::from(draw.between(0, 6)));
            [one, other, 10 - one - other + i128::from(draw.chance(100))]
        });
        let leads = |from: [i128; 3], to: [i128; 3]| {
            (-6..=6).any(|one| (-6..=6).any(|other| [from[0] + one, from[1] + other, from[2] - one - other] == to))
        };
        let is_correct =
            reads.as_flattened().iter().all(|it| *it >= 0) && reads.windows(2).all(|it| leads(it[0], it[1]));
        let lines = reads.map(|[a, b, c]| format!("read = [{a}{unit},\"{b}{unit}\",{c}{unit}]"));
        (lines.join("; transfer 1; "), is_correct)
    });
}
