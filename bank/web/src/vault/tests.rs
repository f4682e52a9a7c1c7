//! Stories of names, passwords and sessions.

use std::sync::atomic::{AtomicU64, Ordering};

use dacapo_core::time::{Now, Timestamp, WallTime};

use super::*;

/// A clock that a test moves.
#[derive(Default)]
struct Hands(AtomicU64);

impl Clock for Hands {
    fn now(&self) -> Now {
        let us = self.0.load(Ordering::Relaxed);
        Now { monotonic: Timestamp(us), wall: WallTime(us) }
    }
}

fn ada() -> UserId {
    UserId::new("ada").unwrap()
}

fn in_memory(story: impl AsyncFnOnce(&Vault, &Hands)) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let hands = Arc::new(Hands::default());
    let vault = Vault::open(None, Arc::clone(&hands) as Arc<dyn Clock>).unwrap();
    runtime.block_on(story(&vault, &hands));
}

#[test]
fn a_name_belongs_to_whoever_made_it_a_user_first() {
    in_memory(async |vault, _| {
        let person = vault.sign_up(&ada(), "Ada", "a long password".to_owned()).await.unwrap().unwrap();
        assert!(!person.is_created);
        // Nobody knows what became of the user: the same person goes on, with the same claim; another does not.
        let again = vault.sign_up(&ada(), "Ada", "a long password".to_owned()).await.unwrap();
        assert_eq!(again.as_ref(), Some(&person));
        assert_eq!(vault.sign_up(&ada(), "Ada", "another password".to_owned()).await.unwrap(), None);
        vault.mark_created(&ada()).await.unwrap();
        assert_eq!(vault.sign_up(&ada(), "Ada", "a long password".to_owned()).await.unwrap(), None);
        vault.release_name(&person).await.unwrap();
        assert!(
            vault.authenticate("ada", "a long password".to_owned()).await.unwrap().is_some(),
            "a user keeps the name"
        );
    });
}

#[test]
fn only_the_right_password_is_let_in() {
    in_memory(async |vault, _| {
        vault.sign_up(&ada(), "Ada", "a long password".to_owned()).await.unwrap();
        assert!(vault.authenticate("ada", "a long password".to_owned()).await.unwrap().is_some());
        for password in ["", "a long passwore", "A long password"] {
            assert_eq!(vault.authenticate("ada", password.to_owned()).await.unwrap(), None);
        }
        assert_eq!(vault.authenticate("nobody", "a long password".to_owned()).await.unwrap(), None);
    });
}

#[test]
fn a_session_ends_when_it_is_told_to_or_its_time_is_over() {
    in_memory(async |vault, hands| {
        vault.sign_up(&ada(), "Ada", "a long password".to_owned()).await.unwrap();
        let (one, other) = (vault.begin_session(&ada()).await.unwrap(), vault.begin_session(&ada()).await.unwrap());
        assert_eq!(vault.session_user(one.session_hash()).await.unwrap(), Some((ada(), "Ada".to_owned())));
        vault.end_session(one.session_hash()).await.unwrap();
        assert_eq!(vault.session_user(one.session_hash()).await.unwrap(), None);
        hands.0.store(SESSION.as_micros() as u64 - 1, Ordering::Relaxed);
        assert!(vault.session_user(other.session_hash()).await.unwrap().is_some());
        hands.0.store(SESSION.as_micros() as u64, Ordering::Relaxed);
        assert_eq!(vault.session_user(other.session_hash()).await.unwrap(), None);
    });
}

#[test]
fn a_vault_that_was_closed_is_one_file_with_everything_in_it() {
    let directory = dacapo_testkit::Scratch::new("vault");
    let (path, copy) = (directory.join("web.db"), directory.join("copy.db"));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let vault = Vault::open(Some(&path), Arc::new(Hands::default())).unwrap();
        vault.sign_up(&ada(), "Ada", "a long password".to_owned()).await.unwrap();
        vault.close().await.unwrap();
        assert!(matches!(vault.by_id(&ada()).await, Err(VaultError::Stopped)));
        let files: Vec<_> = directory.read_dir().unwrap().map(|file| file.unwrap().file_name()).collect();
        assert_eq!(files, ["web.db"]);
        std::fs::copy(&path, &copy).unwrap();
        let copied = Vault::open(Some(&copy), Arc::new(Hands::default())).unwrap();
        assert!(copied.authenticate("ada", "a long password".to_owned()).await.unwrap().is_some());
        copied.close().await.unwrap();
    });
}

#[test]
fn neither_a_password_nor_a_session_can_be_read_out_of_the_file() {
    in_memory(async |vault, _| {
        vault.sign_up(&ada(), "Ada", "a long password".to_owned()).await.unwrap();
        let secret = vault.begin_session(&ada()).await.unwrap();
        let read = |connection: &Connection| {
            let password: String = connection.query_row("SELECT password FROM users", [], |row| row.get(0))?;
            let kept: SecretHash = connection.query_row("SELECT kept FROM sessions", [], |row| row.get(0))?;
            Ok((password, kept))
        };
        let (password, kept) = vault.database.run(read).await.unwrap();
        assert!(password.starts_with("$argon2id$") && !password.contains("long"), "{password}");
        // The secret is 32 bytes, written as 64 digits. What is kept is neither those bytes, nor a part of the digits.
        assert_ne!(kept.map(|byte| format!("{byte:02x}")).concat(), secret.as_str());
        assert!(secret.as_str().as_bytes().windows(kept.len()).all(|digits| digits != kept));
    });
}

#[test]
fn a_user_s_oldest_session_makes_room_for_a_new_one() {
    in_memory(async |vault, hands| {
        vault.sign_up(&ada(), "Ada", "a long password".to_owned()).await.unwrap();
        let first = vault.begin_session(&ada()).await.unwrap();
        for number in 1..=u64::from(SESSIONS_MAX) {
            hands.0.store(number, Ordering::Relaxed);
            vault.begin_session(&ada()).await.unwrap();
        }
        assert_eq!(vault.session_user(first.session_hash()).await.unwrap(), None);
    });
}
