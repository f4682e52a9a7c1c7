//! What organisers set up: shows, their tiers, and discount codes.

use std::collections::BTreeMap;

use dacapo_service::{Service, typed::prelude::*};
use serde_json::json;

use crate::{
    events::{CodeEvent::*, OrganiserEvent::*, ShowEvent::*, *},
    model::{Code, Organiser, Phase, Show, Stock},
    reply::*,
};

type Catalog = (Organiser, Show, Code, Stock);

const SEATS_MAX: i64 = 10_000;
const PRICE_MAX: Cents = 1_000_000;

pub fn catalog() -> impl Service {
    Typed::<Catalog>::new("catalog")
        .strict()
        .post("/organisers/{organiser}", register)
        .put("/organisers/{organiser}", change_organiser)
        .post("/shows/{show}", create_show)
        .post("/shows/{show}/tiers/{tier}", add_tier)
        .put("/shows/{show}/tiers/{tier}/price", set_price)
        .put("/shows/{show}/tiers/{tier}/quota", set_quota)
        .post("/shows/{show}/open", |step: &mut Step<Catalog>, id| advance(step, id, Phase::OnSale, SalesOpened))
        .post("/shows/{show}/pause", |step: &mut Step<Catalog>, id| advance(step, id, Phase::Paused, SalesPaused))
        .post("/shows/{show}/end", |step: &mut Step<Catalog>, id| advance(step, id, Phase::Ended, ShowEnded))
        .post("/shows/{show}/cancel", |step: &mut Step<Catalog>, id| advance(step, id, Phase::Cancelled, ShowCancelled))
        .post("/codes/{code}", create_code)
        .post("/codes/{code}/disable", disable_code)
        .get("/shows/{show}", get_show)
        .get("/codes/{code}", get_code)
}

bodies! {
    Contract { fee_percent: i64, bank: String }
    NewShow { organiser: OrganiserId, capacity: i64 }
    NewTier { price: Cents, quota: i64 }
    Price { price: Cents }
    Quota { quota: i64 }
}

fn register(step: &mut Step<Catalog>, id: OrganiserId, Json(Contract { fee_percent, bank }): Json<Contract>) -> Reply {
    well_named(id.as_str()).and(well_named(&bank)).and(bounded("fee_percent", fee_percent, 0..=30))?;
    require(step.state(&id)?.bank.is_none(), "the id is taken")?;
    step.emit(&id, OrganiserRegistered { fee_percent, bank });
    ok(201)
}

fn change_organiser(step: &mut Step<Catalog>, id: OrganiserId, Json(contract): Json<Contract>) -> Reply {
    let Contract { fee_percent, bank } = contract;
    well_named(&bank).and(bounded("fee_percent", fee_percent, 0..=30))?;
    found(step.state(&id)?.bank.as_ref(), "organiser")?;
    step.emit(&id, OrganiserChanged { fee_percent, bank });
    ok(200)
}

fn create_show(step: &mut Step<Catalog>, id: ShowId, Json(NewShow { organiser, capacity }): Json<NewShow>) -> Reply {
    well_named(id.as_str()).and(bounded("capacity", capacity, 1..=SEATS_MAX))?;
    let Organiser { fee_percent, bank } = step.state(&organiser)?;
    found(bank.as_ref(), "organiser")?;
    require(step.state(&id)?.organiser.is_none(), "the id is taken")?;
    step.emit(&id, ShowCreated { organiser, fee_percent: *fee_percent, capacity });
    ok(201)
}

/// Changes a show that is not over (rule 3).
fn amend(step: &mut Step<Catalog>, id: &ShowId, change: ShowEvent, status: u16) -> Reply {
    require(!step.state(id)?.is_over(), "the show is over")?;
    step.emit(id, change);
    ok(status)
}

fn add_tier(step: &mut Step<Catalog>, id: ShowId, Path(tier): Path<String>, Json(body): Json<NewTier>) -> Reply {
    let NewTier { price, quota } = body;
    well_named(&tier).and(bounded("price", price, 0..=PRICE_MAX)).and(bounded("quota", quota, 0..=SEATS_MAX))?;
    require(!step.state(&id)?.existing()?.tiers.contains_key(&tier), "the id is taken")?;
    amend(step, &id, TierAdded { tier, price, quota }, 201)
}

fn set_price(
    step: &mut Step<Catalog>,
    id: ShowId,
    Path(tier): Path<String>,
    Json(Price { price }): Json<Price>,
) -> Reply {
    bounded("price", price, 0..=PRICE_MAX)?;
    step.state(&id)?.tier(&tier)?;
    amend(step, &id, PriceChanged { tier, price }, 200)
}

fn set_quota(
    step: &mut Step<Catalog>,
    id: ShowId,
    Path(tier): Path<String>,
    Json(Quota { quota }): Json<Quota>,
) -> Reply {
    bounded("quota", quota, 0..=SEATS_MAX)?;
    step.state(&id)?.tier(&tier)?;
    require(step.state(&id.cast::<StockEvent>()?)?.taken(&tier) <= quota, "more seats are taken")?;
    amend(step, &id, QuotaChanged { tier, quota }, 200)
}

fn advance(step: &mut Step<Catalog>, id: ShowId, to: Phase, event: ShowEvent) -> Reply {
    require(step.state(&id)?.existing()?.phase != to, "the show is in that state already")?;
    amend(step, &id, event, 200)
}

fn create_code(step: &mut Step<Catalog>, id: CodeId, Json(terms): Json<CodeTerms>) -> Reply {
    well_named(id.as_str()).and(bounded("max_uses", terms.max_uses, 1..=SEATS_MAX))?;
    match terms.off {
        Off::Percent(percent) => bounded("percent", percent, 1..=100)?,
        Off::Cents(cents) => bounded("cents", cents, 1..=PRICE_MAX)?,
    }
    let show = step.state(&terms.show)?.existing()?;
    terms.tier.as_ref().map(|tier| show.tier(tier)).transpose()?;
    require(!show.is_over(), "the show is over")?;
    require(step.state(&id)?.terms.is_none(), "the id is taken")?;
    step.emit(&id, CodeCreated(terms));
    ok(201)
}

fn disable_code(step: &mut Step<Catalog>, id: CodeId) -> Reply {
    let code = step.state(&id)?;
    found(code.terms.as_ref(), "code")?;
    require(!code.is_disabled, "the code is disabled already")?;
    step.emit(&id, CodeDisabled);
    ok(200)
}

fn get_show(step: &mut Step<Catalog>, id: ShowId) -> Reply {
    let (show, stock) = (step.state(&id)?.existing()?, step.state(&id.cast::<StockEvent>()?)?);
    let mut tiers = BTreeMap::new();
    for (name, tier) in &show.tiers {
        tiers.insert(name, json!({ "price": tier.price, "quota": tier.quota, "free": stock.free(show, name) }));
    }
    Ok(Response::json(200, &json!({ "status": show.phase, "capacity": show.capacity, "tiers": tiers })))
}

fn get_code(step: &mut Step<Catalog>, id: CodeId) -> Reply {
    let code = step.state(&id)?;
    let max_uses = found(code.terms.as_ref(), "code")?.max_uses;
    Ok(Response::json(200, &json!({ "enabled": !code.is_disabled, "uses": code.uses, "max_uses": max_uses })))
}
