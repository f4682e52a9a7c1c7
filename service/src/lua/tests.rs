//! The sandbox, and what registering a script says.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{
    CorrelationId, Data, Event, EventId, EventType, Key, NewEvent, Position, Source, Version, WallTime, trace::Check,
};
use serde_json::{Value, json};

use super::{
    LuaLimits, LuaService, LuaSettings, LuaState, Script, ScriptError, checks,
    run::{CallKind, Run},
    value,
    visible_state::VisibleState,
    vm::{CallError, Vm},
};
use crate::service::Service as _;

fn limits() -> LuaLimits {
    LuaLimits { instructions: 200_000, memory_bytes: 16 << 20, pattern_steps: 1e6, ..LuaLimits::default() }
}

/// What this code returns inside of a handler.
fn evaluated(code: &str) -> Result<Value, String> {
    evaluated_beside("return { one = 1 }", code)
}

/// Evaluates `code` in a script whose module `lib.one` has the text `module`.
fn evaluated_beside(module: &str, code: &str) -> Result<Value, String> {
    let script = Script::of("test.lua", &format!("function run() {code} end")).with_module("lib.one", module);
    result_of(&Vm::load(&script, &limits()).map_err(|error| error.to_string())?, "run")
}

/// Calls a global function as a listener.
fn result_of(vm: &Vm, function: &str) -> Result<Value, String> {
    let run = Run::new(CallKind::Listening, 7, WallTime(1_700_000_000_000_000));
    let called = vm.call(run, &mut |_| Ok(None), |lua| {
        let returned = lua.globals().get::<mlua::Function>(function)?.call::<mlua::Value>(())?;
        value::of_lua(lua, &returned)
    });
    called.result.map_err(|error| match error {
        CallError::Failed(sentence) => sentence,
        CallError::Interrupt(interrupt) => format!("{interrupt:?}"),
    })
}

fn loaded(text: &str) -> Result<LuaService, ScriptError> {
    LuaService::load(&Script::of("shop.lua", text), &LuaSettings { limits: limits(), ..LuaSettings::default() })
}

#[track_caller]
fn refused(code: &str, words: &str) {
    let sentence = evaluated(code).expect_err("it must be refused");
    assert!(sentence.contains(words), "{code}\nsays: {sentence}");
}

#[test]
fn nothing_of_the_machine_is_within_reach() {
    for name in ["io", "debug", "package", "loadstring", "string.dump", "os.getenv", "os.execute", "os.clock"] {
        assert_eq!(evaluated(&format!("return {name} == nil")), Ok(json!(true)), "{name}");
    }
    refused("return load('return 1')", "load is not available");
    refused("return dofile('/etc/passwd')", "use require");
    refused("return require 'os'", "there is no module os beside the script; there are: lib.one");
    assert_eq!(evaluated("return require('lib.one').one"), Ok(json!(1)));
}

#[test]
fn only_a_cycle_of_modules_is_called_one() {
    let twice = "pcall(require, 'lib.one') return require('lib.one')";
    assert_eq!(evaluated_beside("return false", twice), Ok(json!(false)));
    for (module, words) in [("error('no settings')", "no settings"), ("require 'lib.one'", "requires itself")] {
        let sentence = evaluated_beside(module, twice).expect_err("the module fails");
        assert!(sentence.contains(words), "{module}\nsays: {sentence}");
    }
}

#[test]
fn what_never_ends_is_ended_whatever_it_catches() {
    for code in [
        "while true do end",
        "pcall(function() while true do end end)",
        "while true do pcall(function() while true do end end) end",
        "while true do pcall(error, 'x') end",
        "xpcall(function() while true do end end, function() return 1 end)",
        "local c = coroutine.create(function() while true do end end) coroutine.resume(c)",
        "local w = coroutine.wrap(function() while true do end end) pcall(w)",
        "local t = setmetatable({}, {__index = function(t, k) while true do end end}) return t.x",
        "local function f() return f() end f()",
        "return ('x'):rep(100):gsub('.', function() while true do end end)",
        "table.sort({3, 2, 1}, function() while true do end end)",
    ] {
        refused(code, "is there an endless loop?");
    }
}

