//! Turns a *poll*, a read that a test repeats until something is done, into a wait. The wait belongs to the change before the poll,
//! so that it remains in a trial which lacks the read.

use std::{collections::BTreeMap, ops::RangeInclusive};

use super::Exchange;
use crate::{
    script::Answer,
    trials::learn::{gist::Gist, routes},
};

/// The time between two reads of a poll. With a longer gap, the test is more likely waiting for something to expire.
const INTERVAL_US: RangeInclusive<u64> = 5_000..=10_000_000;

/// At least this many equal reads are a poll, even without any pause.
const HASTY_READS_MIN: usize = 4;

/// Merges the consecutive reads of each poll into one. Each exchange comes with how long the test polls after its response.
pub(crate) fn as_waits(exchanges: Vec<Exchange>, reads: &[bool]) -> Vec<(Exchange, u64)> {
    let waits = waits_us(&exchanges, reads);
    let mut groups: Vec<Vec<(Exchange, u64)>> = Vec::new();
    for ((exchange, wait_us), is_read) in exchanges.into_iter().zip(waits).zip(reads) {
        match groups.last_mut() {
            Some(group) if *is_read && repeats(&exchange, &group[group.len() - 1].0) => group.push((exchange, wait_us)),
            _ => groups.push(vec![(exchange, wait_us)]),
        }
    }
    let mut kept = Vec::new();
    for group in groups {
        if is_poll(&group.iter().map(|(exchange, _)| exchange).collect::<Vec<_>>()) {
            kept.extend(group.into_iter().map(|(exchange, _)| exchange).reduce(merged).map(|read| (read, 0)));
        } else {
            kept.extend(group);
        }
    }
    kept
}

/// For each change, how long the test repeats a read after it, if that read is a poll whose response changes. Otherwise 0.
fn waits_us(exchanges: &[Exchange], reads: &[bool]) -> Vec<u64> {
    let (mut repeated, mut last_change) = (BTreeMap::<_, Vec<&Exchange>>::new(), None);
    for (at, exchange) in exchanges.iter().enumerate() {
        // A fixture begins a new test case, whose reads do not wait for an earlier change.
        last_change.take_if(|_| exchange.context.fixture.is_some());
        if !reads[at] {
            last_change = Some(at);
        } else if let Some(change) = last_change {
            repeated.entry((change, key_of(exchange))).or_default().push(exchange);
        }
    }
    let mut waits = vec![0; exchanges.len()];
    for ((change, _), reads) in repeated {
        let [first, .., last] = reads[..] else { continue };
        if is_poll(&reads) && Gist::of(&Answer::of(&first.answer)) != Gist::of(&Answer::of(&last.answer)) {
            waits[change] = last.sent_us.saturating_sub(exchanges[change].answered_us).max(waits[change]);
        }
    }
    waits
}

fn is_poll(reads: &[&Exchange]) -> bool {
    let [first, second, ..] = reads else { return false };
    reads.len() >= HASTY_READS_MIN || INTERVAL_US.contains(&second.sent_us.saturating_sub(first.answered_us))
}

fn key_of(Exchange { service, request, .. }: &Exchange) -> (&str, &str, &str, String) {
    let body = routes::without_envelope(String::from_utf8_lossy(&request.body).into_owned());
    (service.as_str(), &request.method, &request.target, body)
}

/// Whether the same client sends the same request again, with the cookies that the earlier response has renewed.
fn repeats(later: &Exchange, earlier: &Exchange) -> bool {
    let mut jar = cookies(earlier);
    let renewed = earlier.answer.headers.iter().filter(|(name, _)| name == "set-cookie");
    jar.extend(renewed.filter_map(|(_, cookie)| cookie.split(';').next()?.split_once('=')));
    let [own, others] = [later, earlier]
        .map(|it| it.request.headers.iter().filter(|(name, _)| name != "cookie" && name != "content-length"));
    later.context.fixture.is_none() && key_of(later) == key_of(earlier) && cookies(later) == jar && own.eq(others)
}

fn cookies(exchange: &Exchange) -> BTreeMap<&str, &str> {
    let header = exchange.request.header("cookie").unwrap_or_default();
    header.split(';').filter_map(|pair| pair.trim().split_once('=')).collect()
}

/// The earlier request at the later time, with the later response and the cookies of both.
fn merged(mut earlier: Exchange, mut later: Exchange) -> Exchange {
    earlier.context.polls.push(later.context.number);
    later.answer.headers.splice(..0, earlier.answer.headers.into_iter().filter(|(name, _)| name == "set-cookie"));
    Exchange { request: earlier.request, context: earlier.context, ..later }
}
