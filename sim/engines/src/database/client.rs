//! Implements the trait [`Database`] by turning each method into a `Call` that can cross the simulated network.

use std::{any::Any, sync::Arc};

use dacapo_backends::{
    MemoryStore,
    cluster::{Acknowledged, Database, Replication, Row, Sight, Snapshot, Written},
    port::Pending,
};
use dacapo_core::{
    NodeName, Position, Term,
    store::{Commit, Completion, Found, LookUp, Page, Query, QueryPage, Read, Reader, Recovered, Store, StoreError},
};

use super::{
    primary::{Change, Write},
    server::Server,
};

/// The result of a call. The caller knows its type, and downcasts it.
pub(crate) type Answer = Box<dyn Any + Send>;

type ReadFn = Box<dyn FnOnce(&mut Server) -> Result<Answer, StoreError> + Send>;

/// One statement.
pub(crate) enum Call {
    /// A read of the tables with this `Sight`, or, with `None`, only of the leadership row and its history.
    Read(Option<Sight>, ReadFn),
    Replication,
    Write(Box<Write>),
}

/// The database, as one process reaches it.
pub(crate) struct Client {
    host: NodeName,
    send: Box<dyn Fn(Call) -> Pending<Answer> + Send + Sync>,
}

impl Client {
    pub(crate) fn new(host: NodeName, send: impl Fn(Call) -> Pending<Answer> + Send + Sync + 'static) -> Self {
        Self { host, send: Box::new(send) }
    }

    fn call<T: 'static>(&self, call: Call) -> Pending<T> {
        let answer = (self.send)(call);
        Box::pin(async move { Ok(*answer.await?.downcast().expect("a call is answered in its own type")) })
    }

    fn change(&self, seen: Row, change: Change) -> Pending<Written> {
        self.call(Call::Write(Box::new(Write { by: self.host.clone(), seen, change })))
    }

    fn read_rows<T: Send + 'static>(&self, read: impl FnOnce(&Server) -> T + Send + 'static) -> Pending<T> {
        self.call(Call::Read(None, Box::new(|server| Ok(Box::new(read(server))))))
    }

    fn read_tables<T: Send + 'static>(
        &self,
        sight: Sight,
        read: impl FnOnce(&mut MemoryStore) -> Result<T, StoreError> + Send + 'static,
    ) -> Pending<Snapshot<T>> {
        let read_fn: ReadFn =
            Box::new(move |server| Ok(Box::new(Snapshot { row: server.row(), answer: read(server.tables(sight))? })));
        self.call(Call::Read(Some(sight), read_fn))
    }
}

impl Database for Client {
    fn row(&self) -> Pending<Row> {
        self.read_rows(Server::row)
    }

    fn write(&self, seen: Row, next: Row, commit: Option<Arc<Commit>>) -> Pending<Written> {
        self.change(seen, Change::Replace(next, commit))
    }

    fn halt(&self, seen: Row, lost: Acknowledged) -> Pending<Written> {
        self.change(seen, Change::Halt(lost))
    }

    fn last_row(&self, term: Term) -> Pending<Snapshot<Option<Row>>> {
        self.read_rows(move |server| Snapshot { row: server.row(), answer: server.last_row(term) })
    }

    fn recovered(&self) -> Pending<Snapshot<Recovered>> {
        let read = self.read_tables(Sight::End, |tables| tables.fork().recover());
        Box::pin(async move {
            let Snapshot { row, answer } = read.await?;
            Ok(Snapshot { answer: Recovered { term: row.tenure.term, ..answer }, row })
        })
    }

    fn look_up(&self, sight: Sight, look_up: Arc<LookUp>) -> Pending<Snapshot<Found>> {
        self.read_tables(sight, move |tables| tables.look_up(&look_up))
    }

    fn read(&self, sight: Sight, read: Arc<Read>) -> Pending<Snapshot<Page>> {
        self.read_tables(sight, move |tables| tables.read(&read))
    }

    fn query(&self, sight: Sight, query: Query) -> Pending<Snapshot<QueryPage>> {
        self.read_tables(sight, move |tables| tables.query(&query))
    }

    fn completions(&self, sight: Sight, positions: Vec<Position>) -> Pending<Snapshot<Vec<Completion>>> {
        self.read_tables(sight, move |tables| tables.completions(&positions))
    }

    fn replication(&self) -> Pending<Replication> {
        self.call(Call::Replication)
    }
}
