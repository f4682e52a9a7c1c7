//! What `benches/speed/recipes` times in Rust. It runs a service, or judges a store by an invariant.

#![expect(clippy::needless_pass_by_value, reason = "handlers and routes have given signatures")]
#![expect(clippy::print_stdout, reason = "it prints the report of a check")]

#[path = "../../../cli/tests/suite/readme/payment.rs"]
mod payment;

use std::{env, error::Error, time::Duration};

use dacapo_check::Source;
use dacapo_service::{ServiceRunner, invariants::prelude::*};

#[derive(Serialize, Deserialize)]
enum AccountEvent {
    Moved { pence: i64 },
}

impl Events for AccountEvent {
    const PREFIX: &str = "account-";
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
struct Account(i64);

impl Entity for Account {
    type Event = AccountEvent;

    fn apply(&mut self, AccountEvent::Moved { pence }: AccountEvent) {
        self.0 += pence;
    }
}

/// The row of an account that has any event.
#[derive(Serialize, Deserialize)]
struct Listed;

impl View for Listed {
    type Event = AccountEvent;

    fn row(_: AccountEvent) -> Option<(String, Self)> {
        Some(("all".to_owned(), Self))
    }
}

fn accounts(count: u32) -> Result<Vec<Id<AccountEvent>>, Stop> {
    Ok((0..count).map(|number| Id::new(number.to_string())).collect::<Result<_, _>>()?)
}

fn sum(accounts: Vec<&Account>) -> Response {
    Response::json(200, &json!({ "pence": accounts.iter().map(|account| account.0).sum::<i64>() }))
}

fn total(step: &mut Step<Account>, Path(count): Path<u32>) -> Result<Response, Stop> {
    Ok(sum(step.states(&accounts(count)?)?))
}

fn total_of_view(step: &mut Step<Account>) -> Result<Response, Stop> {
    let rows = step.view::<Listed>("all")?;
    Ok(sum(step.states(rows.keys())?))
}

#[derive(Serialize, Deserialize)]
enum GuestEvent {
    GuestArrived,
    GuestGreeted { number: u64 },
    Joined,
    RenewalDue,
    Renewed,
}

impl Events for GuestEvent {
    const PREFIX: &str = "guest-";
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
struct Guest {
    greetings: u64,
    is_member: bool,
}

impl Entity for Guest {
    type Event = GuestEvent;

    fn apply(&mut self, event: GuestEvent) {
        match event {
            GuestEvent::GuestGreeted { .. } => self.greetings += 1,
            GuestEvent::Joined => self.is_member = true,
            _ => {}
        }
    }
}

fn on_guest(step: &mut Step<Guest>, guest: Id<GuestEvent>, event: GuestEvent) -> Result<(), Stop> {
    match event {
        GuestEvent::GuestArrived => {
            let number = step.state(&guest)?.greetings + 1;
            step.emit(&guest, GuestEvent::GuestGreeted { number });
            return Ok(());
        }
        GuestEvent::Joined => {}
        GuestEvent::RenewalDue if step.state(&guest)?.is_member => step.emit(&guest, GuestEvent::Renewed),
        _ => return Ok(()),
    }
    step.schedule(&guest, GuestEvent::RenewalDue, Due::after(Duration::from_hours(30 * 24)))
}

#[derive(Serialize, Deserialize)]
enum ShelfEvent {
    Added { count: i64 },
    Taken { count: i64 },
}

impl Events for ShelfEvent {
    const PREFIX: &str = "shelf-";
}

fn no_shelf_is_below_zero() -> Invariant<i64> {
    Invariant::new("no_shelf_is_below_zero", 0).on_events(|free, event| {
        match event {
            ShelfEvent::Added { count } => *free += count,
            ShelfEvent::Taken { count } => *free -= count,
        }
        ensure(*free >= 0, format!("it holds {free}"))
    })
}

fn check(name: &str, store: Source) -> Result<(), Box<dyn Error>> {
    let report = match name {
        "workflow" => dacapo_check::check(Workflow::new("order", ["Placed"], ["Shipped", "Cancelled"]), store)?,
        "fold" => dacapo_check::check(no_shelf_is_below_zero(), store)?,
        _ => {
            let route = "POST /shelves/{id}/take";
            let rule = no_shelf_is_below_zero().route(route, |shelves, request, id: Id<ShelfEvent>| {
                let count = request.field::<i64>("count")?;
                request.needs_or(409, shelves.get(&id).is_ok_and(|free| free >= count), "there is not enough")?;
                request.emits(&id, ShelfEvent::Taken { count })
            });
            dacapo_check::check(rule, store)?
        }
    };
    println!("{report}");
    if report.has_passed() { Ok(()) } else { Err("the check has failed".into()) }
}

#[tokio::main(flavor = "current_thread")]
async fn serve(name: &str) -> Result<(), Box<dyn Error>> {
    let (bus, address) = (env::var("DACAPO_BUS")?, format!("127.0.0.1:{}", env::var("PORT")?));
    if name == "club" {
        let club = Typed::new("club").on(on_guest);
        return Ok(ServiceRunner::new(club, &bus).listen(address).run().await?);
    }
    let totals = Typed::new("totals").get("/total/{count}", total);
    let totals = if name == "view" { totals.view::<Listed>().get("/view/{count}", total_of_view) } else { totals };
    Ok(ServiceRunner::new(totals, &bus).listen(address).run().await?)
}

fn main() -> Result<(), Box<dyn Error>> {
    payment::serve_if_asked();
    match &env::args().skip(1).collect::<Vec<_>>()[..] {
        [service] => serve(service),
        [invariant, store] => check(invariant, Source::store(store)),
        _ => Err("usage: speed-recipes SERVICE | INVARIANT STORE".into()),
    }
}
