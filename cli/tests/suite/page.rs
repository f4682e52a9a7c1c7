//! The bank's page as people meet it: in real browsers, on the demo, with the services, the bus and its file behind it.
//! Also the viewer beside the demo, and the bus's page for parked lanes.

mod demo;
mod order;
mod parked;
mod person;
mod questions;
mod theft;
mod workflows;

use std::time::Duration;

use demo::{Demo, fold};
use person::Person;
use serde_json::{Value, json};

use crate::support::{
    self, Scratch,
    browser::{Browser, WIDTHS},
};

/// Runs a story with as many browsers as it has people, if there is a browser.
fn with_people<const N: usize>(test: &str, story: impl AsyncFnOnce(&Scratch, [Browser; N])) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let scratch = Scratch::new(test);
    runtime.block_on(async {
        let mut browsers = Vec::new();
        for number in 0..N {
            let Some(mut browser) = Browser::start(&scratch.path().join(format!("profile-{number}"))).await else {
                return;
            };
            browser.look(1_280, 900, false).await;
            browsers.push(browser);
        }
        let browsers = browsers.try_into().unwrap_or_else(|_| unreachable!("there are N of them"));
        story(&scratch, browsers).await;
    });
}

#[test]
fn a_person_sees_what_becomes_of_everything_that_they_ask_for() {
    with_people("page-paths", async |scratch, [browser]| {
        let demo = Demo::start(scratch.path(), &["--customers", "0"]);
        let mut ada = Person::sign_up(browser, &demo, "ada").await;
        ada.browser.keep("bank-empty").await;

        // With keys alone: the field of the only thing to do, and what comes next.
        ada.browser.press("o").await;
        ada.type_text("Everyday").await;
        ada.browser.press("Enter").await;
        ada.until("document.querySelector('[data-id=c101-everyday] .balance')").await;
        // What one does next. The account itself may be seen before the answer to what opened it.
        ada.until("document.querySelector('#tab-deposit').checked").await;
        ada.submit("deposit", &[("amount", "£1,000.50")]).await;
        ada.balance("c101-everyday", "£1,000.50").await;
        ada.submit("open", &[("name", "Holidays")]).await;
        ada.until("document.querySelector('[data-id=c101-holidays] .balance')").await;

        // Accepted; the money and the entry are there without a reload.
        ada.submit(
            "pay",
            &[("account", "c101-everyday"), ("to", "c101-holidays"), ("amount", "250"), ("reference", "for the sea")],
        )
        .await;
        ada.balance("c101-everyday", "£750.50").await;
        ada.balance("c101-holidays", "£250.00").await;
        ada.until(
            "document.querySelector('.order[data-status=accepted] .title')?.textContent === '£250.00 to c101-holidays'",
        )
        .await;
        // Paying oneself earns nothing.
        ada.submit("pay", &[("account", "c101-everyday"), ("to", "c101-holidays"), ("amount", "45")]).await;
        ada.balance("c101-everyday", "£705.50").await;
        // Rejected, and why.
        ada.submit("pay", &[("account", "c101-everyday"), ("to", "c101-holidays"), ("amount", "5000")]).await;
        ada.until("document.querySelector('.order[data-status=rejected] .sentence')?.textContent.includes('not enough money')").await;
        ada.submit("withdraw", &[("account", "c101-holidays"), ("amount", "999")]).await;
        ada.until("[...document.querySelectorAll('#deed-withdraw .wrong')].some(p => !p.hidden && p.textContent.includes('not enough'))").await;
        ada.submit("withdraw", &[("account", "c101-holidays"), ("amount", "0.50")]).await;
        ada.balance("c101-holidays", "£294.50").await;
        ada.submit("pay", &[("account", "c101-everyday"), ("to", "nobody-at-all"), ("amount", "1")]).await;
        ada.until("[...document.querySelectorAll('.order .sentence')].some(p => p.textContent.includes('no account nobody-at-all'))").await;
        // What is no amount never leaves the page.
        ada.submit("deposit", &[("account", "c101-everyday"), ("amount", "lots")]).await;
        ada.until("document.querySelector('#deposit-amount').getAttribute('aria-invalid') === 'true'").await;
        ada.until("document.querySelector('[data-f=total]').textContent === '£1,000.00'").await;

        ada.submit(
            "pay",
            &[("account", "c101-everyday"), ("to", "c101-holidays"), ("amount", "5.50"), ("reference", "an ice")],
        )
        .await;
        ada.balance("c101-everyday", "£700.00").await;

        looks_right(&mut ada).await;
        reducers_are_pure(&mut ada).await;

        let to_viewer = format!("[...document.querySelectorAll('[href^=\"{}\"]')]", demo.viewer.trim_end_matches('/'));
        let links =
            ada.browser.eval(&format!("{to_viewer}.map((link) => link.parentNode.textContent.slice(0, 17))")).await;
        assert_eq!(links, json!(["Not for customers"]));

        // Out, and in again; not with another password.
        ada.browser.go(&demo.page).await;
        ada.live().await;
        ada.follow("document.querySelector('form[action=\"/log-out\"] button').click()").await;
        ada.enter("/log-in", "ada", "not her password").await;
        let told = ada.browser.eval("document.querySelector('[role=alert]').textContent").await;
        assert_eq!(told, json!("Wrong name or password."));
        ada.enter("/log-in", "ada", person::PASSWORD).await;
        ada.balance("c101-everyday", "£700.00").await;
        assert_eq!(ada.browser.errors_but(&["401"]), Vec::<String>::new());
    });
}

