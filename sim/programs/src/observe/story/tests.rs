//! Each reader tells a known conversation, the same in any pieces and when it is pipelined, and survives garbage.

use dacapo_core::ServiceName;
use dacapo_preload::threads::mix;

use super::actions;
use crate::observe::{
    protocols::conversation::{Conversation, Protocol},
    session::Peer,
};

/// What each way sends in turn.
type Script = Vec<(usize, Vec<u8>)>;

/// Numbers below a limit, from a seed.
fn numbers(mut seed: u64) -> impl FnMut(usize) -> usize {
    move |limit| {
        seed = mix(seed);
        (seed % limit as u64) as usize
    }
}

/// The messages of each way.
fn story(script: &Script, mut piece: impl FnMut(usize) -> usize) -> [Vec<String>; 2] {
    let (mut conversation, mut all) = (Conversation::default(), Vec::new());
    for (way, bytes) in script {
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            let length = piece(rest.len());
            all.extend(conversation.feed(*way, rest.split_off(..length).unwrap()));
        }
    }
    all.extend([0, 1].map(|way| conversation.end(way)).concat());
    let (peer, mut texts) = (Peer { service: ServiceName::of("peer"), is_provider: false }, [Vec::new(), Vec::new()]);
    for mut message in all {
        let events = if message.way == 0 { peer.events(&mut message, true) } else { Vec::new() };
        texts[message.way].push(actions::for_message(&message, &events).text.trim().to_owned());
    }
    texts
}

/// From `pipelined` on, the client need not wait for replies.
fn check(script: &Script, pipelined: usize, expected: &[(&str, &str)]) {
    let (calls, replies): (Vec<_>, Vec<_>) = expected.iter().copied().unzip();
    let (expected, mut at_once) = ([calls, replies], script[..pipelined].to_vec());
    let sent = |way| script[pipelined..].iter().filter(|it| it.0 == way).flat_map(|it| it.1.clone()).collect();
    at_once.extend([0, 1].map(|way| (way, sent(way))));
    for script in [script, &at_once] {
        assert_eq!(story(script, |all| all), expected);
        assert_eq!(story(script, |_| 1), expected);
        for seed in 0..1_000 {
            let (mut below, mut damaged) = (numbers(seed), script.clone());
            assert_eq!(story(script, |all| 1 + below(all)), expected, "seed {seed}");
            let from = below(script.len());
            for _ in 0..=below(6) {
                let bytes = &mut damaged[from + below(script.len() - from)].1;
                let (at, byte) = (below(bytes.len()), [0, 1, 0xfe, 0xff, b'9', below(256) as u8][below(6)]);
                bytes.splice(at..=at, vec![byte; if below(4) == 0 { 1 + below(12) } else { 1 }]);
            }
            let [before, _] = story(&script[..from].to_vec(), |all| all);
            assert!(story(&damaged, |all| 1 + below(all))[0].starts_with(&before), "seed {seed}");
        }
    }
}

fn in_turns<T: AsRef<[u8]>>(first: usize, all: &[T]) -> Script {
    (first..).zip(all).map(|(nth, bytes)| (nth % 2, bytes.as_ref().to_vec())).collect()
}

#[test]
fn http_is_read_with_every_framing_of_a_body() {
    let script = [
        "POST /a HTTP/1.1\r\nAuthorization: Bearer abcd\r\nContent-Length: 2\r\n\r\n{}",
        "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 201 -\r\nTransfer-Encoding: chunked\r\n\r\n1\r\no\r\n1;x\r\nk\r\n0\r\n\r\n",
        "HEAD /a HTTP/1.1\r\n\r\n",
        "HTTP/1.1 200 -\r\nContent-Length: 9\r\n\r\n",
        "GET /b HTTP/1.0\r\n\r\n",
        "HTTP/1.0 500 -\r\n\r\n\0\0\0",
    ];
    let expected = [("POST /a {} (Authorization: ***)", "201 ok"), ("HEAD /a", "200"), ("GET /b", "500 (3 bytes)")];
    check(&in_turns(0, &script), 0, &expected);
}

#[test]
fn redis_is_read_with_nested_replies_and_without_its_password() {
    let script = [
        "*2\r\n$4\r\nauth\r\n$4\r\nabcd\r\n",
        "-WRONGPASS no\r\n",
        "*2\r\n$3\r\nGET\r\n$3\r\na\nb\r\n",
        "$-1\r\n",
        "*1\r\n$4\r\nEXEC\r\n",
        "*3\r\n:1\r\n*0\r\n%1\r\n+k\r\n$0\r\n\r\n",
    ];
    check(&in_turns(0, &script), 0, &[("AUTH ***", "WRONGPASS no"), ("GET a\nb", "nil"), ("EXEC", "[1, k, \"\"]")]);
}

