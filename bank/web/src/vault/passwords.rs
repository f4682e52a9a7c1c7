//! Password hashing with Argon2id, on its own threads.
//!
//! For an unknown name, a random hash is checked, so that the duration of a log-in does not reveal which names exist.

use std::{
    sync::{Arc, Mutex, PoisonError, mpsc},
    thread,
};

use argon2::{Argon2, PasswordHash, PasswordHasher as _, PasswordVerifier as _};
use tokio::sync::oneshot;

use super::VaultError;
use crate::secrets::random;

type Job = Box<dyn FnOnce(&Argon2<'_>) + Send>;

/// A handle that sends jobs to the hashing threads.
#[derive(Debug, Clone)]
pub(super) struct Hasher {
    jobs: mpsc::Sender<Job>,
    /// The hash of a random password, which is checked for unknown names.
    dummy_hash: Arc<str>,
}

impl Hasher {
    pub(super) fn start(threads: usize) -> Result<Self, VaultError> {
        let (jobs, queue) = mpsc::channel::<Job>();
        let queue = Arc::new(Mutex::new(queue));
        for number in 0..threads {
            let queue = Arc::clone(&queue);
            thread::Builder::new().name(format!("passwords-{number}")).spawn(move || {
                let argon2 = Argon2::default();
                loop {
                    let job = queue.lock().unwrap_or_else(PoisonError::into_inner).recv();
                    let Ok(job) = job else { return };
                    job(&argon2);
                }
            })?;
        }
        let dummy_hash = hash(&Argon2::default(), &random::<32>())?.into();
        Ok(Self { jobs, dummy_hash })
    }

    /// The hash of a password, with its salt and parameters.
    pub(super) async fn hash(&self, password: String) -> Result<String, VaultError> {
        self.run(move |argon2| hash(argon2, password.as_bytes())).await?
    }

    /// Whether the password matches the stored hash. Without a hash it returns false, and takes just as long.
    pub(super) async fn verify(&self, password: String, stored: Option<String>) -> Result<bool, VaultError> {
        let dummy_hash = Arc::clone(&self.dummy_hash);
        self.run(move |argon2| {
            let text = stored.as_deref().unwrap_or(&dummy_hash);
            let parsed = PasswordHash::new(text).map_err(|error| VaultError::Hash(error.to_string()))?;
            Ok(argon2.verify_password(password.as_bytes(), &parsed).is_ok() && stored.is_some())
        })
        .await?
    }

    async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce(&Argon2<'_>) -> T + Send + 'static,
    ) -> Result<T, VaultError> {
        let (answer, answered) = oneshot::channel();
        let job = Box::new(move |argon2: &Argon2<'_>| drop(answer.send(job(argon2))));
        self.jobs.send(job).map_err(|_| VaultError::Stopped)?;
        answered.await.map_err(|_| VaultError::Stopped)
    }
}

fn hash(argon2: &Argon2<'_>, password: &[u8]) -> Result<String, VaultError> {
    let hash = argon2.hash_password_with_salt(password, &random::<16>());
    hash.map(|hash| hash.to_string()).map_err(|error| VaultError::Hash(error.to_string()))
}