/// Everything has a name, nothing is cut off on a phone, and both themes are there.
async fn looks_right(ada: &mut Person) {
    let unnamed = "[...document.querySelectorAll('input:not([type=hidden]), select, button, a')]
        .filter(e => !(e.labels?.length || e.textContent.trim() || e.getAttribute('aria-label'))).map(e => e.outerHTML)";
    assert_eq!(ada.browser.eval(unnamed).await, json!([]));
    let order = "[...document.querySelectorAll('[tabindex]')].filter(e => e.tabIndex > 0).length";
    assert_eq!(ada.browser.eval(order).await, json!(0), "focus goes where the page reads");
    assert!(
        ada.browser.eval("document.querySelectorAll('[aria-live], [role=status], [role=alert]').length").await.as_u64()
            > Some(3)
    );
    for (width, dark) in [(1_280, false), (1_280, true), (360, false), (360, true)] {
        ada.browser.look(width, 900, dark).await;
        let widest = ada.browser.eval("document.documentElement.scrollWidth").await;
        assert!(widest.as_u64() <= Some(u64::from(width)), "{widest} at {width}");
        // Sentences repeat what somebody typed, which may have no place to break it.
        let told = "(() => { const places = [...document.querySelectorAll('#outcome, .order .sentence')]; \
            const texts = places.map((one) => one.textContent); \
            for (const one of places) one.textContent = 'x'.repeat(64); \
            const widest = document.documentElement.scrollWidth; \
            places.forEach((one, at) => { one.textContent = texts[at]; }); return widest; })()";
        let widest = ada.browser.eval(told).await;
        assert!(widest.as_u64() <= Some(u64::from(width)), "{widest} at {width} with long sentences");
        ada.browser.keep(&format!("bank-{width}-{}", if dark { "dark" } else { "light" })).await;
    }
    // Those of the README: `DACAPO_UPDATE_README=1 tools/test --all dacapo page::` makes them anew.
    ada.browser.eval("document.activeElement.blur()").await;
    ada.browser.press("1").await;
    ada.browser.press("p").await;
    ada.browser.eval("document.activeElement.blur()").await;
    ada.until("document.querySelector('#statement-title').textContent === 'Everyday'").await;
    for (name, dark) in [("bank-light", false), ("bank-dark", true)] {
        ada.browser.look(1_120, 860, dark).await;
        ada.browser.picture(name).await;
    }
    ada.browser.look(1_280, 900, false).await;
    let paper = "getComputedStyle(document.body).backgroundColor";
    let light = ada.browser.eval(paper).await;
    ada.browser.eval("document.activeElement.blur()").await;
    ada.browser.press("t").await;
    ada.until(&format!("{paper} !== {light}")).await;
    ada.browser.press("?").await;
    ada.until("document.querySelector('#keys').open").await;
    ada.browser.eval("document.querySelector('#keys').close()").await;
}

