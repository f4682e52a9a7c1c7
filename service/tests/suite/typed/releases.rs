//! A release whose entity has dropped a variant, on a real bus.

use dacapo_backends::MemoryStore;
use dacapo_core::{Position, store::Store as _};
use dacapo_service::{
    Service,
    past::{Accepted, Code, Verdict},
    typed::prelude::*,
};
use dacapo_testkit::Scratch;

use super::on_a_bus::App;
use crate::common::Bus;

/// A release whose account counts its events, and has these variants besides `Opened`.
macro_rules! release {
    ($name:ident: $($variants:tt)*) => {
        fn $name() -> Typed<impl Entity> {
            #[derive(Serialize, Deserialize)]
            enum AccountEvent { Opened, $($variants)* }

            impl Events for AccountEvent {
                const PREFIX: &str = "account-";
            }

            #[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
            struct Account(u32);

            impl Entity for Account {
                type Event = AccountEvent;

                fn apply(&mut self, _: AccountEvent) {
                    self.0 += 1;
                }
            }

            Typed::new("accounts")
                .post("/{id}", |step: &mut Step<Account>, id: Id<AccountEvent>, Json(event): Json<AccountEvent>| {
                    step.emit(&id, event);
                    Ok(Response::json(200, &()))
                })
                .put("/{id}", |step: &mut Step<Account>, id: Id<AccountEvent>| {
                    step.emit(&id.cast()?, PublicEvent::Announced);
                    Ok(Response::json(200, &()))
                })
                .get("/{id}", |step: &mut Step<Account>, id: Id<AccountEvent>| Ok(Response::json(200, step.state(&id)?)))
        }
    };
}

release!(first: Closed);
release!(renamed: Ended);
release!(with_alias: #[serde(alias = "Closed")] Ended);
release!(removed:);

/// It shares the prefix, and no release takes it.
#[derive(Serialize, Deserialize)]
enum PublicEvent {
    Announced,
}

impl Events for PublicEvent {
    const PREFIX: &str = "account-";
}

/// Lets the first release close account 1 and announce account 2. Returns what the next one says of both, and the store.
async fn after_update(next: impl Service) -> ([String; 2], MemoryStore) {
    let (store, data) = (MemoryStore::new(), Scratch::new("releases"));
    let bus = Bus::on(store.clone(), None);
    let mut former = App::start(first().strict(), &bus, &data, "former");
    former.ask("POST", "/1", "Closed").await;
    former.ask("POST", "/2", "Opened").await;
    former.ask("PUT", "/2", "").await;
    former.stop().await;
    let next = App::start(next, &bus, &data, "next");
    ([next.ask("GET", "/1", "").await, next.ask("GET", "/2", "").await], store)
}

#[tokio::test]
async fn a_release_stops_only_the_keys_that_hold_a_dropped_type() {
    for ([closed, open], _) in [after_update(renamed()).await, after_update(removed()).await] {
        assert!(closed.starts_with(r#"503 {"error":"account-1 holds Closed, which"#), "{closed}");
        assert_eq!(open, "200 1");
    }
}

#[tokio::test]
async fn a_dropped_type_stops_nothing_if_it_is_an_alias_or_retired() {
    assert_eq!(after_update(with_alias().strict()).await.0, ["200 1", "200 1"]);
    assert_eq!(after_update(renamed().strict().retired(["Closed"])).await.0, ["200 0", "200 1"]);
}

#[tokio::test]
async fn a_rehearsal_names_a_dropped_type_and_finds_a_difference() {
    let (_, store) = after_update(renamed()).await;
    let rehearse = |code: Code| {
        let found = code.rehearse(&mut *store.reader().unwrap(), Position::ZERO, &Accepted::default()).unwrap();
        let refusal = found.findings.iter().find(|finding| finding.what == "Closed: no longer folded");
        (found.warnings.iter().any(|it| it.starts_with("account-1 holds Closed")), refusal.map(|it| it.verdict))
    };
    assert_eq!(rehearse(Code::of(renamed())), (true, Some(Verdict::Different)));
    assert_eq!(rehearse(Code::of(with_alias().strict())), (false, None));
}

#[tokio::test]
async fn the_log_names_a_dropped_type() {
    let log = super::logged::Log::begin();
    after_update(with_alias()).await;
    assert!(!log.has("does not fold"));
    after_update(removed()).await;
    assert!(log.has("accounts does not fold Closed, which another of its releases folds"));
}

#[cfg(feature = "lua")]
#[tokio::test]
async fn a_script_is_warned_of_a_dropped_type_unless_it_has_retired_it() {
    use dacapo_service::lua::{LuaService, LuaSettings, Script};

    let script = |more: &str| {
        let text = format!(
            r#"bus:register("accounts")
            for _, name in ipairs({{ "Opened", "Ended" }}) do bus:add_rebuild_handler(name, function() end) end
            bus:add_route("/{{id}}", GET, function(_, _, args) return 200, redis:get(args.id) end)
            {more}"#
        );
        LuaService::load(&Script::of("accounts.lua", &text), &LuaSettings::default()).expect("loads")
    };
    let log = super::logged::Log::begin();
    after_update(script(r#"bus:retired("Closed")"#)).await;
    assert!(!log.has("does not fold"));
    after_update(script("")).await;
    assert!(log.has("accounts does not fold Closed"));
}
