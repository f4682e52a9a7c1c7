//! A time-out for writes: a connection whose peer reads nothing for too long is closed.
//!
//! Otherwise a client that asks for a large page and never reads it would hold that page, and its share of all
//! connections, for as long as its system keeps the connection open. The time-out runs only while a write waits. Idle
//! connections have deadlines of their own, for headers and heartbeats.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::{Sleep, sleep},
};

/// Wraps a stream, and fails a write that stays blocked for longer than `deadline`.
pub(crate) struct WriteTimeout<I> {
    io: I,
    deadline: Option<Duration>,
    /// Runs while a write is blocked.
    timer: Option<Pin<Box<Sleep>>>,
}

impl<I> WriteTimeout<I> {
    pub(crate) fn new(io: I, deadline: Option<Duration>) -> Self {
        Self { io, deadline, timer: None }
    }

    /// Passes on the result of a write. Returns an error once the write has been blocked for too long.
    fn with_timeout<T>(&mut self, context: &mut Context<'_>, written: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if written.is_ready() {
            self.timer = None;
            return written;
        }
        let Some(deadline) = self.deadline else { return Poll::Pending };
        let waiting = self.timer.get_or_insert_with(|| Box::pin(sleep(deadline)));
        ready!(waiting.as_mut().poll(context));
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the peer reads nothing of what it is sent")))
    }
}

impl<I: AsyncRead + Unpin> AsyncRead for WriteTimeout<I> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_read(context, buffer)
    }
}

impl<I: AsyncWrite + Unpin> AsyncWrite for WriteTimeout<I> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.io).poll_write(context, bytes);
        self.with_timeout(context, written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = Pin::new(&mut self.io).poll_flush(context);
        self.with_timeout(context, flushed)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let ended = Pin::new(&mut self.io).poll_shutdown(context);
        self.with_timeout(context, ended)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.io).poll_write_vectored(context, slices);
        self.with_timeout(context, written)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

    use super::*;

    #[tokio::test]
    async fn whoever_takes_something_in_time_is_waited_for_and_whoever_takes_nothing_is_not() {
        let (ours, mut theirs) = duplex(64);
        let mut writing = WriteTimeout::new(ours, Some(Duration::from_secs(2)));
        let writer = tokio::spawn(async move { writing.write_all(&[7; 192]).await });
        let mut taken = [0; 32];
        for _ in 0..3 {
            sleep(Duration::from_millis(900)).await;
            theirs.read_exact(&mut taken).await.expect("there is something to read");
        }
        assert!(!writer.is_finished(), "32 of 192 bytes are still to be written");
        // 2.7 s have passed in all, and never 2 without a byte.
        let error = writer.await.expect("does not panic").expect_err("has given up");
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }
}