/// The page's one state changes by reducers alone: they leave the former state as it was, take the same news twice
/// without harm, and write money as the server does.
async fn reducers_are_pure(ada: &mut Person) {
    let script = "(async () => {
        const { reduce, nothing, underWay, pounds, amount } = await import('/bank.js');
        const freeze = (value) => { if (value && typeof value === 'object') { Object.values(value).forEach(freeze); Object.freeze(value); } return value; };
        const entry = (position, balance) => ({ position, change: 'entry', account: 'a-x', balance, entry: { position, balance, pence: 5, request: `r${position}` } });
        const account = { id: 'a-x', name: 'X', balance: 0, points: 0, entries: [], more: false };
        let state = reduce(freeze(nothing), { type: 'told', position: 4, accounts: [account], payments: [] });
        state = reduce(freeze(state), { type: 'asked', ask: { request: 'r6', deed: 'withdraw', account: 'a-x', pence: 5 } });
        const out = underWay(state, 'a-x').out;
        const news = { type: 'news', position: 7, news: [entry(5, 10), entry(6, 5)] };
        state = reduce(freeze(state), news);
        const once = JSON.stringify(state);
        state = reduce(freeze(state), news);
        const late = reduce(freeze(state), { type: 'answered', request: 'r6', outcome: { outcome: 'accepted', position: 6, sentence: '' } });
        let strange = '';
        try { reduce(state, { type: 'no such thing' }); } catch (error) { strange = error.message; }
        return { out, same: JSON.stringify(state) === once, balance: state.accounts[0].balance, entries: state.accounts[0].entries.length,
            asks: late.asks.length, position: state.position, strange, pounds: [0, 5, 99999, 123456789].map(pounds),
            amounts: ['12', '12.5', '£1,234.50', '.5', '', '0', '1.234', '1e3', '-1'].map(amount) };
    })()";
    let expected = json!({
        "out": 5, "same": true, "balance": 5, "entries": 2, "asks": 0, "position": 7, "strange": "no such action: no such thing",
        "pounds": ["£0.00", "£0.05", "£999.99", "£1,234,567.89"],
        "amounts": [1_200, 1_250, 123_450, 50, null, null, null, null, null],
    });
    assert_eq!(ada.browser.eval(script).await, expected);
}

/// What a person types: what it stands for is read by the page and by the server alike.
const AMOUNTS: &str = include_str!("../../../bank/web/tests/amounts.json");

#[test]
fn an_amount_is_shown_before_it_leaves_and_the_page_reads_it_as_the_server_does() {
    with_people("page-amounts", async |scratch, [browser]| {
        let demo = Demo::start(scratch.path(), &["--customers", "0"]);
        let mut ada = Person::with_account(browser, &demo, "ada", "500").await;
        let table: Value = serde_json::from_str(AMOUNTS).expect("is JSON");
        let script = format!(
            "import('/bank.js').then(({{ readAmount }}) => {AMOUNTS}.map(({{ typed }}) => {{
               const {{ pence, wrong }} = readAmount(typed); return {{ typed, read: pence ?? wrong }}; }}))"
        );
        assert_eq!(ada.browser.eval(&script).await, table);

        ada.browser.eval("document.querySelector('#tab-withdraw').checked = true").await;
        let button = "document.querySelector('#deed-withdraw button.primary').textContent";
        for (typed, shown) in [("12,50", "Withdraw £12.50"), ("1.234", "Withdraw"), ("1 234,5", "Withdraw £1,234.50")]
        {
            ada.browser.eval("document.querySelector('#withdraw-amount').select()").await;
            ada.browser.eval("document.querySelector('#withdraw-amount').focus()").await;
            ada.type_text(typed).await;
            ada.until(&format!("{button} === '{shown}'")).await;
        }
        ada.browser.keep("bank-amount").await;
        // What can be read in two ways stays here, and the page says which ones.
        ada.submit("withdraw", &[("amount", "1.234")]).await;
        let told = "document.querySelector('#deed-withdraw .wrong').textContent.includes('Write 1,234.00 or 1.23')";
        ada.until(told).await;
        ada.submit("withdraw", &[("amount", "12,50")]).await;
        ada.balance("c101-everyday", "£487.50").await;
        ada.until(&format!("{button} === 'Withdraw'")).await;
        ada.submit("deposit", &[("amount", "0,99")]).await;
        ada.balance("c101-everyday", "£488.49").await;
        assert_eq!(fold(&demo, "c101-everyday").await, 48_849);
        assert_eq!(ada.browser.errors(), Vec::<String>::new());

        // Names and passwords, and the file that they are in.
        ada.follow("document.querySelector('form[action=\"/log-out\"] button').click()").await;
        ada.enter("/log-in", " Ada\u{a0}", &format!("{} ", person::PASSWORD)).await;
        ada.balance("c101-everyday", "£488.49").await;
        let mut demo = demo;
        demo.end_quietly();
        let beside = scratch.path().join("demo.web.db-wal");
        assert!(scratch.path().join("demo.web.db").exists() && !beside.exists(), "names and passwords are in one file");
    });
}

