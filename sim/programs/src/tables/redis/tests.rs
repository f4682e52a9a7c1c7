//! What needs no server. `trials::learn::test_cases::loading_tests` has a real one.

use super::{wire::encoded, *};
use crate::{
    observe::Packet,
    tables::{copying::Source, logins::Accounts},
};

fn commands_of(bytes: &[u8], piece_bytes: usize) -> Vec<Command> {
    let mut clients = Clients::default();
    let packet = |piece: &[u8]| Packet { connection: 1, hosts: [0, 1], ports: [1, 2], way: 0, bytes: piece.to_vec() };
    bytes.chunks(piece_bytes).flat_map(|piece| clients.feed(&packet(piece))).collect()
}

#[test]
fn commands_keep_their_database_and_binary_names_however_they_are_split() {
    let name = b"\xff\r\n*1";
    let all: [&[&[u8]]; 5] = [
        &[b"get", name],
        &[b"select", b"3"],
        &[b"PUBLISH", b"a", b""],
        &[b"BRPOP", name, b"0"],
        &[b"FLUSHDB", b"ASYNC"],
    ];
    let bytes = all.map(encoded).concat();
    for piece_bytes in 1..=bytes.len() {
        let commands = commands_of(&bytes, piece_bytes);
        let told: Vec<_> = commands.iter().map(|it| (it.database, it.names.concat(), it.usage, it.may_write)).collect();
        let expected = [
            (0, name.to_vec(), Usage::Other, false),
            (3, name.to_vec(), Usage::Take, true),
            (3, vec![], Usage::Other, true),
        ];
        assert_eq!(told, expected);
    }
}

#[test]
fn a_connection_of_another_protocol_has_no_commands() {
    for begin in ["POST / HTTP/1.1\r\n\r\n", "*\0\0\0", "*99999999999999999999\r\n", "*1\r\n$-1\r\n"] {
        assert_eq!(commands_of(&[begin.as_bytes(), &encoded(&[b"GET", b"a"])].concat(), begin.len()), []);
    }
}

#[test]
fn passwords_come_from_arguments_configuration_and_urls() {
    let mut accounts = Accounts::default();
    accounts.of_others.add("CACHE", "redis://:c%40@cache/1");
    let logins = Logins::of(&accounts, "redis-server --requirepass 'a a'\n# requirepass no\nuser ann on >b ~*");
    assert_eq!(format!("{logins:?}"), r#"Logins([[], ["a a"], ["ann", "b"], [""], ["c@"]])"#);
}

#[test]
fn a_damaged_table_is_no_fixture() {
    let server = Address { host: "cache-0".to_owned(), port: USUAL_PORT };
    let mut table = server.key_table(&Key { database: 0, name: b"a".to_vec() }, None, None);
    assert!(KeyFixture::of(&Source::all(&[&table])[0]).is_some());
    table.rows[0][1] = "hash".into();
    assert!(KeyFixture::of(&Source::all(&[&table])[0]).is_none());
}
