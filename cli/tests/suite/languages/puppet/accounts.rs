//! The puppet's service.

use std::time::Duration;

use dacapo_service::{
    Due, Tick, Timer, WallTime,
    outside::{Call, Outcome},
    personal::Rule,
    prelude::*,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Settings, say};

const FOLDED: [&str; 3] = ["Deposited", "Withdrawn", "Signed"];

#[derive(Clone)]
pub(super) struct Accounts(pub(super) Settings);

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
pub(super) struct Account {
    balance: i64,
    name: String,
}

/// A service that states nothing.
#[derive(Clone)]
struct Defaults;

impl Service for Defaults {
    type State = ();

    fn name(&self) -> ServiceName {
        ServiceName::of("defaults")
    }

    fn types(&self) -> Vec<EventType> {
        Vec::new()
    }

    fn apply(&self, _: &Key, (): &mut (), _: &Event) {}
}

#[derive(Deserialize)]
struct Order {
    account: Key,
    amount: i64,
    needs: Option<Key>,
    unless: Option<Key>,
    #[serde(default)]
    greet: bool,
    #[serde(default)]
    counts: bool,
    #[serde(default)]
    unguarded: bool,
    #[serde(default)]
    otherwise: String,
    end: Option<String>,
    renews: Option<String>,
    totals: Option<u32>,
}

impl Service for Accounts {
    type State = Account;

    fn name(&self) -> ServiceName {
        ServiceName::of(self.0.name.as_deref().unwrap_or("accounts"))
    }

    fn types(&self) -> Vec<EventType> {
        let versions = self.0.versions.iter().chain(&self.0.folds).map(String::as_str);
        FOLDED.into_iter().chain(["Ordered", "Echo", "Told", "Answered"]).chain(versions).map(EventType::of).collect()
    }

    fn form(&self, event: &Event) -> Result<Data, String> {
        if !self.0.forms || !["Deposited", "Ordered"].contains(&event.event_type.as_str()) {
            return Ok(event.data.clone());
        }
        let mut data: Value = event.data.to().expect("is JSON");
        if let Some(pounds) = data["pounds"].as_i64() {
            data["amount"] = json!(data["amount"].as_i64().unwrap_or(0) + pounds * 100);
        }
        if data["amount"].is_null() { Err("`amount` is missing".to_owned()) } else { Ok(Data::of(&data)) }
    }

    fn apply(&self, key: &Key, account: &mut Account, event: &Event) {
        if !FOLDED.into_iter().chain(self.0.folds.iter().map(String::as_str)).any(|it| it == event.event_type.as_str())
        {
            return;
        }
        if self.0.says_folds {
            say(&json!({ "folds": key }));
        }
        let data: Value = event.data.to().expect("is JSON");
        let amount = data["amount"].as_i64().unwrap_or(0);
        account.balance += if event.event_type.as_str() == "Withdrawn" { -amount } else { amount };
        if let Some(name) = data["name"].as_str() {
            name.clone_into(&mut account.name);
        }
    }

    fn handle(&self, event: &Event, context: &mut Context<'_, Account>) -> Result<(), Interrupt> {
        let key = event.key.clone();
        match event.event_type.as_str() {
            "Ordered" => {
                let order: Order = event.data.to()?;
                say(&json!({ "handles": order.amount }));
                carry_out(order, context)?;
            }
            "Echo" => context.emit(EventType::of("Echoed"), key, &event.data),
            version if self.0.versions.iter().any(|it| it == version) => {
                context.call(key, Call::post("mail", "/placed"), EventType::of("Answered"))?;
            }
            "Told" => {
                let object: Value = event.data.to()?;
                for it in items(&object["emit"]) {
                    let data = it["size"].as_u64().map_or(it["data"].clone(), |size| "x".repeat(size as usize).into());
                    context.emit(EventType::new(text(&it["type"]))?, Key::new(text(&it["key"]))?, &data);
                }
                for it in items(&object["calls"]) {
                    context.call(key.clone(), call(it), EventType::of("Answered"))?;
                }
                for it in items(&object["timers"]) {
                    set_or_cancel(it, key.clone(), context)?;
                }
            }
            "Answered" => {
                let outcome: Outcome = event.data.to()?;
                let received =
                    json!({ "status": outcome.status, "body": outcome.body, "effect": outcome.effect().as_str() });
                context.emit(EventType::of("Heard"), key, &received);
            }
            _ => {}
        }
        Ok(())
    }

