//! A cluster of three etcd, asked through its gateway for JSON.

use base64::prelude::*;
use dacapo_programs::prelude::*;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use crate::{
    SetupError,
    setup::{entrypoint, installed},
    workload::{AnyError, Reply, found, key_and_value, numbers, stored},
};

/// Customers ask any member.
pub fn simulation() -> Result<Simulation, SetupError> {
    installed("etcd")?;
    // A member that crashes during its first start may refuse to join, so faults wait until the cluster has a leader.
    let etcd = entrypoint("etcd", 3, include_str!("../files/etcd/entry.sh")).port(2379).ready_when("/health");
    Ok(numbers(Simulation::of_programs([etcd]).named("etcd").client(client), &["etcd"]))
}

async fn client(host: String, operation: Operation) -> Reply {
    let (key, value) = key_and_value(&operation);
    let key = BASE64_STANDARD.encode(key);
    if let Some(value) = value {
        call(&host, "put", json!({ "key": key, "value": BASE64_STANDARD.encode(value) })).await?;
        return Ok(stored());
    }
    let range = call(&host, "range", json!({ "key": key })).await?;
    let value = range["kvs"][0]["value"].as_str().map(|value| BASE64_STANDARD.decode(value)).transpose()?;
    Ok(found(value.map(String::from_utf8).transpose()?))
}

async fn call(host: &str, method: &str, request: Value) -> Result<Value, AnyError> {
    let mut stream = TcpStream::connect((host, 2379)).await?;
    let body = request.to_string();
    let request = format!("POST /v3/kv/{method} HTTP/1.0\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    stream.write_all(request.as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    let (head, body) = response.split_once("\r\n\r\n").ok_or("the connection was closed")?;
    if head.starts_with("HTTP/1.0 200") { Ok(serde_json::from_str(body)?) } else { Err(body.into()) }
}
