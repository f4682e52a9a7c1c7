//! Tests in the two usual styles. Each has a database of its own, on the server of `compose.yaml`.

mod orders;
mod products;

use sqlx::{AssertSqlSafe, Connection, Executor, PgConnection, PgPool};

const SERVER: &str = "postgres://stock:secret@localhost:5432";

/// Makes a database with one product: ten packets of tea.
async fn database(name: &str) -> PgPool {
    let mut server = PgConnection::connect(&format!("{SERVER}/postgres")).await.expect("PostgreSQL runs");
    server.execute(AssertSqlSafe(format!("drop database if exists test_{name}"))).await.unwrap();
    server.execute(AssertSqlSafe(format!("create database test_{name}"))).await.unwrap();
    let pool = PgPool::connect(&format!("{SERVER}/test_{name}")).await.unwrap();
    stock::migrate(&pool).await.unwrap();
    pool.execute("insert into products (name, stock) values ('tea', 10)").await.unwrap();
    pool
}