#[test]
fn a_pattern_that_would_take_for_ever_is_refused_before() {
    refused("return (('a'):rep(5000)):find('.-.-.-.-b')", "may take too long");
    refused("return (('a'):rep(40)):find(('a?'):rep(40) .. ('a'):rep(40))", "may take too long");
    refused("return (('('):rep(5000)):gsub('%b()', '')", "may take too long");
    refused("return ('b' .. ('a'):rep(5000)):gmatch('([^]%d]*)%1b')", "may take too long");
    assert_eq!(evaluated("return ('  x  '):match('^%s*(.-)%s*$')"), Ok(json!("x")));
    assert_eq!(evaluated("return (('a'):rep(5000)):find('*', 1, true) == nil"), Ok(json!(true)));
}

#[test]
fn memory_has_an_end() {
    refused("local t = {} for i = 1, 100 do t[i] = ('x'):rep(1000000) .. i end", "needs more memory");
    // What is left over afterwards still works.
    assert!(evaluated("local ok = pcall(function() return ('x'):rep(100000000) end) return ok").is_ok());
}

#[test]
fn what_leaves_lua_counts_once_for_each_reference() {
    let start = "local text, list = ('x'):rep(100000), {} for n = 1, 200 do list[n] = text end";
    for code in [
        "return list",
        "json.encode(list)",
        "bus:send('A', 'k', true, nil, list)",
        "redis:set('k', list)",
        "for n = 1, 200 do list[n] = { [text] = true } end return list",
        "local tree = {} for _ = 1, 60 do tree = { tree, tree } end return tree",
        "for n = 1, 200 do redis:set('k' .. n, { text }) end",
        "for n = 1, 200 do bus:send('A', 'k', true, nil, { text }) end",
    ] {
        refused(&format!("{start} {code}"), "needs more memory than the 16 MiB allowed");
    }
    let replaces = "for n = 1, 200 do redis:set('k', { text }) end";
    assert_eq!(evaluated(&format!("{start} {replaces}")), Ok(Value::Null));
}

#[test]
fn the_garbage_of_a_call_fails_no_later_one() {
    let text =
        "local function pages(count) local list = {} for n = 1, count do list[n] = ('x'):rep(500000) .. n end end
        function small() return #('x'):rep(4000000) end
        function large() pages(25) end
        function too_large() pages(100) end
        function caught() assert(not pcall(pages, 100)) return small() end";
    for (function, succeeds) in [("large", true), ("too_large", false), ("caught", true)] {
        let vm = Vm::load(&Script::of("test.lua", text), &limits()).expect("loads");
        assert_eq!(result_of(&vm, function).is_ok(), succeeds, "{function}");
        assert_eq!(result_of(&vm, "small"), Ok(json!(4_000_000)), "after {function}");
    }
}

#[test]
fn every_run_is_the_same() {
    let code = "local t = {} for i = 1, 50 do t['k' .. (i * 37 % 101)] = i end
                local keys = {} for k in pairs(t) do keys[#keys + 1] = k end
                return { table.concat(keys, ' '), math.random(1000), math.random(), os.time(), tostring({}), tostring(print),
                         string.format('%s', {}), next({ b = 1, a = 2 }) }";
    let first = evaluated(code).unwrap();
    assert_eq!(Ok(first.clone()), evaluated(code));
    assert!(first[0].as_str().unwrap().starts_with("k10 k100 k12 "), "{first}");
    assert_eq!(first[3], json!(1_700_000_000));
    assert_eq!(
        (&first[4], &first[5], &first[6], &first[7]),
        (&json!("table"), &json!("function"), &json!("table"), &json!("a"))
    );
    refused("return string.format('%p', {})", "shows an address");
    refused("for k in pairs({ [{}] = 1 }) do end", "has no order to walk it in");
    refused("setmetatable({}, { __gc = function() end })", "__gc");
}

#[test]
fn a_date_has_its_time() {
    let code = "return { os.time({ year = 2026, month = 1, day = 1 }), os.time({ year = 2000, month = 2, day = 29, hour = 0 }),
                         os.time({ year = 1969, month = 12, day = 31 }), os.time({ year = 2025, month = 13, day = 1.0 }),
                         os.time({ year = 2025, month = 12, day = 31, hour = 35, min = 59, sec = 60 }) }";
    assert_eq!(evaluated(code), Ok(json!([1_767_268_800, 951_782_400, -43_200, 1_767_268_800, 1_767_268_800])));
    refused("return os.time({ year = 2026, month = 'May', day = 1 })", "the field month of the date is not a whole");
}