    fn routes(&self) -> Vec<Route> {
        vec![
            Route { method: Method::Get, path: "/state/{key}" },
            Route { method: Method::Get, path: "/total/{count}" },
            Route { method: Method::Post, path: "/decide" },
        ]
    }

    fn request(&self, request: &Request, context: &mut Context<'_, Account>) -> Result<Response, Interrupt> {
        if request.route == "/total/{count}" {
            let total = total_of(serde_json::from_str(request.parameter("count"))?, false, context)?;
            return Ok(Response::json(200, &json!({ "total": total })));
        }
        if request.method == Method::Get {
            return Ok(Response::json(200, context.state(&Key::new(request.parameter("key"))?)?));
        }
        let refusal = carry_out(serde_json::from_str(&request.body)?, context)?;
        Ok(refusal.map_or_else(|| Response::json(200, &()), |why| Response::error(409, why.trim())))
    }

    fn timers(&self) -> Vec<Timer> {
        self.0.timer.iter().map(|seconds| Timer::every(Duration::from_secs_f64(*seconds), "sweep")).collect()
    }

    fn tick(&self, tick: &Tick<'_>, context: &mut Context<'_, Account>) -> Result<(), Interrupt> {
        if context.state(&Key::of("stopped"))?.balance > 0 {
            return Err(Interrupt::Failed("the clock is stopped".to_owned()));
        }
        context.emit(EventType::of("Ticked"), Key::of("clock"), &json!({ "time": tick.time.0 }));
        if self.0.outside.is_some() {
            context.call(Key::of("clock"), Call::post("mail", "/swept"), EventType::of("Answered"))?;
        }
        Ok(())
    }

    fn start(&self) -> dacapo_service::Start {
        self.0.start.unwrap_or_default()
    }

    fn is_start_stated(&self) -> bool {
        self.0.start.is_some()
    }

    fn retired(&self) -> Vec<EventType> {
        self.0.retired.iter().map(|it| EventType::of(it.as_str())).collect()
    }

    fn retries_parked(&self) -> bool {
        self.0.retry_parked.unwrap_or_else(|| Defaults.retries_parked())
    }

    fn outsides(&self) -> Vec<ServiceName> {
        self.0.outside.iter().map(|_| ServiceName::of("mail")).collect()
    }

    fn key_lifetime(&self, outside: &ServiceName) -> Option<Duration> {
        self.0.key_lifetime.map(Duration::from_secs_f64).or_else(|| Defaults.key_lifetime(outside))
    }

    fn holds_unauthorized(&self, _: &ServiceName) -> bool {
        self.0.hold != Some(false)
    }

    fn key_header(&self, _: &ServiceName) -> Option<String> {
        self.0.key_header.clone()
    }

    fn response_headers(&self, _: &ServiceName) -> Vec<String> {
        self.0.response_headers.clone()
    }

    fn personal(&self) -> Vec<Rule> {
        self.0.personal.then(|| Rule::new(EventType::of("Signed"), ["name"]).about("user")).into_iter().collect()
    }
}

