// Reports the rows of an SQLite that Dacapo cannot read from the disk: it is in memory, or has an open transaction.
"use strict";

const { emit, note, before } = require("./events.cjs");

/** Dacapo compares no larger table either. */
const ROWS_MAX = 20_000;
const NAME = ":memory:";

const CATALOGUE = `
  select name,
    (select json_group_array(name) from pragma_table_info(t.name)) as columns,
    (select json_group_array(sql) from sqlite_master where tbl_name = t.name and sql is not null) as definition
  from sqlite_master t where type = 'table' and rootpage > 0 and name not glob 'sqlite_*'`;

/** The connection that was used last. Others are those of earlier cases. @type {any} */
let latest;
/** The columns and rows of each table, as they were last reported. @type {Map<string, string>} */
const reported = new Map();
const patched = new WeakSet();

/** @param {string} name The name or path of a module. @param {any} exported */
function patchModule(name, exported) {
  if (!/(^|\/)(better-sqlite3|libsql|sqlite3)(\/|$)/.test(name)) return;
  const methods = (exported?.Database ?? exported)?.prototype;
  // The native class of better-sqlite3 lies below the one that is used.
  if (!methods?.prepare || name.endsWith(".node") || patched.has(methods)) return;
  patched.add(methods);
  for (const method of ["prepare", "exec", "run", "all"]) {
    if (Object.getOwnPropertyDescriptor(methods, method)?.writable) before(methods, method, (it) => (latest = it));
  }
}

/** @param {any} database @param {string} sql @returns {Promise<any[]>} */
async function select(database, sql) {
  if (!database.all) return (await database.prepare(sql)).all();
  return new Promise((resolve, reject) => {
    database.all(sql, (/** @type {unknown} */ error, /** @type {any[]} */ rows) => (error ? reject(error) : resolve(rows)));
  });
}

/** Reports the tables that have changed, and returns the names of the databases that were read. */
async function reportRows() {
  const database = latest;
  if (!database?.open) return [];
  try {
    const [{ file }] = await select(database, "pragma database_list");
    if (file && !database.inTransaction) return [];
    const gone = new Set(reported.keys());
    for (const { name, columns, definition } of await select(database, CATALOGUE)) {
      const rows = await rowsOf(database, name, JSON.parse(columns));
      report(name, { columns: JSON.parse(columns), definition: JSON.parse(definition), rows });
      gone.delete(name);
    }
    for (const name of gone) report(name, { rows: null });
    return [NAME];
  } catch (error) {
    note(`the rows of a database were not read: ${error}`);
    return [];
  }
}

/** @param {any} database @param {string} table @param {string[]} columns */
async function rowsOf(database, table, columns) {
  const values = columns.map((column, place) => `quote(${quoted(column)}) as c${place}`);
  const rows = await select(database, `select ${values} from ${quoted(table)} limit ${ROWS_MAX + 1}`);
  if (rows.length <= ROWS_MAX) return rows.map((row) => columns.map((_, place) => valueOf(row[`c${place}`])));
  note(`the table ${table} has more than ${ROWS_MAX} rows, and is left out of fixtures`);
  return null;
}

/** @param {string} table @param {object} content */
function report(table, content) {
  const text = JSON.stringify(content);
  if (reported.get(table) !== text) emit("rows", { kind: "sqlite", database: NAME, table, ...content });
  reported.set(table, text);
}

/** @param {string} name */
function quoted(name) {
  return `"${name.replaceAll('"', '""')}"`;
}

/** Reads a literal of SQL. A number that JavaScript would round stays a text. @param {string} literal */
function valueOf(literal) {
  if (literal === "NULL") return null;
  if (literal.startsWith("'")) return literal.slice(1, -1).replaceAll("''", "'");
  if (literal.startsWith("X'")) return { hex: literal.slice(2, -1).toLowerCase() };
  return Math.abs(Number(literal)) <= Number.MAX_SAFE_INTEGER ? Number(literal) : literal;
}

module.exports = { patchModule, reportRows };
