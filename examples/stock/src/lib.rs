//! Products, and orders that take from their stock. `order` has the race that `docs/tutorials/rust-service.md` finds.

use axum::{
    Json, Router,
    extract::{Path, State},
    http::StatusCode,
    response::{IntoResponse, Response},
    routing::{get, post},
};
use serde::{Deserialize, Serialize};
use sqlx::PgPool;

/// Creates the tables that are missing.
pub async fn migrate(pool: &PgPool) -> sqlx::Result<()> {
    sqlx::raw_sql(include_str!("../schema.sql")).execute(pool).await?;
    Ok(())
}

/// The whole application.
pub fn router(pool: PgPool) -> Router {
    Router::new()
        .route("/products", post(add))
        .route("/products/{id}", get(show))
        .route("/products/{id}/orders", post(order))
        .with_state(pool)
}

#[derive(Deserialize)]
struct NewProduct {
    name: String,
    stock: u16,
}

#[derive(Serialize)]
struct Product {
    id: i32,
    name: String,
    stock: i32,
}

#[derive(Deserialize)]
struct Order {
    quantity: u16,
}

async fn add(State(pool): State<PgPool>, Json(new): Json<NewProduct>) -> Result<(StatusCode, Json<Product>)> {
    let stock = i32::from(new.stock);
    let insert = sqlx::query_scalar("insert into products (name, stock) values ($1, $2) returning id");
    let id = insert.bind(&new.name).bind(stock).fetch_one(&pool).await?;
    Ok((StatusCode::CREATED, Json(Product { id, name: new.name, stock })))
}

async fn show(State(pool): State<PgPool>, Path(id): Path<i32>) -> Result<Json<Product>> {
    let select = sqlx::query_as("select name, stock from products where id = $1");
    let (name, stock) = select.bind(id).fetch_one(&pool).await?;
    Ok(Json(Product { id, name, stock }))
}

async fn order(State(pool): State<PgPool>, Path(id): Path<i32>, Json(order): Json<Order>) -> Result<StatusCode> {
    let quantity = i32::from(order.quantity);
    let mut transaction = pool.begin().await?;
    let select = sqlx::query_scalar("select stock from products where id = $1");
    let stock: i32 = select.bind(id).fetch_one(&mut *transaction).await?;
    if stock < quantity {
        return Ok(StatusCode::CONFLICT);
    }
    let update = sqlx::query("update products set stock = $1 where id = $2");
    update.bind(stock - quantity).bind(id).execute(&mut *transaction).await?;
    let insert = sqlx::query("insert into orders (product, quantity) values ($1, $2)");
    insert.bind(id).bind(quantity).execute(&mut *transaction).await?;
    transaction.commit().await?;
    Ok(StatusCode::CREATED)
}

type Result<T> = std::result::Result<T, DatabaseError>;

struct DatabaseError(sqlx::Error);

impl From<sqlx::Error> for DatabaseError {
    fn from(error: sqlx::Error) -> Self {
        Self(error)
    }
}

impl IntoResponse for DatabaseError {
    fn into_response(self) -> Response {
        let status = match self.0 {
            sqlx::Error::RowNotFound => StatusCode::NOT_FOUND,
            sqlx::Error::Database(error) if error.is_unique_violation() => StatusCode::CONFLICT,
            error => {
                eprintln!("the database has failed: {error}");
                StatusCode::SERVICE_UNAVAILABLE
            }
        };
        status.into_response()
    }
}
