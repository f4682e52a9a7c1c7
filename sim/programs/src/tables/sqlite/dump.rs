//! Dumps all rows of an SQLite file, exactly as they are stored, for a fixture.

use std::{collections::BTreeSet, path::Path};

use serde_json::Value;

use super::{DAMAGED, Database, Object, Record};
use crate::observe::sqlite::{
    format::{Field, fields},
    pages::Pages as _,
    schema::Definition,
    snapshot::Snapshot,
};
use crate::tables::{
    Files,
    copying::{DatabaseDump, TableName, bytes_value},
};

/// The tables of a database. Empty if the file is damaged.
pub(crate) fn table_names(files: &dyn Files, path: &Path) -> BTreeSet<TableName> {
    let objects = open(files, path).map_or_default(|(_, objects)| objects);
    objects.into_iter().filter(Object::has_rows).map(|table| (String::new(), table.name)).collect()
}

pub(crate) fn dump(files: &dyn Files, path: &Path) -> Result<DatabaseDump, String> {
    let (database, objects) = open(files, path).ok_or(DAMAGED)?;
    let read = |table: &Object| {
        let definition = Definition::of(&table.sql).ok_or("a CREATE TABLE is not understood")?;
        let records = database.records(&database.snapshot.whole_tree(table.root).ok_or(DAMAGED)?)?;
        let rows: Vec<_> = records.iter().map(|record| database.stored_row(record, &definition)).collect();
        Ok::<_, String>((definition, rows))
    };
    let sequence_table = objects.iter().find(|it| it.name == "sqlite_sequence");
    let (_, sequences) = sequence_table.map(read).transpose()?.unwrap_or_default();
    let mut dump = DatabaseDump::default();
    for object in objects.iter().filter(|it| it.has_rows()) {
        let name = (String::new(), object.name.clone());
        let (definition, rows) = match read(object) {
            Err(why) if why == crate::tables::too_many_rows() => {
                dump.too_large.insert(name);
                continue;
            }
            found => found?,
        };
        let mut columns: Vec<String> = definition.columns.iter().map(|column| column.name.clone()).collect();
        columns.extend(definition.hides_rowid().then(|| "rowid".to_owned()));
        let key = definition.rowid_column.map(|place| columns[place].clone());
        let last_id = sequences.iter().find(|row| row[0] == object.name).and_then(|row| row.get(1)?.as_i64());
        if let Some(table) = dump.add(name, columns, rows) {
            table.next_ids.extend(key.zip(last_id.map(|id| id.saturating_add(1))));
        }
    }
    dump.define(objects.into_iter().filter(|it| !it.name.starts_with("sqlite_")).map(|it| it.sql).collect());
    Ok(dump)
}

fn open(files: &dyn Files, path: &Path) -> Option<(Database, Vec<Object>)> {
    let database = Database { snapshot: Snapshot::open(path, &|path| files.current(path))?, tables: [].into() };
    let objects = database.objects()?;
    Some((database, objects))
}

impl Definition {
    /// Whether its rows have a rowid that is not a column. Applications and full-text indexes may still use it.
    fn hides_rowid(&self) -> bool {
        self.has_rowid
            && self.rowid_column.is_none()
            && !self.columns.iter().any(|it| it.name.eq_ignore_ascii_case("rowid"))
    }
}

impl Database {
    fn stored_row(&self, record: &Record, definition: &Definition) -> Vec<Value> {
        let mut row = definition.defaults.clone();
        for (index, (value, field)) in row.iter_mut().zip(fields(&record.bytes)).enumerate() {
            *value = match field {
                Field::Null if definition.rowid_column == Some(index) => record.rowid.into(),
                Field::Null => Value::Null,
                Field::Integer(number) => number.into(),
                // JSON has no infinity.
                Field::Real(number) => number.clamp(f64::MIN, f64::MAX).into(),
                Field::Text(bytes) => self.snapshot.text(bytes).into(),
                Field::Blob(bytes) => bytes_value(bytes),
            };
        }
        row.extend(definition.hides_rowid().then(|| record.rowid.into()));
        row
    }
}
