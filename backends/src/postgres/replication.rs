//! Finds the primary's replicas, and which of them a commit waits for.

use dacapo_core::store::StoreError;

use super::{Log, Purpose, connect::Request, line::column};
use crate::cluster::{Replica, Replication, Sight};

/// Lists the WAL senders. A user without `pg_monitor` sees the names, and nulls for the rest. The columns are:
/// 0 the standby names, 1 `fsync`, 2 the receiver's name, 3 whether it is synchronous, 4 its lag in bytes, and
/// 5 whether it cannot be promoted: a sender with a database is logical, and an archiver replays nothing.
const SENDERS: &str = "
    SELECT current_setting('synchronous_standby_names'), current_setting('fsync')::boolean, r.application_name,
        r.sync_state IN ('sync', 'quorum'), (pg_current_wal_lsn() - r.replay_lsn)::bigint,
        (SELECT a.datid FROM pg_stat_get_activity(r.pid) a WHERE a.pid = r.pid) IS NOT NULL
            OR (r.write_lsn IS NOT NULL AND r.replay_lsn IS NULL)
    FROM (VALUES (1)) one LEFT JOIN pg_stat_replication r
        ON r.state IS DISTINCT FROM 'backup' AND r.application_name <> 'pg_basebackup'
    ORDER BY r.application_name";

/// The names of clients that only archive the write-ahead log, and are never promoted.
const ARCHIVERS: &[&str] = &["pg_receivewal", "barman_receive_wal", "barman_streaming_backup"];

impl Log {
    pub(super) async fn replication(&self) -> Result<Replication, StoreError> {
        let rows = self.hosts.send(Sight::End, Purpose::Lead, Request::Statement(SENDERS, &[])).await?.rows;
        let (mut awaited, names) = parse_standby_names(column(rows.first(), 0)?);
        let mut replicas = Vec::new();
        for row in rows.iter().map(Some) {
            let Some(name) = column::<Option<&str>>(row, 2)? else { continue };
            let is_named = names.iter().any(|named| named == "*" || named.eq_ignore_ascii_case(name));
            let is_synchronous = column::<Option<bool>>(row, 3)?.unwrap_or(is_named);
            let lag_bytes = column::<Option<i64>>(row, 4)?.map(|bytes| bytes.max(0) as u64);
            if ARCHIVERS.contains(&name) || column(row, 5)? {
                // A commit that this archiver has confirmed waits for one replica less.
                awaited = awaited.saturating_sub(is_synchronous.into());
            } else {
                replicas.push(Replica { name: name.to_owned(), is_synchronous, lag_bytes });
            }
        }
        let syncs: bool = column(rows.first(), 1)?;
        Ok(Replication { awaited, replicas, unsafe_setting: (!syncs).then(|| "fsync = off".to_owned()) })
    }
}

/// Parses `synchronous_standby_names` into a count and names: `a, b`, `2 (a, b)`, `FIRST 1 (a)` or `ANY 2 ("a-1", *)`.
fn parse_standby_names(setting: &str) -> (usize, Vec<String>) {
    let (mut count, mut words) = (None, Vec::<String>::new());
    let (mut word, mut is_quoted) = (String::new(), false);
    let is_separator = |character: char| character.is_whitespace() || "(,)".contains(character);
    let mut characters = setting.chars().chain([' ']).peekable();
    while let Some(character) = characters.next() {
        match character {
            '"' if is_quoted && characters.next_if_eq(&'"').is_some() => word.push('"'),
            '"' => is_quoted = !is_quoted,
            _ if is_quoted || !is_separator(character) => word.push(character),
            _ => {
                words.extend(Some(std::mem::take(&mut word)).filter(|word| !word.is_empty()));
                // The words before the list are no names, and the last of them is the count.
                if character == '(' {
                    count = std::mem::take(&mut words).last().and_then(|number| number.parse().ok());
                }
            }
        }
    }
    (count.unwrap_or(words.len().min(1)), words)
}
