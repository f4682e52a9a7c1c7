//! The middleware for actix-web. Its responses have a `BoxBody`, as those of an application without middleware do.

use std::{
    future::{Future, Ready, ready},
    pin::Pin,
    task::{Context, Poll},
};

use actix_web::{
    Error, HttpMessage as _, HttpRequest,
    body::{BodySize, BoxBody, MessageBody},
    dev::{Payload, Service, ServiceRequest, ServiceResponse, Transform, forward_ready},
    error::PayloadError,
};
use bytes::Bytes;
use futures_core::Stream;
use http_body::{Body, Frame};

use crate::{
    Record, RecordedBody, RecordedService, case, events,
    exchange::{Exchange, ReportMarker, Url, pairs},
};

impl<S, B> Transform<S, ServiceRequest> for Record
where
    S: Service<ServiceRequest, Response = ServiceResponse<B>, Error = Error>,
    S::Future: 'static,
    B: MessageBody + 'static,
{
    type Response = ServiceResponse;
    type Error = Error;
    type Transform = RecordedService<S>;
    type InitError = ();
    type Future = Ready<Result<Self::Transform, ()>>;

    fn new_transform(&self, inner: S) -> Self::Future {
        case::enter();
        ready(Ok(RecordedService { inner }))
    }
}

impl<S, B> Service<ServiceRequest> for RecordedService<S>
where
    S: Service<ServiceRequest, Response = ServiceResponse<B>, Error = Error>,
    S::Future: 'static,
    B: MessageBody + 'static,
{
    type Response = ServiceResponse;
    type Error = Error;
    type Future = Pin<Box<dyn Future<Output = Result<ServiceResponse, Error>>>>;

    forward_ready!(inner);

    fn call(&self, mut request: ServiceRequest) -> Self::Future {
        let exchange = begin(&mut request);
        let response = self.inner.call(request);
        Box::pin(async move {
            match (exchange, response.await.map(ServiceResponse::map_into_boxed_body)) {
                (None, result) => result,
                (Some(exchange), Ok(response)) => Ok(end(exchange, response)),
                (Some(exchange), Err(error)) => {
                    // Some errors give their response away only once, so it is left for the test.
                    exchange.end(error.as_response_error().status_code().as_u16(), &[], &[]);
                    Err(error)
                }
            }
        })
    }
}

fn begin(request: &mut ServiceRequest) -> Option<Exchange> {
    if !events::is_recording() || request.extensions_mut().insert(ReportMarker).is_some() {
        return None;
    }
    let mut body = RecordedBody::new(AsFrames(request.take_payload()));
    let copy = body.start_copy();
    request.set_payload(Payload::Stream { payload: Box::pin(RequestBody(body)) });
    let uri = request.uri();
    let url = Url { scheme: uri.scheme_str(), path: uri.path(), query: uri.query() };
    Some(Exchange::begin(request.method().as_str(), url, pairs(request.headers()), copy))
}

fn end(mut exchange: Exchange, response: ServiceResponse) -> ServiceResponse {
    exchange.route = route(response.request());
    response.map_body(|head, body| {
        let size = body.size();
        let mut frames = RecordedBody::new(AsFrames(body));
        let copy = frames.copy_if_ready();
        exchange.end(head.status.as_u16(), &pairs(&head.headers), &copy);
        if size == BodySize::Sized(copy.len() as u64) {
            // Tests may call `try_into_bytes` on such a body.
            BoxBody::new(copy)
        } else {
            BoxBody::new(ResponseBody { size, frames })
        }
    })
}

/// The pattern of the route that has served a request.
///
/// `match_pattern` may ignore methods, and name the pattern of `GET /jars/{name}` for `PUT /jars/refill`. If it does
/// not fit the parameters that the router has taken, they are put back into the path instead.
fn route(request: &HttpRequest) -> Option<String> {
    let (pattern, taken) = (request.match_pattern()?, request.match_info());
    let has_reached_route = taken.unprocessed().is_empty();
    if !has_reached_route || pattern.matches('{').count() == taken.segment_count() {
        return Some(pattern);
    }
    let mut parameters = taken.iter().peekable();
    let name_parameter = |segment: &str| match parameters.next_if(|(_, value)| *value == segment) {
        Some((name, _)) => format!("{{{name}}}"),
        None => segment.to_owned(),
    };
    let segments: Vec<String> = taken.as_str().split('/').map(name_parameter).collect();
    Some(if parameters.next().is_none() { segments.join("/") } else { pattern })
}

type Next<T, E> = Poll<Option<Result<T, E>>>;

/// Gives a body of actix-web the trait that [`RecordedBody`] reads.
struct AsFrames<B>(B);

impl Body for AsFrames<Payload> {
    type Data = Bytes;
    type Error = PayloadError;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Next<Frame<Bytes>, Self::Error> {
        Pin::new(&mut self.0).poll_next(context).map_ok(Frame::data)
    }
}

impl Body for AsFrames<BoxBody> {
    type Data = Bytes;
    type Error = Box<dyn std::error::Error>;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Next<Frame<Bytes>, Self::Error> {
        Pin::new(&mut self.0).poll_next(context).map_ok(Frame::data)
    }
}

struct RequestBody(RecordedBody<AsFrames<Payload>>);

impl Stream for RequestBody {
    type Item = Result<Bytes, PayloadError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Next<Bytes, PayloadError> {
        poll_data(&mut self.0, context)
    }
}

struct ResponseBody {
    size: BodySize,
    frames: RecordedBody<AsFrames<BoxBody>>,
}

impl MessageBody for ResponseBody {
    type Error = Box<dyn std::error::Error>;

    fn size(&self) -> BodySize {
        self.size
    }

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Next<Bytes, Self::Error> {
        poll_data(&mut self.frames, context)
    }
}

/// All frames have data, since actix-web has no trailers.
fn poll_data<B: Body<Data = Bytes>>(body: &mut RecordedBody<B>, context: &mut Context<'_>) -> Next<Bytes, B::Error> {
    Pin::new(body).poll_frame(context).map_ok(|frame| frame.into_data().unwrap_or_default())
}
