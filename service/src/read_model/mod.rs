//! Tables of a service's own, such as in SQLite, which follow the log.
//!
//! Implement [`Storage`], add handlers by [`ReadModel::on`], and give the read model to
//! [`Typed::read_model`](crate::typed::Typed::read_model). A route queries it by
//! [`Step::read_model`](crate::typed::Step::read_model), and then sees every write that came before the request.
//!
//! * Each instance has its own storage, in its own directory. A simulation keeps that directory across the crashes of one run.
//! * Events come in the order of the log, and in their current schema. Up to a page of them is one transaction, with its checkpoint.
//! * After an error or a panic, the storage is dropped, opened again, and continued from its checkpoint. A simulation fails.
//! * After a restore, and when the read model's types change, the storage is cleared and filled again.
//! * `/readyz` fails until the read model has caught up, while it fails, and while it is more than 10 seconds behind.
//! * The instance waits for each call. So the storage should be local, and it cannot be async.

mod directory;

use std::{
    any::{Any, TypeId},
    fmt,
    marker::PhantomData,
    path::Path,
    sync::Arc,
};

use dacapo_core::{Event, Key, ServiceName};

pub use self::directory::DataDirectory;
use crate::{
    known_types::KnownTypes,
    typed::{Events, Id, Stop, Subscriptions},
};

/// The database of a read model. All changes come between [`begin`](Self::begin) and [`commit`](Self::commit).
/// If it is dropped between them, none of those changes may last.
pub trait Storage: Any + Send {
    /// The checkpoint of the last commit. It is empty if there was none.
    fn checkpoint(&mut self) -> Result<String, Stop>;

    /// Begins a transaction.
    fn begin(&mut self) -> Result<(), Stop>;

    /// Stores this checkpoint in the transaction, and commits it.
    fn commit(&mut self, checkpoint: &str) -> Result<(), Stop>;

    /// Deletes all rows. The log is then replayed from its beginning.
    fn clear(&mut self) -> Result<(), Stop>;

    /// Deletes the personal values of a person, such as `customer-7`. It may also be called with the id `7`.
    fn forget(&mut self, person: &Key) -> Result<(), Stop>;
}

/// A read model in the storage `T`.
#[derive(Debug)]
#[must_use = "a read model does nothing until a service has it"]
pub struct ReadModel<T> {
    any: AnyReadModel,
    storage: PhantomData<fn(T)>,
}

type OpenStorage = Arc<dyn Fn(&Path) -> Result<Box<dyn Storage>, Stop> + Send + Sync>;
type Handler = Arc<dyn Fn(&mut dyn Any, &Event) -> Result<(), Stop> + Send + Sync>;

/// A [`ReadModel`] in any storage, for [`Service::read_models`](crate::Service::read_models). Create it with `into`.
#[derive(Clone)]
pub struct AnyReadModel {
    pub(crate) name: ServiceName,
    pub(crate) storage: TypeId,
    pub(crate) types: Subscriptions,
    pub(crate) open: OpenStorage,
    /// Each handler comes with the key prefix of its enum of events.
    pub(crate) handlers: Vec<(&'static str, Handler)>,
}

impl<T: Storage> ReadModel<T> {
    /// A read model that takes no events yet. `open` gets a directory that exists, and that only this read model of this
    /// instance uses.
    #[track_caller]
    pub fn new(name: &str, open: impl Fn(&Path) -> Result<T, Stop> + Send + Sync + 'static) -> Self {
        let any = AnyReadModel {
            name: ServiceName::of(name),
            storage: TypeId::of::<T>(),
            types: Subscriptions::default(),
            open: Arc::new(move |directory| Ok(Box::new(open(directory)?))),
            handlers: Vec::new(),
        };
        Self { any, storage: PhantomData }
    }

    /// Takes the events `V`. The handler's last argument has the event's time and position.
    pub fn on<V: Events>(
        mut self,
        handler: impl Fn(&mut T, Id<V>, V, &Event) -> Result<(), Stop> + Send + Sync + 'static,
    ) -> Self {
        self.any.types.add::<V>();
        let handler: Handler = Arc::new(move |storage, stored| {
            let Some((id, event)) = V::read(stored)? else { return Ok(()) };
            handler(storage.downcast_mut().expect("`open` has made it"), id, event, stored)
        });
        self.any.handlers.push((V::PREFIX, handler));
        self
    }
}

impl AnyReadModel {
    /// Makes each handler skip the keys that, as far as its service knows, belong to another enum.
    pub(crate) fn limit_to_own_keys(mut self, known: &Arc<KnownTypes>) -> Self {
        for (prefix, handler) in &mut self.handlers {
            let (known, prefix, on_any_key) = (Arc::clone(known), *prefix, Arc::clone(handler));
            *handler =
                Arc::new(
                    move |storage, stored| {
                        if known.owns(prefix, stored.key.as_str()) { on_any_key(storage, stored) } else { Ok(()) }
                    },
                );
        }
        self
    }
}

impl<T> From<ReadModel<T>> for AnyReadModel {
    fn from(read_model: ReadModel<T>) -> Self {
        read_model.any
    }
}

impl fmt::Debug for AnyReadModel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReadModel").field("name", &self.name).finish_non_exhaustive()
    }
}
