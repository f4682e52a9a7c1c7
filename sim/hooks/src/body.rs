//! Copies a body without ever waiting for it.
//!
//! What is ready is read ahead, since neither an application nor a test has to read a body. The rest is copied as it
//! passes. The reader gets the same frames and errors in the same order.

use std::{
    collections::VecDeque,
    fmt,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, Waker, ready},
};

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};

/// A recording takes no longer body.
pub(crate) const BYTES_MAX: usize = 8 << 20;

/// A stream may be endless and always ready.
const FRAMES_AHEAD_MAX: usize = 10_000;

/// The body of a request or response that has passed [`Record`](crate::Record).
pub struct RecordedBody<B: Body> {
    ahead: VecDeque<FrameResult<B>>,
    rest: Pin<Box<B>>,
    /// Whether `rest` has ended. It must not be polled again then.
    has_ended: bool,
    copy: Option<BodyCopy>,
}

impl<B: Body<Data = Bytes>> RecordedBody<B> {
    /// Passes a body on, and copies nothing.
    pub(crate) fn new(body: B) -> Self {
        Self { ahead: VecDeque::new(), rest: Box::pin(body), has_ended: false, copy: None }
    }

    /// Returns a copy of what is ready, which grows as the rest is read.
    pub(crate) fn start_copy(&mut self) -> BodyCopy {
        let copy = self.copy.insert(BodyCopy::default()).clone();
        // Reading ahead needs no wake-up: the body's real reader polls it again.
        let waker = Waker::noop();
        while self.ahead.len() < FRAMES_AHEAD_MAX && !copy.is_too_large() && !matches!(self.ahead.back(), Some(Err(_)))
        {
            let Poll::Ready(Some(frame)) = self.poll_rest(&mut Context::from_waker(waker)) else { break };
            self.ahead.push_back(frame);
        }
        copy
    }

    /// Returns the whole body if it is ready, and no bytes for a stream.
    pub(crate) fn copy_if_ready(&mut self) -> Vec<u8> {
        let copy = self.start_copy();
        self.copy = None;
        if self.has_ended { copy.take() } else { Vec::new() }
    }

    fn poll_rest(&mut self, context: &mut Context<'_>) -> Poll<Option<FrameResult<B>>> {
        if self.has_ended {
            return Poll::Ready(None);
        }
        let frame = ready!(self.rest.as_mut().poll_frame(context));
        self.has_ended = frame.is_none();
        if let (Some(copy), Some(Ok(frame))) = (&self.copy, &frame) {
            copy.add(frame);
        }
        Poll::Ready(frame)
    }
}

type FrameResult<B> = Result<Frame<Bytes>, <B as Body>::Error>;

impl<B: Body<Data = Bytes>> Body for RecordedBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<FrameResult<B>>> {
        match self.ahead.pop_front() {
            Some(frame) => Poll::Ready(Some(frame)),
            None => self.poll_rest(context),
        }
    }

    fn is_end_stream(&self) -> bool {
        self.ahead.is_empty() && self.rest.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let data = self.ahead.iter().flatten().filter_map(Frame::data_ref);
        let ahead: u64 = data.map(|bytes| bytes.len() as u64).sum();
        let (rest, mut hint) = (self.rest.size_hint(), SizeHint::new());
        hint.set_lower(rest.lower().saturating_add(ahead));
        if let Some(upper) = rest.upper() {
            hint.set_upper(upper.saturating_add(ahead));
        }
        hint
    }
}

impl<B: Body> Unpin for RecordedBody<B> {}

impl<B: Body> fmt::Debug for RecordedBody<B> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("RecordedBody").finish_non_exhaustive()
    }
}

/// The bytes of a body so far. It stops growing once it is too large.
#[derive(Debug, Clone, Default)]
pub(crate) struct BodyCopy(Arc<Mutex<Vec<u8>>>);

impl BodyCopy {
    pub(crate) fn is_too_large(&self) -> bool {
        self.bytes().len() > BYTES_MAX
    }

    pub(crate) fn take(&self) -> Vec<u8> {
        std::mem::take(&mut self.bytes())
    }

    fn add(&self, frame: &Frame<Bytes>) {
        if let Some(data) = frame.data_ref().filter(|_| !self.is_too_large()) {
            self.bytes().extend_from_slice(data);
        }
    }

    fn bytes(&self) -> MutexGuard<'_, Vec<u8>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
