//! Functions as routes, and their arguments. An argument that cannot be read ends the request before the function runs.

use std::{any::type_name, fmt::Display, str::FromStr};

use dacapo_core::Data;
use serde::de::DeserializeOwned;

use super::{Events, Id, Seal, Step, Stop, refuse};
use crate::{Caller, Request, Response, driver::routing::placeholders, form::describe_error};

/// An argument of a route. It is sealed: for anything else, take the [`Request`].
///
/// | argument | is | if it does not fit |
/// |---|---|---|
/// | [`Id<V>`], [`Path<T>`] | the next `{…}` of the path | 400 |
/// | [`Query<T>`] | the query | 400 |
/// | [`Json<T>`] | the body | 400 |
/// | [`Caller`], `Option<Caller>` | who sends the request | 401, or `None` |
/// | [`Request`] | all of the request | |
pub trait FromRequest: Sized {
    /// How many `{…}` of the path it takes.
    #[doc(hidden)]
    const PLACEHOLDERS: usize = 0;

    /// Reads the argument. `path` has the names of the `{…}` that no earlier argument has taken.
    #[doc(hidden)]
    fn from_request(request: &Request, path: &mut dyn Iterator<Item = &str>, _: Seal) -> Result<Self, Stop>;
}

/// The next `{…}` of the path, parsed by [`FromStr`]. A last `{*rest}` is all that follows, with its slashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Path<T>(pub T);

/// The fields of the query, as a struct.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Query<T>(pub T);

/// The body. An empty one is read as `null`, so `Json<Option<T>>` takes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Json<T>(pub T);

impl<T: FromStr<Err: Display>> FromRequest for Path<T> {
    const PLACEHOLDERS: usize = 1;

    fn from_request(request: &Request, path: &mut dyn Iterator<Item = &str>, _: Seal) -> Result<Self, Stop> {
        let name = path.next().ok_or_else(|| format!("the path has no {{…}} left for {}", type_name::<T>()))?;
        let parsed = request.parameter(name).parse();
        parsed.map(Self).map_err(|error| refuse(400, format!("`{name}` in the path cannot be read: {error}")))
    }
}

impl<V: Events> FromRequest for Id<V> {
    const PLACEHOLDERS: usize = 1;

    fn from_request(request: &Request, path: &mut dyn Iterator<Item = &str>, _: Seal) -> Result<Self, Stop> {
        Ok(Path::from_request(request, path, Seal)?.0)
    }
}

impl<T: DeserializeOwned> FromRequest for Query<T> {
    fn from_request(request: &Request, _: &mut dyn Iterator<Item = &str>, _: Seal) -> Result<Self, Stop> {
        let mut fields = request.parameters.clone();
        for name in placeholders(request.route) {
            fields.remove(name);
        }
        // Removes the parameters that come from the path of an axum `nest`, whose names are in braces.
        fields.retain(|name, _| placeholders(name).next().is_none());
        let parsed = serde_urlencoded::from_str(&serde_urlencoded::to_string(fields)?);
        parsed.map(Self).map_err(|error| refuse(400, format!("the query cannot be read: {error}")))
    }
}

impl<T: DeserializeOwned> FromRequest for Json<T> {
    fn from_request(request: &Request, _: &mut dyn Iterator<Item = &str>, _: Seal) -> Result<Self, Stop> {
        if request.body.trim().is_empty() {
            return Data::null().to().map(Self).map_err(|_| refuse(400, "the body is empty; send JSON"));
        }
        serde_json::from_str(&request.body).map(Self).map_err(|error| {
            let why = if error.is_data() { describe_error(&error) } else { format!("{error}; send JSON") };
            refuse(400, format!("the body cannot be read: {why}"))
        })
    }
}

impl FromRequest for Option<Caller> {
    fn from_request(request: &Request, _: &mut dyn Iterator<Item = &str>, _: Seal) -> Result<Self, Stop> {
        Ok(request.caller.clone().map(Caller))
    }
}

impl FromRequest for Caller {
    fn from_request(request: &Request, _: &mut dyn Iterator<Item = &str>, _: Seal) -> Result<Self, Stop> {
        request.caller.clone().map(Self).ok_or_else(|| refuse(401, "the request names no caller; authenticate it"))
    }
}

impl FromRequest for Request {
    fn from_request(request: &Request, _: &mut dyn Iterator<Item = &str>, _: Seal) -> Result<Self, Stop> {
        Ok(request.clone())
    }
}

/// A function that takes `&mut Step` and up to six [arguments](FromRequest), and returns `Result<Response, Stop>`. It is sealed.
#[diagnostic::on_unimplemented(
    message = "this function is no route of a service with the entities `{E}` and the settings `{C}`",
    note = "a route takes `&mut Step<{E}, {C}>`, and then `Id`, `Path`, `Query`, `Json`, `Caller` or `Request` of \
            `dacapo_service::typed`, by value",
    note = "it is not async, and returns `Result<Response, Stop>`"
)]
pub trait RouteFn<E, C, Arguments>: Send + Sync + 'static {
    #[doc(hidden)]
    const PLACEHOLDERS: usize;

    #[doc(hidden)]
    fn respond(
        &self,
        step: &mut Step<'_, '_, E, C>,
        request: &Request,
        path: &mut dyn Iterator<Item = &str>,
        _: Seal,
    ) -> Result<Response, Stop>;
}

macro_rules! route_fn {
    ($($argument:ident)*) => {
        impl<E, C, F, $($argument: FromRequest),*> RouteFn<E, C, ($($argument,)*)> for F
        where
            F: Fn(&mut Step<'_, '_, E, C>, $($argument),*) -> Result<Response, Stop> + Send + Sync + 'static,
        {
            const PLACEHOLDERS: usize = 0 $(+ $argument::PLACEHOLDERS)*;

            #[allow(unused_variables, reason = "a route may have no arguments")]
            fn respond(
                &self,
                step: &mut Step<'_, '_, E, C>,
                request: &Request,
                path: &mut dyn Iterator<Item = &str>,
                _: Seal,
            ) -> Result<Response, Stop> {
                self(step, $($argument::from_request(request, path, Seal)?),*)
            }
        }
    };
}

route_fn!();
route_fn!(A1);
route_fn!(A1 A2);
route_fn!(A1 A2 A3);
route_fn!(A1 A2 A3 A4);
route_fn!(A1 A2 A3 A4 A5);
route_fn!(A1 A2 A3 A4 A5 A6);
