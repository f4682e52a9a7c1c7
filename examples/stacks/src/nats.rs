//! nats-server with a stream in JetStream, which has a subject for each key.

use base64::prelude::*;
use dacapo_programs::prelude::*;
use serde_json::{Value, json};

use crate::{
    SetupError,
    connection::Connection,
    setup::installed,
    workload::{AnyError, Reply, found, key_and_value, numbers, stored},
};

/// One server. A power cut breaks the promise, since it confirms a message before it has synced it.
///
/// From version 2.10 on, `sync_interval: always` changes that. Debian 12 has version 2.9.
pub fn simulation() -> Result<Simulation, SetupError> {
    let nats =
        executable("nats", 1, installed("nats-server")?).argument("--jetstream").argument("--store_dir=/srv/data");
    Ok(numbers(Simulation::of_programs([nats]).named("nats").client(client), &["nats"]))
}

/// The same under the default faults that never take the power.
pub fn with_power() -> Result<Simulation, SetupError> {
    let power = [Family::PowerCut, Family::CrashInstance, Family::CrashSeveral];
    let disk = [Family::FsyncFails, Family::ReadError, Family::DiskFull];
    Ok(simulation()?.named("nats-with-power").faults(Faults::swarm().without(power).without(disk)))
}

async fn client(host: String, operation: Operation) -> Reply {
    let mut nats = Connection::open(&host, 4222).await?;
    nats.line().await?;
    // An earlier attempt may still get its answer, so each operation has its own subject for replies.
    let inbox = format!("inbox.{}", operation.id);
    nats.send(&format!("CONNECT {}\r\nSUB {inbox}.* 1", json!({ "verbose": false }))).await?;
    let (key, value) = key_and_value(&operation);
    let subject = format!("numbers.{key}");
    if let Some(value) = value {
        let stream = json!({ "name": "numbers", "subjects": ["numbers.*"], "storage": "file" }).to_string();
        succeeded(request(&mut nats, "$JS.API.STREAM.CREATE.numbers", &format!("{inbox}.create"), &stream).await?)?;
        succeeded(request(&mut nats, &subject, &format!("{inbox}.publish"), value).await?)?;
        return Ok(stored());
    }
    let last = json!({ "last_by_subj": subject }).to_string();
    let reply = request(&mut nats, "$JS.API.STREAM.MSG.GET.numbers", &format!("{inbox}.get"), &last).await?;
    if reply["error"]["code"] == 404 {
        return Ok(found(None));
    }
    let data = BASE64_STANDARD.decode(succeeded(reply)?["message"]["data"].as_str().unwrap_or_default())?;
    Ok(found(Some(String::from_utf8(data)?)))
}

/// Publishes a message, and waits for one on the subject `reply_to`.
async fn request(nats: &mut Connection, subject: &str, reply_to: &str, payload: &str) -> Result<Value, AnyError> {
    nats.send(&format!("PUB {subject} {reply_to} {}\r\n{payload}", payload.len())).await?;
    loop {
        match nats.line().await? {
            line if line.starts_with(&format!("MSG {reply_to} ")) => {
                return Ok(serde_json::from_str(&nats.line().await?)?);
            }
            line if line.starts_with("-ERR") => return Err(line.into()),
            line if line == "PING" => nats.send("PONG").await?,
            _ => {}
        }
    }
}

fn succeeded(reply: Value) -> Result<Value, AnyError> {
    if reply["error"].is_null() { Ok(reply) } else { Err(reply["error"].to_string().into()) }
}