#[test]
fn a_page_that_was_open_while_a_backup_was_restored_shows_what_the_restored_log_holds() {
    with_people("page-restore", async |scratch, [first, second]| {
        let mut demo = Demo::start(scratch.path(), &["--customers", "0"]);
        let mut ada = Person::with_account(first, &demo, "ada", "500").await;
        let mut bob = Person::with_account(second, &demo, "bob", "100").await;
        let backup = support::run(scratch.path(), &["backup", "--db", "demo.db", "--output", "backup.db"]);
        assert_eq!(support::code(&backup), 0, "{backup:?}");
        ada.submit("deposit", &[("amount", "99")]).await;
        ada.balance("c101-everyday", "£599.00").await;
        let known = ada.browser.eval("fetch('/init').then(answer => answer.json())").await["position"].clone();

        ada.browser.offline(true).await;
        demo.end_quietly();
        demo.put_in_place("backup.db");
        demo.restart();
        // The restored log grows beyond what the page has seen of the other one.
        bob.live().await;
        for pounds in 1..=4 {
            bob.submit("deposit", &[("amount", "1")]).await;
            bob.balance("c102-everyday", &format!("£{}.00", 100 + pounds)).await;
        }
        let now = bob.browser.eval("fetch('/init').then(answer => answer.json())").await["position"].clone();
        assert!(now.as_u64() > known.as_u64(), "{now} and {known}");
        ada.browser.offline(false).await;
        ada.balance("c101-everyday", "£500.00").await;
        ada.until("document.querySelectorAll('.entry').length === 1").await;
        assert_eq!(fold(&demo, "c101-everyday").await, 50_000);
    });
}

