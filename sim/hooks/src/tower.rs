//! The layer for tower, and so for axum.

use std::{
    future::Future,
    pin::Pin,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use http::{Request, Response, Uri};
use http_body::Body;
use tower_layer::Layer;
use tower_service::Service;

use crate::{
    Record, RecordedBody, case, events,
    exchange::{Exchange, ReportMarker, Url, pairs},
};

impl<S> Layer<S> for Record {
    type Service = RecordedService<S>;

    fn layer(&self, inner: S) -> Self::Service {
        case::enter();
        RecordedService { inner }
    }
}

/// A service inside [`Record`].
#[derive(Debug, Clone)]
pub struct RecordedService<S> {
    pub(crate) inner: S,
}

impl<S, In, Out> Service<Request<In>> for RecordedService<S>
where
    S: Service<Request<RecordedBody<In>>, Response = Response<Out>>,
    In: Body<Data = Bytes>,
    Out: Body<Data = Bytes>,
{
    type Response = Response<RecordedBody<Out>>;
    type Error = S::Error;
    type Future = RecordedFuture<S::Future>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<In>) -> Self::Future {
        let mut request = request.map(RecordedBody::new);
        let exchange = begin(&mut request);
        RecordedFuture { inner: Box::pin(self.inner.call(request)), exchange }
    }
}

/// The future response of a [`RecordedService`].
#[derive(Debug)]
pub struct RecordedFuture<F> {
    inner: Pin<Box<F>>,
    exchange: Option<Exchange>,
}

impl<F, B, E> Future for RecordedFuture<F>
where
    F: Future<Output = Result<Response<B>, E>>,
    B: Body<Data = Bytes>,
{
    type Output = Result<Response<RecordedBody<B>>, E>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let mut response = ready!(self.inner.as_mut().poll(context))?.map(RecordedBody::new);
        if let Some(exchange) = self.exchange.take() {
            let body = response.body_mut().copy_if_ready();
            exchange.end(response.status().as_u16(), &pairs(response.headers()), &body);
        }
        Poll::Ready(Ok(response))
    }
}

fn begin<B: Body<Data = Bytes>>(request: &mut Request<RecordedBody<B>>) -> Option<Exchange> {
    if !events::is_recording() || request.extensions_mut().insert(ReportMarker).is_some() {
        return None;
    }
    let body = request.body_mut().start_copy();
    let (uri, route) = uri_and_route(request);
    let url = Url { scheme: uri.scheme_str(), path: uri.path(), query: uri.query() };
    let mut exchange = Exchange::begin(request.method().as_str(), url, pairs(request.headers()), body);
    exchange.route = route.map(str::to_owned);
    Some(exchange)
}

/// The URI as the test sent it, and the pattern that it has matched, as far as axum tells them.
fn uri_and_route<B>(request: &Request<B>) -> (&Uri, Option<&str>) {
    #[cfg(feature = "axum")]
    if let Some(axum::extract::OriginalUri(uri)) = request.extensions().get() {
        return (uri, request.extensions().get().map(axum::extract::MatchedPath::as_str));
    }
    #[cfg(feature = "axum-07")]
    if let Some(axum_07::extract::OriginalUri(uri)) = request.extensions().get() {
        return (uri, request.extensions().get().map(axum_07::extract::MatchedPath::as_str));
    }
    (request.uri(), None)
}
