//! What Lua does, a script gets: 5.4, or 5.3 with the old meaning. Files that cannot be used are named.

use std::{fmt::Write as _, fs, os::unix::fs::PermissionsExt as _};

use serde_json::Value;

use crate::support::{
    Scratch, code,
    process::{bus, service},
    run, stderr,
};

/// Each piece of code is the body of a route, and must give this answer.
fn answers(test: &str, flags: &[&str], cases: &[(&str, &str)]) {
    let scratch = Scratch::new(test);
    let directory = scratch.path();
    let mut script = "\u{feff}#!/usr/bin/lua\nbus:register('s')
function large(n) local t = {} for i = 1, n do t['k' .. i] = i end return t end\n"
        .to_owned();
    for (place, (code, _)) in cases.iter().enumerate() {
        let route = format!("function(_, _, _, data) return 200, (function() {code} end)() end");
        writeln!(script, "bus:add_route('/{place}', 'POST', {route})").expect("texts take all");
    }
    fs::write(directory.join("s.lua"), script).expect("can be written");
    let bus = bus(directory);
    let service = service(directory, &bus, "s.lua", flags);
    for (place, (code, answer)) in cases.iter().enumerate() {
        let expected: Value = serde_json::from_str(answer).expect("is JSON");
        let body = r#"{"holes": [1, null, 3], "none": [], "one": [1], "big": 9007199254740993}"#;
        assert_eq!(service.ask("POST", &format!("/{place}"), body), (200, expected), "{code}");
    }
    assert_eq!(bus.events("big")[0]["data"][0], 9_007_199_254_740_995_u64);
}

const BIG: (&str, &str) = ("bus:send('T', 'big', true, nil, { data.big + 2 }) return data.big", "9007199254740993");

#[test]
fn a_script_of_today_gets_lua_5_4() {
    answers(
        "lua-54",
        &[],
        &[
            BIG,
            ("return ('123e4567-e89b-12d3-a456-426614174000'):match('%x+%-(%x+)%-%x+%-%x+%-%x+')", r#""e89b""#),
            ("return #('a  b '):rep(5000):gsub('%s+', ' '):match('^%s*(.-)%s*$')", "19999"),
            (
                "return { ('%d%%'):format(5), ('%d%%p.a.'):format(5), (pcall(string.format, '%9p', 'a')) }",
                r#"["5%", "5%p.a.", false]"#,
            ),
            (
                "local d = { year = 2024, month = 2, day = 30 } return { os.time(d), d.month, d.yday, d.wday }",
                "[1709294400, 3, 61, 6]",
            ),
            (
                "return { math.type(math.random(0)), math.random(0) ~= math.random(0), '10' + 1 }",
                r#"["integer", true, 11]"#,
            ),
            ("local sum = 0 for _, n in next, large(20000) do sum = sum + n end return sum", "200010000"),
            ("local t, n = large(20000), 0 while next(t) do t[next(t)], n = nil, n + 1 end return n", "20000"),
            (
                "local t, n = large(3000), 0 next(t) t.a = 1 for k in next, t do t[k], n = nil, n + 1 end return n",
                "3001",
            ),
            (
                "local t = large(30) next(t) t.a = 1 return { (next(t)), (next(t, 'k29')), select('#', next({})) }",
                r#"["a", "k3", 1]"#,
            ),
            (
                "return select(2, pcall(string.format, '%d', 'a'))",
                r#""bad argument #2 to 'format' (number expected, got string)""#,
            ),
            ("return select(2, pcall(json.decode, '{')):match('not valid JSON')", r#""not valid JSON""#),
            (
                "return { { 1, json.null, 3 }, { a = json.null }, data.holes }",
                r#"[[1, null, 3], {"a": null}, [1, null, 3]]"#,
            ),
            ("table.remove(data.one) return { data.one, json.list(), redis:keys('x*'), {} }", "[[], [], [], {}]"),
            ("return data.none", "[]"),
        ],
    );
}

#[test]
fn an_old_script_gets_lua_5_3() {
    answers(
        "lua-53",
        &["--old"],
        &[
            BIG,
            (
                "return { _VERSION, ('10' + 1) .. '', -'2' .. '', '6' & 3, math.pow(2, 3) }",
                r#"["Lua 5.3", "11.0", "-2.0", 2, 8]"#,
            ),
            ("return { {}, json.encode({}), 0.1 + 0.2, 4 / 2 }", r#"[[], "[]", 0.3, 2]"#),
            ("return { (pcall(math.random, 0)), utf8.len('\\u{D800}'), load('return 1')() }", "[false, 1, 1]"),
            ("return os.date('!%c %j %G-%V %%', 1609462923)", r#""Fri Jan  1 01:02:03 2021 001 2020-53 %""#),
            ("io.write('a', 1) return os.date('*t', -1).year", "1969"),
        ],
    );
}

#[test]
fn a_file_that_is_missing_and_a_folder_that_cannot_be_written_are_named() {
    let scratch = Scratch::new("lua-files");
    let directory = scratch.path();
    let bus = bus(directory);
    let says = |arguments: &[&str], words: &str| {
        let refused = run(directory, &[arguments, &["--bus", &bus.url]].concat());
        assert!(code(&refused) != 0 && stderr(&refused).contains(words), "{refused:?}");
    };
    says(&["service", "closed/s.lua"], "cannot read closed/s.lua");
    let closed = directory.join("closed");
    fs::create_dir(&closed).expect("can be made");
    fs::write(closed.join("s.lua"), "bus:register('s') bus:add_event_listener('T', print)").expect("can be written");
    says(&["service", "closed/s.lua", "--state", "sqlite:nowhere/s.db"], "nowhere/s.db");
    // Root may write anywhere.
    if !rustix::process::geteuid().is_root() {
        fs::set_permissions(&closed, fs::Permissions::from_mode(0o555)).expect("can be closed");
        says(&["service", "closed/s.lua"], "closed/s-1.state.db, since closed cannot be written");
        fs::set_permissions(&closed, fs::Permissions::from_mode(0o755)).expect("can be opened");
    }
}