#[test]
fn two_people_pay_each_other_and_see_it_at_once_and_nothing_else_of_each_other() {
    with_people("page-two", async |scratch, [first, second]| {
        let demo = Demo::start(scratch.path(), &["--customers", "1"]);
        let mut ada = Person::with_account(first, &demo, "ada", "500").await;
        let mut bob = Person::with_account(second, &demo, "bob", "100").await;
        ada.submit("pay", &[("to", "c102-everyday"), ("amount", "120"), ("reference", "rent")]).await;
        bob.balance("c102-everyday", "£220.00").await;
        ada.balance("c101-everyday", "£380.00").await;
        ada.browser.shows("[data-id=c101-everyday] .points", "1,200 nectar points").await;
        bob.submit("pay", &[("to", "c101-everyday"), ("amount", "20")]).await;
        ada.balance("c101-everyday", "£400.00").await;
        bob.until("document.querySelector('.entry .title').textContent === 'To c101-everyday'").await;
        ada.until(
            "[...document.querySelectorAll('.entry .title')].some(title => title.textContent === 'From bob (c102-everyday)')",
        )
        .await;

        // What the pages were told, frame by frame, and what they may ask for.
        for (one, other, secrets) in [(&mut ada, "c102", [22_000, 20_000]), (&mut bob, "c101", [38_000, 40_000])] {
            let told = one.browser.frames().await;
            assert!(told.iter().any(|frame| frame["kind"] == "news"), "{told:?}");
            let init: Value = one.browser.eval("fetch('/init').then(answer => answer.json())").await;
            let everything = json!([init, told]);
            let numbers = numbers(&everything);
            let everything = everything.to_string();
            for secret in secrets {
                assert!(!numbers.contains(&secret), "what {other} holds is told: {everything}");
            }
            assert!(!everything.contains("customer-"), "a stranger is told of: {everything}");
            assert!(!everything.contains(&format!("\"id\":\"{other}-everyday\"")), "{everything}");
            let page =
                one.browser.eval(&format!("fetch('/accounts/{other}-everyday').then(answer => answer.status)")).await;
            assert_eq!(page, json!(404));
            let stolen = one.send("withdraw", &json!({"account": format!("{other}-everyday"), "amount": "1"})).await;
            assert_eq!((&stolen["outcome"], &stolen["reason"]), (&json!("rejected"), &json!("account")));
            let stolen =
                json!({"account": format!("{other}-everyday"), "to": format!("{}-everyday", one.name), "amount": "1"});
            assert_eq!(one.send("pay", &stolen).await["outcome"], json!("rejected"));
        }
        ada.balance("c101-everyday", "£400.00").await;
        bob.balance("c102-everyday", "£200.00").await;
        assert_eq!(bob.browser.errors_but(&["404"]), Vec::<String>::new());
    });
}

/// All the numbers in it. As texts they could be part of a time.
fn numbers(value: &Value) -> Vec<i64> {
    match value {
        Value::Array(items) => items.iter().flat_map(numbers).collect(),
        Value::Object(fields) => fields.values().flat_map(numbers).collect(),
        other => other.as_i64().into_iter().collect(),
    }
}

#[test]
fn a_page_that_was_cut_off_is_told_what_it_missed_and_a_payment_sent_meanwhile_happens_once() {
    with_people("page-cut", async |scratch, [first, second]| {
        let mut demo = Demo::start(scratch.path(), &["--customers", "0"]);
        let mut ada = Person::with_account(first, &demo, "ada", "500").await;
        let mut bob = Person::with_account(second, &demo, "bob", "100").await;
        ada.submit("pay", &[("to", "c102-everyday"), ("amount", "1")]).await;
        ada.balance("c101-everyday", "£499.00").await;
        bob.balance("c102-everyday", "£101.00").await;

        // The power goes. Both ask for something all the same; Bob's network is gone as well.
        demo.kill();
        ada.until("document.querySelector('#line').dataset.line === 'lost'").await;
        ada.submit("pay", &[("to", "c102-everyday"), ("amount", "30"), ("reference", "in the dark")]).await;
        ada.until(
            "document.querySelector('.order[data-status=pending] .title')?.textContent === '£30.00 to c102-everyday'",
        )
        .await;
        ada.until("document.querySelector('[data-id=c101-everyday] .pending').textContent.includes('−£30.00')").await;
        ada.browser.shows("#outcome[data-outcome=pending]", "£30.00 to c102-everyday: not sent").await;
        bob.browser.offline(true).await;
        bob.browser.frames().await;
        demo.restart();
        ada.balance("c101-everyday", "£469.00").await;
        ada.submit("pay", &[("to", "c102-everyday"), ("amount", "2"), ("reference", "while you were away")]).await;
        ada.balance("c101-everyday", "£467.00").await;
        bob.browser.offline(false).await;
        bob.balance("c102-everyday", "£133.00").await;

        // Bob's page received what it had missed, and nothing else.
        let told = bob.browser.frames().await;
        let told: Vec<&Value> =
            told.iter().filter(|frame| frame["kind"] == "news" || frame["kind"] == "state").collect();
        assert!(told.iter().all(|frame| frame["kind"] == "news"), "{told:?}");
        let entries: usize = told.iter().map(|frame| frame["news"].as_array().map_or(0, Vec::len)).sum();
        assert_eq!(entries, 2, "{told:?}");
        bob.until("document.querySelectorAll('.entry').length === 4").await;
        assert_eq!(fold(&demo, "c101-everyday").await, 46_700, "the payment that was sent in the dark happened once");
        assert_eq!(fold(&demo, "c102-everyday").await, 13_300);
    });
}