/// Returns why the order is refused, if it is.
fn carry_out(order: Order, context: &mut Context<'_, Account>) -> Result<Option<String>, Interrupt> {
    if let Some(count) = order.totals {
        let total = total_of(count, order.unguarded, context)?;
        context.emit(EventType::of("Stated"), Key::of("statements"), &json!({ "balance": total }));
        return Ok(None);
    }
    if order.counts {
        let events = context.events(&order.account)?.len();
        context.emit(EventType::of("Stated"), Key::of("statements"), &json!({ "events": events }));
        return Ok(None);
    }
    if let Some(reads) = &order.renews {
        return renew(order.account, reads, context).map(|()| None);
    }
    let account = &order.account;
    let Account { balance, name } =
        if order.unguarded { context.state_unguarded(account)? } else { context.state(account)? };
    let mut balance_of = |key: Option<Key>| key.map(|key| context.state(&key).map(|it| it.balance)).transpose();
    if balance_of(order.needs)? == Some(0) {
        return Err(Interrupt::Failed("not yet".to_owned()));
    }
    let (is_allowed, data) = (balance_of(order.unless)?.unwrap_or(0) == 0, json!({ "amount": order.amount }));
    if order.greet {
        context.emit(EventType::of("Greeted"), Key::of("letters"), &json!({ "name": name }));
    } else if is_allowed && *balance >= order.amount {
        context.emit(EventType::of("Withdrawn"), order.account, &data);
    } else if order.otherwise != "nothing" {
        context.emit(EventType::of("Declined"), order.account, &data);
        if order.otherwise == "refuse" {
            return Ok(Some(format!("{name} has {balance}")));
        }
    }
    match order.end.as_deref() {
        None => Ok(None),
        Some("long") => Err(Interrupt::Failed("é".repeat(3 << 20))),
        Some(_) => Err(Interrupt::Failed("it fails".to_owned())),
    }
}

fn total_of(count: u32, is_unguarded: bool, context: &mut Context<'_, Account>) -> Result<i64, Interrupt> {
    let mut total = 0;
    for n in 0..count {
        let key = Key::new(format!("k-{n}"))?;
        total += if is_unguarded { context.state_unguarded(&key)?.balance } else { context.state(&key)?.balance };
    }
    Ok(total)
}

fn set_or_cancel(timer: &Value, key: Key, context: &mut Context<'_, Account>) -> Result<(), Interrupt> {
    if let Some(name) = timer["cancel"].as_str() {
        return context.cancel(key, name);
    }
    // Neither type has values below zero.
    let mut due = match timer["after"].as_f64() {
        Some(seconds) => {
            Due::after(Duration::try_from_secs_f64(seconds.max(0.0)).map_err(|error| Interrupt::failed(&error))?)
        }
        None => Due::at(WallTime(i64::deserialize(&timer["at"])?.try_into().unwrap_or(0))),
    };
    if let Some(name) = timer["name"].as_str() {
        due = due.named(name);
    }
    context.schedule(EventType::new(text(&timer["type"]))?, key, &timer["data"], due)
}

fn call(asked: &Value) -> Call {
    let (to, method) = (asked["to"].as_str().unwrap_or("mail"), asked["method"].as_str().unwrap_or("POST"));
    let seconds = |value: &Value| Duration::from_secs_f64(value.as_f64().expect("is a number"));
    let fields = asked.as_object().into_iter().flatten();
    fields.fold(Call::new(to, method, text(&asked["path"])), |call, (field, value)| match field.as_str() {
        "segments" => items(value).map(text).fold(call, Call::segment),
        "query" => pairs(value).fold(call, |call, (name, value)| call.query(name, value)),
        "headers" => pairs(value).fold(call, |call, (name, value)| call.header(name, value)),
        "json" => call.json(value),
        "form" => call.nested_form(value),
        "body" => call.body("text/plain; charset=utf-8", text(value)),
        "idempotency_key" => call.idempotency_key(text(value)),
        "deadline" => call.deadline(seconds(value)),
        "expiry" => call.expiry(seconds(value)),
        "timeout" => call.timeout(seconds(value)),
        "retry_on" => items(value).filter_map(Value::as_u64).fold(call, |call, status| call.retry_on(status as u16)),
        "about" => call.about(value),
        _ => call,
    })
}

fn text(value: &Value) -> &str {
    value.as_str().expect("is a text")
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn pairs(object: &Value) -> impl Iterator<Item = (&str, &str)> {
    object.as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), text(value)))
}

fn renew(key: Key, reads: &str, context: &mut Context<'_, Account>) -> Result<(), Interrupt> {
    let balance = context.state(&key)?.balance;
    match reads {
        "events" => _ = context.events(&key)?,
        "guard" => context.guard(&key)?,
        "version" => _ = context.version(&key)?,
        _ => {}
    }
    context.schedule(EventType::of("Echo"), key, &json!({ "balance": balance }), Due::after(Duration::from_hours(24)))
}