#[test]
fn pairs_walks_lists_and_metamethods_as_one_knows_it() {
    let code = "local seen = {} for i, v in pairs({ 'a', 'b', nil, 'd' }) do seen[#seen + 1] = i .. v end
                local t = setmetatable({}, { __pairs = function() return function(_, k) if not k then return 1, 2 end end end })
                for k, v in pairs(t) do seen[#seen + 1] = k + v end
                local u = { x = 1, y = 2 } for k in pairs(u) do u[k] = nil end
                seen[#seen + 1] = next(u) == nil
                return seen";
    assert_eq!(evaluated(code), Ok(json!(["1a", "2b", "4d", 3, true])));
}

#[test]
fn sorting_is_stable() {
    let code = "local t = {} for i = 1, 300 do t[i] = { i % 7, i } end
                table.sort(t, function(a, b) return a[1] < b[1] end)
                for i = 2, 300 do
                  if t[i - 1][1] > t[i][1] or (t[i - 1][1] == t[i][1] and t[i - 1][2] > t[i][2]) then return i end
                end
                local u = { 3, 1, 2 } table.sort(u) return u";
    assert_eq!(evaluated(code), Ok(json!([1, 2, 3])));
}

#[test]
fn a_script_catches_its_own_errors_and_knows_their_line() {
    assert_eq!(evaluated("local ok, why = pcall(error, 'no', 0) return { ok, why }"), Ok(json!([false, "no"])));
    let why = "decimal.parse: \"1,5\" is not an amount with at most 2 places; write for example 12.34";
    for code in [
        "local _, why = pcall(decimal.parse, '1,5') return why",
        "local _, why = xpcall(decimal.parse, function(why) return why .. '' end, '1,5') return why",
        "local _, why = coroutine.resume(coroutine.create(decimal.parse), '1,5') return why",
    ] {
        assert_eq!(evaluated(code), Ok(json!(why)), "{code}");
    }
    assert_eq!(evaluated("return { pcall(function() return 1, 2 end) }"), Ok(json!([true, 1, 2])));
    let why = "test.lua:2: bad argument #1 to 'for iterator' (table expected, got nil)";
    for code in ["for _ in pairs(nil) do end", "local first = next(nil)"] {
        let caught = format!("local _, why = pcall(function()\n{code} end) return why");
        assert_eq!(evaluated(&caught), Ok(json!(why)), "{code}");
    }
    refused("local x = nil\nreturn x.y", "test.lua:2: attempt to index a nil value");
    refused("\n\nbus:send('T', 'k', 'yes', nil, {})", "test.lua:3: argument 3 of bus:send(type, key, implicit");
    refused("bus.send('T', 'k', true, nil, {})", "it is called with a colon");
    refused("bus:send('T', 'k', true, nil, { f = print })", "the field f is a function");
    refused("bus:send('$T', 'k', true, nil, {})", "reserved for the bus");
    refused("bus:register('x')", "must be called at the top of the script");
}

#[test]
fn an_error_names_the_line_of_the_script_whoever_raised_it() {
    for (code, words) in [
        ("\nfor _ in pairs(nil) do end", "test.lua:2: bad argument #1 to 'for iterator' (table expected, got nil)"),
        ("\nfor _ in ipairs(nil) do end", "test.lua:2: "),
        ("\ntable.sort({ 1, 'a' })", "test.lua:2: attempt to compare"),
        ("\nlocal at = string.find(nil, 'x')", "test.lua:2: bad argument #1 to 'find'"),
        ("\nlocal text = string.format('%d', 'a')", "test.lua:2: bad argument #2 to 'format'"),
        ("\ndecimal.parse('1,5')", "test.lua:2: decimal.parse: \"1,5\" is not an amount"),
        ("\nlocal n = math.random('a')", "test.lua:2: bad argument #1"),
        ("\ncoroutine.wrap(function()\ndecimal.parse('1,5') end)()", "test.lua:3: decimal.parse: "),
        // A value without a text would show its address, which differs from run to run.
        ("\nerror({ code = 4 })", "test.lua:2: the error is a table or function, which the log cannot show"),
        ("\nerror('mine')", "test.lua:2: mine"),
    ] {
        let sentence = evaluated(code).expect_err("it must be refused");
        assert!(sentence.starts_with(words), "{code}\nsays: {sentence}");
    }
    let error = loaded("bus:register('shop')\nfor _ in pairs(nil) do end").expect_err("fails").to_string();
    assert!(error.starts_with("shop.lua:2: bad argument #1"), "{error}");
}

#[test]
fn a_script_that_cannot_run_says_what_is_missing() {
    for (text, words) in [
        ("bus:register('shop', { start = 'today' })", "expected `beginning` or `now`"),
        ("", "shop.lua never calls bus:register(name)"),
        ("bus:register('shop')", "so it has nothing to do"),
        ("bus:register('shop') bus:register('shop')", "shop.lua:1: this service is registered as shop already"),
        ("local = 3", "shop.lua:1:"),
        ("bus:register('shop')\nbus:add_event_listener('T', 3)", "shop.lua:2: argument 2 of bus:add_event_listener"),
        ("bus:register('shop') bus:add_route('x', 'GET', print)", "does not begin with a slash"),
        ("bus:register('shop') bus:add_route('/x', 'FETCH', print)", "\"FETCH\" is not a method"),
        ("bus:register('shop') bus:add_route('/health_check', 'GET', print)", "is reserved"),
        ("bus:register('shop') bus:send('T', 'k', true, nil, {})", "cannot be sent before the service runs"),
        ("bus:register('shop') redis:get('k')", "state cannot be read before the service runs"),
    ] {
        let error = loaded(text).expect_err(words).to_string();
        assert!(error.contains(words), "{text}\nsays: {error}");
    }
}

#[test]
fn a_service_is_what_its_script_registers() {
    let service = loaded(
        "bus:register('shop')
         bus:add_event_listener('Ordered', function() end)
         bus:add_rebuild_handler('Paid', function() end)
         bus:add_receipt_listener('Sent', function() end)
         bus:add_route('/orders/{id}', GET, function() return HTTP_OK end)",
    )
    .unwrap();
    assert_eq!(service.name().as_str(), "shop");
    let types: Vec<String> = service.types().iter().map(ToString::to_string).collect();
    assert_eq!(types, ["Ordered", "Paid", "Sent"]);
    assert_eq!(service.routes().iter().map(|route| route.path).collect::<Vec<_>>(), ["/orders/{id}"]);
}

#[test]
fn every_status_of_http_has_its_name() {
    let code = "return { HTTP_OK, HTTP_CREATED, HTTP_BAD_REQUEST, HTTP_NOT_FOUND, HTTP_CONTINUE,
                         HTTP_NETWORK_AUTHENTICATION_REQUIRED }";
    assert_eq!(evaluated(code), Ok(json!([200, 201, 400, 404, 100, 511])));
}

#[test]
fn json_and_decimals_are_at_hand() {
    assert_eq!(
        evaluated("return json.encode({ a = 1, b = 1.5, c = { 1, 2 } })"),
        Ok(json!(r#"{"a":1,"b":1.5,"c":[1,2]}"#))
    );
    assert_eq!(evaluated("return json.decode('{\"a\": [1, 2.0]}').a"), Ok(json!([1, 2.0])));
    refused("return json.decode('{')", "not valid JSON");
    assert_eq!(
        evaluated("return { decimal.parse('12.34'), decimal.text(5), decimal.share(2500, 10, 100) }"),
        Ok(json!([1234, "0.05", 250]))
    );
}

#[test]
fn an_event_that_nobody_listens_to_costs_one_call_and_leaves_no_former_value() {
    let script = "bus:register('shop')
         local calls = 0
         bus:add_rebuild_handler('Noted', function(event_type, key)
           calls = calls + 1
           redis:set(key, calls)
         end)";
    let (service, key, noted_type) = (loaded(script).unwrap(), Key::of("k"), EventType::of("Noted"));
    assert!(service.applies_when_followed(&noted_type));
    let mut state = LuaState::default();
    for version in 1..=3 {
        let former = state.value.clone();
        service.follow(&noted(&key, version));
        service.apply(&key, &mut state, &noted(&key, version));
        assert_eq!(state.value(), Some(&json!(version)));
        assert!(former.is_none_or(|former| Arc::strong_count(&former) == 1));
    }
    let listening = loaded(&format!("{script} bus:add_event_listener('Noted', function() end)")).unwrap();
    assert!(!listening.applies_when_followed(&noted_type));
}

#[test]
fn a_rebuild_handler_that_counts_in_a_variable_is_told_with_its_line() {
    let service = loaded(
        "bus:register('shop')
         local seen = 0
         bus:add_rebuild_handler('Noted', function(event_type, key)
           seen = seen + 1
           redis:set(key, seen)
         end)",
    )
    .unwrap();
    let visible = VisibleState { key: "k".to_owned(), own: None, overlay: BTreeMap::new() };
    let (check, flaw) = checks::check_rebuild(&service, &noted(&Key::of("k"), 1), &visible);
    let flaw = flaw.expect("the second call does something else");
    assert_eq!(check, Check::SecondCall);
    assert!(flaw.starts_with("shop.lua:5: wrote k = 1, and in a second call 2: a variable of the script"), "{flaw}");
}

fn noted(key: &Key, version: u64) -> Event {
    NewEvent::new(EventId::of(format!("e-{version}")), EventType::of("Noted"), key.clone(), &version)
        .with_correlation(CorrelationId::of("c"))
        .with_source(Source::of("test"))
        .accepted(Position(version), Version(version), WallTime(0))
}

#[test]
fn a_timer_for_a_key_is_checked_where_it_is_asked_for() {
    assert_eq!(
        evaluated("bus:schedule('Due', 'k', nil, { at = os.time() + 1 }) bus:cancel('k', 'Due')"),
        Ok(Value::Null)
    );
    refused("bus:schedule('Due', 'k', {})", "options such as { after = 60 }");
    refused("bus:schedule('Due', 'k', {}, { at = 1, after = 1 })", "either `after`");
    refused("bus:schedule('Due', 'k', {}, { aftr = 1 })", "unknown field `aftr`");
    refused("bus:schedule('Due', 'k', {}, { at = os.time() * 1000 })", "check the unit");
    refused("bus:schedule('$Due', 'k', {}, { after = 1 })", "reserved for the bus");
    refused("bus:cancel('$k', 'Due')", "reserved for the bus");
}

#[test]
fn a_long_number_that_a_script_passes_on_keeps_its_digits() {
    let service = loaded(
        r#"bus:register("shop") bus:outside("psp")
        bus:add_form("Noted", function(data) return { id = data.old_id } end)
        bus:add_event_listener("Noted", function(_, key, _, data)
          if key == "saves" then redis:set(key, data) end
          bus:send("Sent", key, true, nil, { data.id, json.decode("[0.123456789012345678901]")[1], json.encode(data.id) })
          bus:schedule("Due", key, data, { after = 1 })
          bus:call("psp", key, { answer = "Paid", path = "/", segments = { data.id }, json = data })
        end)"#,
    )
    .unwrap();
    let run_on = |key| {
        let mut event = noted(&Key::of(key), 1);
        event.data = Data::from_text(r#"{"old_id":18446744073709551557}"#).unwrap();
        event.data = service.form(&event).unwrap();
        service.call_listeners(Run::idle(), &event, &mut |_| Ok(None))
    };
    let sent: Vec<String> = run_on("k").unwrap().sends.iter().map(|it| it.data.as_str().to_owned()).collect();
    assert_eq!(sent[0], r#"[18446744073709551557,0.123456789012345678901,"18446744073709551557"]"#);
    assert_eq!(sent.iter().map(|it| it.matches("18446744073709551557").count()).collect::<Vec<_>>(), [2, 1, 2]);
    assert!(run_on("saves").unwrap_err().to_string().contains("redis:set would round 18446744073709551557"));
}
