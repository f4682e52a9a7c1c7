//! Compares one table or index of two files, a slice at a time. Both files may change between slices.
//!
//! A walk goes from the last entry to the first, so it ends however fast the table grows.

use std::{hash::Hasher as _, ops::RangeInclusive};

use dacapo_core::digest::StableHasher;
use rusqlite::{
    Connection, Result, Row, params_from_iter,
    types::{Value, ValueRef},
};

use crate::sqlite::verify::indexes::quoted;

/// Reading a column takes about as long as hashing this many bytes.
const COLUMN_COST_BYTES: usize = 16;

const ROWID: &str = "_rowid_";

#[derive(Debug)]
pub(super) struct Walk {
    /// The name of the table or index.
    pub(super) name: String,
    /// A statement that reads only the pages of that table or index. The columns of `order` come first.
    select: String,
    /// The columns that it is sorted by.
    order: Vec<String>,
    /// The values of those columns in the entry that was read last. Empty at the beginning.
    last_key: Vec<Value>,
}

/// The entries that a walk has read in one go, as a digest.
#[derive(Default, PartialEq)]
pub(super) struct Slice {
    digest: u64,
    bytes: usize,
    /// The first column of the first and of the last entry, if that is a number.
    highest: Option<i64>,
    lowest: Option<i64>,
    /// The sort key after which the walk continues. Empty if it has ended.
    last_key: Vec<Value>,
}

impl Walk {
    /// Returns a walk for each table and index of a file.
    pub(super) fn for_file(file: &Connection) -> Result<Vec<Self>> {
        // `wr` means "without rowid".
        let mut tables = file.prepare(
            "SELECT name, NOT wr FROM pragma_table_list
             WHERE schema = 'main' AND type = 'table' AND name NOT LIKE 'sqlite%' ORDER BY name",
        )?;
        let mut walks = Vec::new();
        for row in tables.query_map([], |row| <(String, bool)>::try_from(row))? {
            let (table, has_rowid) = row?;
            for index in names(file, "SELECT name FROM pragma_index_list(?1)", &table)? {
                let columns = names(file, "SELECT name FROM pragma_index_info(?1) ORDER BY seqno", &index)?;
                let mut order: Vec<String> = columns.iter().map(|column| quoted(column)).collect();
                if has_rowid {
                    order.push(ROWID.to_owned());
                }
                // A table without rowids is its own index.
                let others = if has_rowid { "" } else { ", *" };
                let select = format!(
                    "SELECT {}{others} FROM {} INDEXED BY {}",
                    order.join(", "),
                    quoted(&table),
                    quoted(&index)
                );
                walks.push(Self { name: index, select, order, last_key: Vec::new() });
            }
            if has_rowid {
                let select = format!("SELECT {ROWID}, * FROM {} NOT INDEXED", quoted(&table));
                walks.push(Self { name: table, select, order: vec![ROWID.to_owned()], last_key: Vec::new() });
            }
        }
        Ok(walks)
    }

    /// Compares the next slice of both files, and subtracts its bytes from `room`. Returns `None` if they differ.
    pub(super) fn compare(&mut self, one: &Connection, other: &Connection, room: &mut usize) -> Result<Option<Slice>> {
        let slice = self.read_slice(one, *room)?;
        if slice != self.read_slice(other, *room)? {
            return Ok(None);
        }
        *room = room.saturating_sub(slice.bytes);
        self.last_key.clone_from(&slice.last_key);
        Ok(Some(slice))
    }

    fn read_slice(&self, file: &Connection, room: usize) -> Result<Slice> {
        let mut slice = Slice::default();
        for condition in self.conditions() {
            let sql = format!("{} WHERE {condition} ORDER BY {} DESC", self.select, self.order.join(" DESC, "));
            let mut statement = file.prepare(&sql)?;
            let parameters = &self.last_key[..statement.parameter_count()];
            let mut rows = statement.query(params_from_iter(parameters))?;
            while let Some(row) = rows.next()? {
                slice.add(row);
                if slice.bytes >= room {
                    slice.last_key = (0..self.order.len()).map(|column| row.get(column)).collect::<Result<_>>()?;
                    return Ok(slice);
                }
            }
        }
        Ok(slice)
    }

    /// Returns conditions that select the remaining entries, in their order: `a = ? AND b < ?`, then `a < ?`. SQLite finds
    /// the beginning of each by a search, also among many entries that differ only in their rowids.
    fn conditions(&self) -> Vec<String> {
        if self.last_key.is_empty() {
            return vec!["true".to_owned()];
        }
        let lengths = (1..=self.order.len()).rev();
        lengths.map(|length| format!("{} < ?", self.order[..length].join(" = ? AND "))).collect()
    }
}

impl Slice {
    pub(super) fn has_more(&self) -> bool {
        !self.last_key.is_empty()
    }

    /// Returns the range of rowids in a slice of a table.
    pub(super) fn rowids(&self) -> Option<RangeInclusive<u64>> {
        Some(self.lowest? as u64..=self.highest? as u64)
    }

    fn add(&mut self, row: &Row<'_>) {
        let mut hasher = StableHasher::new(self.digest);
        for column in 0..row.as_ref().column_count() {
            let value = row.get_ref_unwrap(column);
            hasher.write_u8(value.data_type() as u8);
            self.bytes += COLUMN_COST_BYTES;
            match value {
                // No table has a floating-point column.
                ValueRef::Null | ValueRef::Real(_) => {}
                ValueRef::Integer(number) => hasher.write_i64(number),
                ValueRef::Text(bytes) | ValueRef::Blob(bytes) => {
                    hasher.write(bytes);
                    self.bytes += bytes.len();
                }
            }
        }
        self.digest = hasher.finish();
        self.lowest = row.get_ref_unwrap(0).as_i64().ok();
        self.highest = self.highest.or(self.lowest);
    }
}

fn names(file: &Connection, sql: &str, argument: &str) -> Result<Vec<String>> {
    file.prepare(sql)?.query_map([argument], |row| row.get(0))?.collect()
}