#[test]
fn what_redis_keeps_under_the_name_of_a_secret_is_masked_both_ways() {
    let script =
        ["*4\r\n+SETEX\r\n+token:a\r\n+9\r\n+abcd\r\n", "+OK\r\n", "*3\r\n+HGET\r\n+u\r\n+password\r\n", "+abcd\r\n"];
    check(&in_turns(0, &script), 0, &[("SETEX token:a *** ***", "OK"), ("HGET u password", "***")]);
}

#[test]
fn other_text_is_read_in_lines_and_the_rest_not_at_all() {
    check(&in_turns(0, &["PASS abcd\r\n", "ok\n", "add ä", "[ä]"]), 0, &[("PASS ***", "ok"), ("add ä", "[ä]")]);
    let mut tls = Conversation::default();
    assert_eq!((tls.feed(0, b"\x16\x03\x01\n").len(), tls.protocol), (0, Protocol::Opaque));
}

#[test]
fn postgres_is_read_with_parameters_rows_and_errors() {
    let framed = |all: &[&[u8]]| -> Vec<u8> {
        all.iter().flat_map(|it| [&it[..1], &(it.len() as u32 + 3).to_be_bytes(), &it[1..]].concat()).collect()
    };
    let numeric = b"T\0\x01n\0\0\0\0\0\0\0\0\0\x06\xa4\0\0\0\0\0\0\0\x01";
    let bind = b"B\0s\0\0\x02\0\x01\0\0\0\x02\0\0\0\x04\xff\xff\xff\xf9\0\0\0\x03ann\0\x01\0\x01";
    let row: &[u8] = b"D\0\x02\0\0\0\x011\xff\xff\xff\xff";
    let script = [
        b"\0\0\0\x08\x04\xd2\x16\x2f".to_vec(),
        b"N".to_vec(),
        b"\0\0\0\x12\0\x03\0\0user\0ann\0\0".to_vec(),
        framed(&[b"R\0\0\0\0", b"ZI"]),
        framed(&[
            b"Ps\0select n from t where a = $1 and b = $2\0\0\x01\0\0\0\x17",
            bind,
            b"DP\0",
            b"E\0\0\0\0\0",
            b"S",
        ]),
        framed(&[b"1", b"2", numeric, b"D\0\x01\0\0\0\x0c\0\x02\0\0\x40\0\0\x02\0\x0c\x13\x88", b"CSELECT 1\0", b"ZI"]),
        framed(&[b"Qbegin; table t\0"]),
        framed(&[b"CBEGIN\0", row, row, row, row, b"CSELECT 4\0", b"ZT"]),
        framed(&[b"Qcommit\0"]),
        framed(&[b"ESERROR\0C40001\0Mcould not serialize\0\0", b"ZI"]),
    ];
    let expected = [
        ("log in as ann", "ok"),
        ("select n from t where a = -7 and b = 'ann'", "(-12.50)"),
        ("begin; table t", "BEGIN; 4 rows: (1, NULL) (1, NULL) (1, NULL) …"),
        ("commit", "ERROR 40001: could not serialize"),
    ];
    check(&in_turns(0, &script), 4, &expected);
}

#[test]
fn mysql_is_read_with_prepared_statements_rows_and_errors() {
    let framed = |first: u8, all: &[&[u8]]| -> Vec<u8> {
        all.iter().zip(first..).flat_map(|(it, nth)| [&[it.len() as u8, 0, 0, nth], *it].concat()).collect()
    };
    let (column, end): (&[u8], &[u8]) = (b"\x03def\0\0\0\x01n\0\x0c\0\0\0\0\0\0\x03\0\0\0\0\0", b"\xfe\0\0\0\0");
    let script = [
        framed(0, &[&[&b"\x0a8.0\0"[..], &[0xff; 20]].concat()]),
        framed(1, &[&[&[0; 32][..], b"ann\0"].concat()]),
        framed(2, &[&[0; 7]]),
        framed(0, &[b"\x16select n from t where a = ?"]),
        framed(1, &[b"\0\x01\0\0\0\x01\0\x01\0\0\0\0", column, end, column, end]),
        framed(0, &[b"\x17\x01\0\0\0\0\x01\0\0\0\0\x01\x02\0\xf9\xff"]),
        framed(1, &[b"\x01", column, end, b"\0\0\x05\0\0\0", end]),
        framed(0, &[b"\x03delete from t; select n"]),
        framed(1, &[b"\0\x02\0\x08\0\0\0", b"\x01", column, end, b"\x017", b"\xfb", end]),
        framed(0, &[b"\x03commit"]),
        framed(1, &[b"\xff\xbd\x04#40001Deadlock"]),
    ];
    let expected = [
        ("log in as ann", "ok"),
        ("prepare select n from t where a = ?", "ok"),
        ("select n from t where a = -7", "(5)"),
        ("delete from t; select n", "ok, 2 rows; (7) (NULL)"),
        ("commit", "ERROR 1213: Deadlock"),
    ];
    check(&in_turns(1, &script), 5, &expected);
}
