//! A *seal* is the checksum of a row that is not an event. It is needed because SQLite does not check its pages.
//!
//! A row gets its checksum when it is written, and is checked whenever it is read, so that a flipped bit is refused and
//! never served. Events have a checksum of their own, which covers the names, keys and correlations that they refer to.
//! Checksums cannot show that a row is missing because an index or a page is damaged; opening a small file checks for
//! that (`verify`).

use std::hash::Hasher as _;

use dacapo_core::{digest::StableHasher, store::StoreError};

/// Hashes the fields of a row.
pub(in crate::sqlite) struct Seal(StableHasher);

impl Seal {
    /// Begins with the table's name, so that a row cannot be mistaken for one of another table.
    pub(in crate::sqlite) fn new(table: &str) -> Self {
        Self(StableHasher::new(0)).text(table)
    }

    pub(in crate::sqlite) fn number(mut self, number: i64) -> Self {
        self.0.write_u64(number as u64);
        self
    }

    pub(in crate::sqlite) fn text(mut self, text: &str) -> Self {
        self.0.write_u64(text.len() as u64);
        self.0.write(text.as_bytes());
        self
    }

    /// The checksum as it is stored.
    pub(in crate::sqlite) fn value(self) -> i64 {
        self.0.finish() as i64
    }

    /// Fails if the stored checksum differs. A row that is older than the seals has none, and passes.
    pub(in crate::sqlite) fn check(self, stored: Option<i64>, what: impl FnOnce() -> String) -> Result<(), StoreError> {
        match stored {
            Some(stored) if stored != self.value() => {
                Err(StoreError::Damaged(format!("{} does not match its checksum", what())))
            }
            _ => Ok(()),
        }
    }
}

pub(in crate::sqlite) fn term(term: i64) -> Seal {
    Seal::new("meta").number(term)
}

pub(in crate::sqlite) fn name(id: i64, name: &str) -> Seal {
    Seal::new("names").number(id).text(name)
}

pub(in crate::sqlite) fn key(id: i64, key: &str, version: i64, head: i64, by_type: &str) -> Seal {
    Seal::new("keys").number(id).text(key).number(version).number(head).text(by_type)
}

pub(in crate::sqlite) fn service(name: &str, types: &str) -> Seal {
    Seal::new("services").text(name).text(types)
}

/// A service's frontier has its own seal, since it moves with most commits, while the types hardly ever change.
pub(in crate::sqlite) fn frontier(name: &str, frontier: i64) -> Seal {
    Seal::new("frontiers").text(name).number(frontier)
}

pub(in crate::sqlite) fn lane(
    service: &str,
    key: &str,
    next_version: i64,
    failures: u32,
    parked: Option<&str>,
) -> Seal {
    let seal = Seal::new("lanes").text(service).text(key).number(next_version).number(i64::from(failures));
    seal.number(i64::from(parked.is_some())).text(parked.unwrap_or_default())
}

/// A row of `completions`, as it is stored.
pub(in crate::sqlite) struct CompletionRow<'a> {
    pub(in crate::sqlite) position: i64,
    pub(in crate::sqlite) service: i64,
    pub(in crate::sqlite) skipped: bool,
    pub(in crate::sqlite) instance: Option<i64>,
    pub(in crate::sqlite) epoch: i64,
    pub(in crate::sqlite) attempt: u32,
    pub(in crate::sqlite) time: i64,
    pub(in crate::sqlite) produced: &'a str,
}

impl CompletionRow<'_> {
    pub(in crate::sqlite) fn seal(&self) -> Seal {
        let instance = self.instance.unwrap_or(-1);
        let numbers = [self.position, self.service, i64::from(self.skipped), instance, self.epoch, self.time];
        let seal = numbers.into_iter().fold(Seal::new("completions"), Seal::number);
        seal.number(i64::from(self.attempt)).text(self.produced)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seals_never_change_since_they_stand_in_files() {
        let completion = CompletionRow {
            position: 120,
            service: 3,
            skipped: false,
            instance: Some(4),
            epoch: 2,
            attempt: 1,
            time: 1_700_000_000_000_000,
            produced: "121 122",
        };
        let skipped = CompletionRow { skipped: true, instance: None, epoch: 0, attempt: 0, produced: "", ..completion };
        let types = r#"[{"event_type":"Opened","since":0}]"#;
        for (seal, stored) in [
            (term(7), 3_711_013_366_049_341_834),
            (name(3, "Zoë"), -6_551_349_950_544_579_173),
            (key(5, "acc-3", 9, 120, "1:8 2:9"), -2_355_629_908_444_325_756),
            (service("accounts", types), -1_938_760_647_212_323_145),
            (frontier("accounts", 118), -5_143_489_664_532_573_040),
            (lane("accounts", "acc-3", 4, 8, Some("it fails")), 8_274_257_504_959_427_817),
            (lane("accounts", "acc-3", 4, 8, None), 8_258_849_741_904_073_942),
            (completion.seal(), -4_574_011_512_388_535_641),
            (skipped.seal(), 8_825_991_591_984_306_176),
        ] {
            assert_eq!(seal.value(), stored);
        }
    }
}