#[test]
fn every_service_s_state_is_destroyed_while_customers_are_at_work_and_all_balances_are_right_again() {
    with_people("page-chaos", async |scratch, [first, second]| {
        let mut demo = Demo::start(scratch.path(), &["--customers", "3", "--chaos", "--chaos-seed", "7"]);
        let mut ada = Person::with_account(first, &demo, "ada", "500").await;
        let mut bob = Person::with_account(second, &demo, "bob", "500").await;
        for round in 1..=3 {
            ada.submit("pay", &[("to", "c102-everyday"), ("amount", "10")]).await;
            bob.submit("pay", &[("to", "c101-everyday"), ("amount", "4")]).await;
            if round == 1 {
                ada.browser.eval("document.querySelector('form[data-deed=destroy]').requestSubmit()").await;
                ada.until("/deleted|killed|delayed|cut/.test(document.querySelector('#weather .fault').textContent)")
                    .await;
            }
            // The page tells the latest fault alone, and the next one may come at once: the answer is what counts.
            assert!(ada.chaos("destroy").await.contains("the state of all services was deleted"));
            ada.submit("pay", &[("to", "c102-everyday"), ("amount", "1")]).await;
            let (of_ada, of_bob) = (50_000 - 700 * round, 50_000 + 700 * round);
            ada.balance("c101-everyday", &format!("£{}.00", of_ada / 100)).await;
            bob.balance("c102-everyday", &format!("£{}.00", of_bob / 100)).await;
        }
        ada.browser.keep("bank-chaos").await;
        // A page that is opened now is made from the state that was made again.
        for (person, account, pence) in [(&mut ada, "c101-everyday", 47_900), (&mut bob, "c102-everyday", 52_100)] {
            person.browser.go(&demo.page).await;
            person.balance(account, &format!("£{}.00", pence / 100)).await;
            assert_eq!(fold(&demo, account).await, pence);
        }
        let audit = ada.browser.eval("fetch('/audit').then(answer => answer.json())").await;
        assert_eq!(audit["sound"], json!(true), "{audit}");
        let concluded = demo.end();
        assert_eq!(concluded["sound"], json!(true), "{concluded}");
    });
}

#[test]
fn a_payment_that_is_held_up_stays_pending_and_its_outcome_is_seen_without_a_reload() {
    with_people("page-pending", async |scratch, [browser]| {
        let demo = Demo::start(scratch.path(), &["--customers", "0", "--chaos", "--chaos-seed", "7"]);
        let mut ada = Person::with_account(browser, &demo, "ada", "500").await;
        ada.submit("open", &[("name", "Holidays")]).await;
        ada.until("document.querySelector('[data-id=c101-holidays] .balance')").await;
        // Whoever reloads loses this.
        ada.browser.eval("globalThis.sameDocument = true").await;

        ada.browser.eval("document.querySelector('form[data-deed=hold]').requestSubmit()").await;
        // Nothing else goes wrong meanwhile, so this stays to be read.
        ada.until("document.querySelector('#weather .fault').textContent.includes('payments are paused')").await;
        for (amount, reference) in [("120", "rent"), ("9000", "a boat")] {
            let order =
                [("account", "c101-everyday"), ("to", "c101-holidays"), ("amount", amount), ("reference", reference)];
            ada.submit("pay", &order).await;
        }
        ada.until("document.querySelectorAll('.order[data-status=pending]').length === 2").await;
        let under_way =
            "document.querySelector('[data-id=c101-everyday] .pending').textContent === '−£9,120.00 pending'";
        ada.until(under_way).await;
        // Who is to get it is told when it is decided.
        ada.until("document.querySelector('[data-id=c101-holidays] .pending').hidden").await;
        ada.browser.keep("bank-pending").await;
        // Nothing is decided while nobody decides, and what is on its way is no money yet.
        ada.browser.stays(under_way, Duration::from_millis(2_500)).await;
        ada.balance("c101-everyday", "£500.00").await;
        assert_eq!(fold(&demo, "c101-everyday").await, 50_000);

        assert!(ada.chaos("hold").await.contains("payments continue"));
        ada.until(
            "document.querySelector('.order[data-status=accepted] .title')?.textContent === '£120.00 to c101-holidays'",
        )
        .await;
        ada.until("document.querySelector('.order[data-status=rejected] .sentence')?.textContent.includes('not enough money')")
            .await;
        ada.until("document.querySelector('[data-id=c101-everyday] .pending').hidden").await;
        ada.balance("c101-everyday", "£380.00").await;
        ada.balance("c101-holidays", "£120.00").await;
        assert_eq!(ada.browser.eval("globalThis.sameDocument").await, json!(true), "it was told, not loaded again");
    });
}

