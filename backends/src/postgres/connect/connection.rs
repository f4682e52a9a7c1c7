//! One connection. It has no task of its own: the call that uses it drives it, and closes it by dropping it.

use std::sync::atomic::{AtomicBool, Ordering};

use dacapo_core::store::StoreError;
use futures_util::{FutureExt as _, StreamExt as _, stream, stream::BoxStream};
use tokio::time::timeout;
use tokio_postgres::{
    AsyncMessage, Client, Error, Row, SimpleQueryMessage,
    config::SslMode,
    error::{Severity, SqlState},
    types::{ToSql, Type},
};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::{
    address::{Address, Host},
    cancel::{cancel, run_limited},
    password, tls,
};
use crate::postgres::error;

/// Whether the warning about a fallback to plain text has been logged.
static WARNED: AtomicBool = AtomicBool::new(false);

/// One transaction, sent in one piece.
#[derive(Clone, Copy)]
pub(in crate::postgres) enum Request<'a> {
    /// One statement, with its arguments.
    Statement(&'a str, &'a [(&'a (dyn ToSql + Sync), Type)]),
    /// Several statements.
    Script(&'a str),
}

/// The server's reply to a request.
#[derive(Default)]
pub(in crate::postgres) struct Reply {
    /// The rows of a statement.
    pub(in crate::postgres) rows: Vec<Row>,
    /// For a script, the first column of each row.
    pub(in crate::postgres) texts: Vec<String>,
    pub(in crate::postgres) warning: Option<String>,
}

pub(super) struct Connection {
    host: Host,
    client: Client,
    messages: BoxStream<'static, Result<AsyncMessage, Error>>,
    tls: MakeRustlsConnect,
}

impl Connection {
    pub(super) async fn open(address: &Address, host: &Host) -> Result<Self, StoreError> {
        let (mode, tls) = tls::connector(address)?;
        let mut config = (*address.config).clone();
        config.host(&host.name).port(host.port).ssl_mode(if host.is_socket() { SslMode::Disable } else { mode });
        if let Some(password) = password::find(address, host)? {
            config.password(password);
        }
        let deadline = *config.get_connect_timeout().expect("an address sets one");
        let may_work_without_tls = |error: &Error| {
            error::is_tls_error(error) || error.code() == Some(&SqlState::INVALID_AUTHORIZATION_SPECIFICATION)
        };
        let connecting = Box::pin(async {
            match config.connect(tls.clone()).await {
                Err(error) if mode == SslMode::Prefer && may_work_without_tls(&error) => {
                    let plain = config.ssl_mode(SslMode::Disable).connect(tls.clone()).await;
                    if plain.is_ok() && !WARNED.swap(true, Ordering::Relaxed) {
                        let cause = std::error::Error::source(&error).unwrap_or(&error);
                        tracing::warn!(
                            "{host} is reached in plain text, since TLS failed: {cause}; fix its certificate, or say what \
                             you want with sslmode=require or sslmode=disable"
                        );
                    }
                    plain.map_err(|_| error)
                }
                connected => connected,
            }
        });
        let (client, mut socket) = timeout(deadline, connecting)
            .await
            .map_err(|_| StoreError::Io(format!("{host} did not respond within {deadline:?}")))?
            .map_err(|error| error::map(host, &error))?;
        let messages = stream::poll_fn(move |context| socket.poll_message(context)).boxed();
        let mut connection = Self { host: host.clone(), client, messages, tls };
        if connection.is_open() { Ok(connection) } else { Err(closed(host)) }
    }

    /// Also discards the server's unsolicited messages, so that no old warning is attributed to the next request.
    pub(super) fn is_open(&mut self) -> bool {
        loop {
            match self.messages.next().now_or_never() {
                None => return true,
                Some(Some(Ok(_))) => {}
                // The stream has failed or ended.
                Some(_) => return false,
            }
        }
    }

    /// Returns when the transaction has ended.
    pub(super) async fn send(&mut self, request: Request<'_>) -> Result<Reply, StoreError> {
        let mut answer = Box::pin(execute(&self.client, request));
        let mut warning = None;
        let failure = loop {
            tokio::select! {
                biased;
                reply = &mut answer => match reply {
                    Ok(reply) => return Ok(Reply { warning, ..reply }),
                    Err(error) => break Some(error),
                },
                message = self.messages.next() => match message {
                    Some(Ok(AsyncMessage::Notice(notice))) => {
                        if notice.parsed_severity().is_none_or(|severity| severity == Severity::Warning) {
                            warning = Some(notice.message().to_owned());
                        }
                    }
                    Some(Ok(_)) => {}
                    // Prefer the server's last error, which explains more than the closed socket does.
                    end => break answer.now_or_never().and_then(Result::err).or(end.and_then(Result::err)),
                },
            }
        };
        Err(failure.map_or_else(|| closed(&self.host), |error| error::map(&self.host, &error)))
    }

    /// Stops a read that nobody waits for: the server notices a closed socket only when it has an answer.
    pub(super) fn cancel(self) {
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async move {
                let token = self.client.cancel_token();
                run_limited(cancel(&self.host, token, self.tls.clone())).await;
                drop(self);
            });
        }
    }
}

async fn execute(client: &Client, request: Request<'_>) -> Result<Reply, Error> {
    let mut reply = Reply::default();
    match request {
        Request::Statement(sql, arguments) => reply.rows = client.query_typed(sql, arguments).await?,
        Request::Script(sql) => {
            for message in client.simple_query(sql).await? {
                if let SimpleQueryMessage::Row(row) = message {
                    reply.texts.push(row.try_get(0)?.unwrap_or_default().to_owned());
                }
            }
        }
    }
    Ok(reply)
}

fn closed(host: &Host) -> StoreError {
    StoreError::Io(format!("{host} has closed the connection"))
}
