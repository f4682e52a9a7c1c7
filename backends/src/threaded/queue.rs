//! A pool of threads that each own a connection to a store, and share one queue of jobs.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc},
    thread::{self, Builder, JoinHandle},
};

use dacapo_core::store::StoreError;
use tokio::sync::oneshot;

use crate::port::Pending;

type Job<T> = Box<dyn FnOnce(&mut T, Busy<T>) + Send>;
type Worker<T> = mpsc::Sender<(Job<T>, Busy<T>)>;

/// Jobs begin in the order of their arrival. The threads end when the last handle is dropped and all jobs are done.
pub(super) struct Queue<T: ?Sized>(Arc<Mutex<State<T>>>);

/// No job waits while a thread is idle.
struct State<T: ?Sized> {
    waiting: VecDeque<Job<T>>,
    /// The last one gets the next job. So the pages of a backlog, which are requested one after another, go to a reader
    /// that has cached the previous ones.
    idle: Vec<Worker<T>>,
    /// The threads that have not panicked.
    alive: usize,
}

/// A thread is busy until this is dropped. It then takes the next waiting job, or becomes idle.
struct Busy<T: ?Sized> {
    queue: Queue<T>,
    worker: Worker<T>,
}

impl<T: ?Sized> Queue<T> {
    fn state(&self) -> MutexGuard<'_, State<T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// If all threads have panicked, the job is dropped, which makes its caller panic too.
    fn push(&self, job: Job<T>) {
        let mut state = self.state();
        if let Some(worker) = state.idle.pop() {
            drop(state);
            self.dispatch(job, &worker);
        } else if state.alive > 0 {
            state.waiting.push_back(job);
        }
    }

    fn dispatch(&self, job: Job<T>, worker: &Worker<T>) {
        let turn = Busy { queue: self.clone(), worker: worker.clone() };
        worker.send((job, turn)).expect("a thread that has panicked is given nothing");
    }
}

impl<T: ?Sized + Send + 'static> Queue<T> {
    /// Adds a thread that owns `store`. Call it before the first job.
    pub(super) fn add_thread(&self, name: String, mut store: Box<T>) -> Result<JoinHandle<()>, StoreError> {
        let (worker, jobs): (Worker<T>, _) = mpsc::channel();
        let thread = Builder::new()
            .name(name)
            .spawn(move || jobs.into_iter().for_each(|(job, turn)| job(&mut *store, turn)))
            .map_err(|error| StoreError::Io(format!("a thread of the store cannot be started: {error}")))?;
        let mut state = self.state();
        state.idle.push(worker);
        state.alive += 1;
        Ok(thread)
    }

    /// Queues a job. It runs whether or not anybody waits for its result.
    pub(super) fn run<A: Send + 'static>(
        &self,
        work: impl FnOnce(&mut T) -> Result<A, StoreError> + Send + 'static,
    ) -> Pending<A> {
        let (answer, pending) = oneshot::channel();
        self.push(Box::new(move |store, turn| {
            let result = work(store);
            // Become idle before responding, so that a follow-up request finds this thread free.
            drop(turn);
            let _ = answer.send(result);
        }));
        Box::pin(async move {
            pending
                .await
                .expect("a thread of the store has panicked; what the store holds is what it last made durable")
        })
    }
}

impl<T: ?Sized> Drop for Busy<T> {
    fn drop(&mut self) {
        let mut state = self.queue.state();
        if thread::panicking() {
            state.alive -= 1;
            if state.alive == 0 {
                state.waiting.clear();
            }
        } else if let Some(job) = state.waiting.pop_front() {
            drop(state);
            self.queue.dispatch(job, &self.worker);
        } else {
            state.idle.push(self.worker.clone());
        }
    }
}

impl<T: ?Sized> Default for Queue<T> {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(State { waiting: VecDeque::new(), idle: Vec::new(), alive: 0 })))
    }
}

impl<T: ?Sized> Clone for Queue<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Each thread has its number for a store.
    fn queue(threads: u8) -> Queue<u8> {
        let queue = Queue::default();
        for number in 0..threads {
            queue.add_thread(number.to_string(), Box::new(number)).expect("starts");
        }
        queue
    }

    fn who(queue: &Queue<u8>) -> Pending<u8> {
        queue.run(|number| Ok(*number))
    }

    /// Keeps a thread busy until the sender is dropped. A message makes it panic.
    fn hold(queue: &Queue<u8>) -> (mpsc::Sender<()>, Pending<u8>) {
        let (release, released) = mpsc::channel();
        let held = queue.run(move |number| {
            assert!(released.recv().is_err(), "it was told to panic");
            Ok(*number)
        });
        (release, held)
    }

    /// None if the caller panics.
    async fn answer(pending: Pending<u8>) -> Option<u8> {
        let ended = tokio::time::timeout(Duration::from_secs(10), tokio::spawn(pending)).await;
        ended.expect("nobody waits for ever").ok().map(|number| number.expect("no job fails"))
    }

    #[tokio::test]
    async fn jobs_in_a_row_meet_one_thread_and_none_waits_while_another_is_idle() {
        let queue = queue(2);
        for _ in 0..100 {
            assert_eq!(answer(who(&queue)).await, Some(1));
        }
        let _held = hold(&queue);
        assert_eq!(answer(who(&queue)).await, Some(0));
    }

    #[tokio::test]
    async fn a_job_that_finds_all_threads_busy_goes_to_the_first_that_is_done() {
        for first in 0..2 {
            let queue = queue(2);
            let mut held = vec![hold(&queue), hold(&queue)];
            let late = who(&queue);
            let (release, done) = held.remove(first);
            drop(release);
            assert_eq!(answer(late).await, Some(done.await.expect("is done")));
        }
    }

    #[tokio::test]
    async fn a_panic_reaches_its_own_caller_and_the_others_only_when_no_thread_is_left() {
        let queue = queue(2);
        for left in [Some(0), None] {
            let (panic, held) = hold(&queue);
            let behind = who(&queue);
            panic.send(()).expect("it is held");
            assert_eq!(answer(held).await, None);
            assert_eq!(answer(behind).await, left);
            assert_eq!(answer(who(&queue)).await, left);
        }
    }
}