/// What stands in the form to pay.
const TYPED: &str = "['to', 'amount', 'reference'].map((name) => document.querySelector(`#pay-${name}`).value)";

#[test]
fn a_late_decision_replaces_the_notice_and_a_rejection_leaves_the_form_filled() {
    with_people("page-late", async |scratch, [browser]| {
        let demo = Demo::start(scratch.path(), &["--customers", "0", "--chaos", "--chaos-seed", "7"]);
        let mut ada = Person::with_account(browser, &demo, "ada", "500").await;
        ada.submit("open", &[("name", "Sea")]).await;
        ada.browser.shows("#outcome", "Sea is open").await;
        let orders = [
            ("5", "£5.00 sent to c101-sea.", ["", "", ""]),
            ("900", "not enough money", ["c101-sea", "900", "a boat"]),
        ];
        for (width, (amount, notice, left)) in WIDTHS.into_iter().zip(orders) {
            ada.browser.look(width, 900, false).await;
            assert!(ada.chaos("hold").await.contains("payments are paused"));
            ada.submit(
                "pay",
                &[("account", "c101-everyday"), ("to", "c101-sea"), ("amount", amount), ("reference", "a boat")],
            )
            .await;
            ada.browser.shows("#outcome", "is being processed").await;
            assert!(ada.chaos("hold").await.contains("payments continue"));
            ada.browser.shows("#outcome", notice).await;
            assert_eq!(ada.browser.eval(TYPED).await, json!(left));
            ada.browser.keep(&format!("late-{width}")).await;
        }
        ada.browser.go(&format!("{}audit", demo.page)).await;
        ada.browser.shows("h1", "Everything adds up").await;
        ada.browser.fits("h1").await;
        ada.browser.keep("audit").await;
    });
}

#[test]
fn everything_but_the_live_changes_works_without_script() {
    with_people("page-plain", async |scratch, [mut browser]| {
        let demo = Demo::start(scratch.path(), &["--customers", "0"]);
        browser.call("Emulation.setScriptExecutionDisabled", json!({"value": true})).await;
        browser.go(&demo.page).await;
        let mut eve = Person::new(browser, "eve");
        eve.enter("/sign-up", "eve", person::PASSWORD).await;
        eve.post("open", &[("name", "Purse")]).await;
        eve.post("deposit", &[("amount", "20")]).await;
        assert!(eve.text("#outcome").await.contains("£20.00 deposited into Purse"));
        eve.post("withdraw", &[("amount", "5.5")]).await;
        assert_eq!(eve.text("[data-id=c101-purse] .balance").await, "£14.50");
        assert_eq!(eve.text(".entry .title").await, "Withdrawal");
        eve.post("pay", &[("to", "nobody-x"), ("amount", "1")]).await;
        assert!(eve.text("#outcome").await.contains("There is no account nobody-x"));
        assert!(eve.text(".order").await.contains("rejected"));
        assert_eq!(eve.browser.eval(TYPED).await, json!(["nobody-x", "1", ""]));
        eve.browser.keep("bank-without-script").await;
    });
}
