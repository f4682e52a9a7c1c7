//! Which orders of reads, answers and locks show that two requests have met.

use super::*;

const PROXY: usize = 0;
const APP: usize = 1;
const REQUEST: &[u8] = b"POST /api/coins HTTP/1.1\r\n";

/// Plays a story. `r12` is a read of the request by thread 1 of the application at descriptor 2, `a12` its answer, and `l1` a lock
/// of SQLite. With `send`, a racer is sent, and a proxy reads it and passes it on.
fn overlap(story: &str) -> (Overlap, usize) {
    let mut race = Race::default();
    let packet = |connection, hosts| Packet { connection, hosts, ports: [0; 2], way: 0, bytes: REQUEST.to_vec() };
    for word in story.split(' ') {
        let digit = |place| word.chars().nth(place).and_then(|it| it.to_digit(10));
        let sign = |race: &mut Race, host, kind| {
            let (thread, mark) = (digit(1).unwrap_or_default(), mark_of(b"POST /coins?a=/b HTTP/1.0").unwrap());
            let descriptor = Some(digit(2).map_or(race.sent as u64, u64::from));
            race.on_sign(Sign { kind, process: (host, 1), thread, descriptor, mark, period: race.period });
        };
        match word {
            "send" => {
                race.on_racer_sent();
                race.on_packet(&packet(1, [9, PROXY]), true);
                sign(&mut race, PROXY, StepKind::ReadsRequest);
                sign(&mut race, PROXY, StepKind::SendsRequest);
            }
            "hold" => race.hold(APP, HoldTarget::Message { connection: 5, peer: 2 }),
            "hold-thread" => race.hold(APP, HoldTarget::Thread(1)),
            "behind" => race.on_packet(&packet(5, [APP, 2]), false),
            "encrypted" => race.on_packet(&packet(6, [PROXY, APP]), false),
            "done" => race.on_racer_answered(true),
            "free" => race.release(),
            _ if word.starts_with('r') => sign(&mut race, APP, StepKind::ReadsRequest),
            _ if word.starts_with('l') => sign(&mut race, APP, StepKind::Lock),
            _ => sign(&mut race, APP, StepKind::Responds),
        }
    }
    let encounter = race.finish(story.contains("hold").then_some(true));
    (encounter.overlap, encounter.host)
}

#[test]
fn requests_meet_only_if_the_service_behind_the_proxy_reads_the_rival() {
    use Overlap::{Apart, BehindHold, Met, OneAtATime};
    for (what, story, expected) in [
        ("threads", "send r11 hold send r22 a22 done free a11", Met),
        ("a mutex", "send r11 hold send r22 free a11 a22", Met),
        ("a lock in an event loop", "send r11 hold send r12 free a11 a12", Met),
        ("one worker", "send r11 hold send free a11 r11 a11", OneAtATime),
        ("one worker of an unknown protocol", "send hold send encrypted free", OneAtATime),
        ("a queue", "send r11 hold send r12 free a21 a22", OneAtATime),
        ("a shared connection", "send r11 hold send r12 behind free a11 a12", BehindHold),
        ("a blocked event loop", "send r11 hold-thread send free l1 a11 r12 a12 done", OneAtATime),
        ("an event loop that waits before the step", "send r11 hold-thread send free r12 l1 a12 l1 a11", Met),
        ("a timing", "send send r11 r22 a11 a22", Met),
        ("a timing that misses", "send send r11 a11 r21 a21", Apart),
        ("a timing with one worker", "send send r11 a11 r11 a11", OneAtATime),
        ("a timing with a queue", "send send r11 r12 a21 a22", OneAtATime),
    ] {
        assert_eq!(overlap(story), (expected, APP), "{what}");
    }
}

#[test]
fn a_hold_that_was_never_reached_is_no_race() {
    assert_eq!(Race::default().finish(Some(false)).overlap, Overlap::Apart);
}

#[test]
fn requests_meet_also_if_the_first_read_ends_within_their_path() {
    let (mut race, request) = (Race::default(), b"DELETE /api/jars/0123456789abcdef HTTP/1.1\r\n");
    let mark = mark_of(&request[..PREFACE_BYTES]).expect("begins a request");
    for connection in [1, 2] {
        race.on_racer_sent();
        race.on_packet(&Packet { connection, hosts: [9, APP], ports: [0; 2], way: 0, bytes: request.to_vec() }, true);
        let (kind, descriptor) = (StepKind::ReadsRequest, Some(connection));
        race.on_sign(Sign { kind, process: (APP, 1), thread: 1, descriptor, mark, period: race.period });
    }
    assert_eq!(race.finish(None).overlap, Overlap::Met);
}
