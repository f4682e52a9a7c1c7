//! Reads trees, records and the catalogue from the pages of a database, wherever those come from.

use std::collections::{BTreeSet, VecDeque};

use super::format::{Cell, Field, Page, fields};
use crate::observe::values::big_endian;

/// The pages of a b-tree, level by level.
pub(crate) struct Tree {
    pub(crate) inner: Vec<u32>,
    /// A page that is missing or damaged counts as a leaf.
    pub(crate) leaves: Vec<u32>,
    /// Whether no page was missing or damaged.
    pub(crate) is_whole: bool,
}

/// A table, an index, a view or a trigger in the catalogue.
pub(crate) struct Object {
    pub(crate) kind: String,
    pub(crate) name: String,
    /// The table that it is or belongs to.
    pub(crate) table: String,
    /// 0 if it has no pages.
    pub(crate) root: u32,
    pub(crate) sql: String,
}

impl Object {
    /// Whether it is an application's table or an index of one, and is not virtual.
    pub(crate) fn has_pages(&self) -> bool {
        self.root != 0 && !self.table.starts_with("sqlite_")
    }

    pub(crate) fn has_rows(&self) -> bool {
        self.kind == "table" && self.has_pages()
    }
}

/// A source of pages. Its methods return `None` where pages are missing or damaged.
pub(crate) trait Pages {
    /// The file's header. It has the reserved bytes of each page at offset 20, and the encoding (2 or 3 for UTF-16) at 56.
    fn header(&self) -> &[u8];

    /// A page without its reserved space.
    fn page(&self, number: u32) -> Option<Vec<u8>>;

    fn usable_bytes(&self, page_bytes: usize) -> usize {
        page_bytes.saturating_sub(big_endian::<1>(self.header(), 20).unwrap_or(0))
    }

    /// Lists the pages of a b-tree. All leaves are at the same depth, so only the first of them is read.
    fn tree(&self, root: u32) -> Tree {
        let (mut inner, mut leaves, mut queue) = (Vec::new(), Vec::new(), VecDeque::from([root]));
        while let Some(&number) = queue.front() {
            match self.page(number).as_deref().and_then(|bytes| Page::of(number, bytes)) {
                Some(page) if page.is_leaf() => break,
                Some(page) if !inner.contains(&number) => {
                    inner.push(number);
                    queue.extend(page.children());
                }
                _ => leaves.push(number),
            }
            queue.pop_front();
        }
        let is_whole = leaves.is_empty();
        leaves.extend(queue);
        Tree { inner, leaves, is_whole }
    }

    /// Returns all objects of the schema, whose root is page 1, in order of creation. `None` stands for an unreadable part.
    fn catalogue(&self) -> Vec<Option<Object>> {
        let mut objects = Vec::new();
        for number in self.tree(1).leaves {
            match self.page(number).as_deref().and_then(|bytes| Page::of(number, bytes)) {
                Some(page) if page.is_leaf() => objects.extend(page.cells().iter().map(|cell| self.object(cell))),
                _ => objects.push(None),
            }
        }
        objects
    }

    fn object(&self, cell: &Cell<'_>) -> Option<Object> {
        let (record, _) = self.record(cell)?;
        let [kind, name, table, root, sql] = fields(&record)[..] else { return None };
        let text = |field| if let Field::Text(bytes) = field { self.text(bytes) } else { String::new() };
        let root = if let Field::Integer(number) = root { number as u32 } else { 0 };
        Some(Object { kind: text(kind), name: text(name), table: text(table), root, sql: text(sql) })
    }

    /// The whole record of a cell, and its overflow pages. Each of those begins with 4 bytes for the number of the next.
    fn record(&self, cell: &Cell<'_>) -> Option<(Vec<u8>, BTreeSet<u32>)> {
        let (mut record, mut pages, mut next) = (cell.local.to_vec(), BTreeSet::new(), cell.overflow);
        while record.len() < cell.record_bytes {
            let page = self.page(next).filter(|_| pages.insert(next))?;
            record.extend_from_slice(page.get(4..)?);
            next = big_endian::<4>(&page, 0)? as u32;
        }
        record.truncate(cell.record_bytes);
        Some((record, pages))
    }

    /// Decodes a text in the encoding of this database.
    fn text(&self, bytes: &[u8]) -> String {
        let unit = match big_endian::<4>(self.header(), 56) {
            Some(2) => u16::from_le_bytes,
            Some(3) => u16::from_be_bytes,
            _ => return String::from_utf8_lossy(bytes).into_owned(),
        };
        String::from_utf16_lossy(&bytes.as_chunks().0.iter().copied().map(unit).collect::<Vec<_>>())
    }
}
