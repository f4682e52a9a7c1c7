//! Serves the application on port 8000, with the database that `DATABASE_URL` names.

use std::{env, error::Error};

use sqlx::PgPool;
use tokio::net::TcpListener;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let url = env::var("DATABASE_URL").map_err(|_| "set DATABASE_URL to the address of a PostgreSQL database")?;
    let pool = PgPool::connect(&url).await?;
    stock::migrate(&pool).await?;
    axum::serve(TcpListener::bind("0.0.0.0:8000").await?, stock::router(pool)).await?;
    Ok(())
}
