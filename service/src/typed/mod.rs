//! Services whose events are enums, so that the compiler checks types, payloads and keys.
//!
//! ```
//! use dacapo_service::typed::prelude::*;
//!
//! #[derive(Serialize, Deserialize)]
//! enum ShelfEvent {
//!     Added(u32),
//!     Taken(u32),
//! }
//!
//! impl Events for ShelfEvent {
//!     const PREFIX: &str = "shelf-";
//! }
//!
//! #[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
//! struct Shelf(u64);
//!
//! impl Entity for Shelf {
//!     type Event = ShelfEvent;
//!
//!     fn apply(&mut self, event: ShelfEvent) {
//!         match event {
//!             ShelfEvent::Added(count) => self.0 += u64::from(count),
//!             ShelfEvent::Taken(count) => self.0 -= u64::from(count),
//!         }
//!     }
//! }
//!
//! fn take(step: &mut Step<Shelf>, shelf: Id<ShelfEvent>, Json(count): Json<u32>) -> Result<Response, Stop> {
//!     if step.state(&shelf)?.0 < u64::from(count) {
//!         return Err(refuse(409, "there is not enough"));
//!     }
//!     step.emit(&shelf, ShelfEvent::Taken(count));
//!     Ok(Response::json(200, &count))
//! }
//!
//! let stock = Typed::new("stock").post("/shelves/{id}/take", take);
//!
//! Fixture::of(stock)
//!     .given([fact("a", ShelfEvent::Added(3))])
//!     .when_request("POST", "/shelves/a/take", &2)
//!     .then([fact("a", ShelfEvent::Taken(2))]);
//! ```
//!
//! | to | use |
//! |---|---|
//! | say what can happen, and read old forms | [`Events`] |
//! | fold the events of a key | [`Entity`] |
//! | add handlers, routes, ticks, outsides and personal fields | [`Typed`] |
//! | read entities, emit, set timers, and call | [`Step`] |
//! | take parameters, a body and the caller | [`FromRequest`] |
//! | refuse or fail | [`Stop`], [`Typed::error_status`] |
//! | refuse what may be a mistake, such as a renamed variant | [`Typed::strict`] |
//! | query many keys | [`View`], [`read_model`](crate::read_model) |
//! | name a type where no value is at hand | [`variant!`](crate::variant), [`types!`](crate::types) |
//!
//! A [`Typed`] is a [`Service`](crate::Service), so it is run, simulated and rehearsed like any other.

mod entity;
pub(crate) mod events;
mod flaw;
mod forgotten;
mod id;
pub(crate) mod naming;
mod probe;
mod route;
mod schema;
mod seal;
mod service;
mod step;
mod stop;
mod subscriptions;
mod type_name;
mod variant;
mod view;
mod writing;

pub(crate) use self::{entity::short_name, seal::Seal, subscriptions::Subscriptions};
pub use self::{
    entity::{Entities, Entity, Folded, Folds},
    events::{Events, OldForm},
    id::{Id, InvalidId},
    route::{FromRequest, Json, Path, Query, RouteFn},
    service::Typed,
    step::Step,
    stop::{Stop, refuse},
    type_name::TypeName,
    variant::Variant,
    view::View,
};

/// What a file with a typed service or its tests begins with: `use dacapo_service::typed::prelude::*`.
pub mod prelude {
    #[doc(no_inline)]
    pub use serde::{Deserialize, Serialize};

    #[doc(no_inline)]
    pub use super::{Entity, Events, Id, Json, OldForm, Path, Query, Step, Stop, Typed, View, refuse};
    #[doc(no_inline)]
    pub use crate::{
        Caller, Due, Request, Response, WallTime,
        fixture::{Fixture, fact},
        outside::{Call, Effect, Outcome},
        read_model::{ReadModel, Storage},
        types, variant,
    };
}
