//! MariaDB, with as much of its protocol as two statements need.

use dacapo_programs::prelude::*;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use crate::{
    SetupError,
    setup::{PATH, installed},
    workload::{AnyError, Reply, found, key_and_value, numbers, stored},
};

const SETTINGS: &str = "--defaults-file=/srv/my.cnf";

/// The capabilities `CLIENT_PROTOCOL_41` and `CLIENT_SECURE_CONNECTION`.
const CAPABILITIES: u32 = 0x8200;
const COM_QUIT: u8 = 1;
const COM_QUERY: u8 = 3;
/// The first bytes of the server's packets.
const OK: u8 = 0;
const EOF: u8 = 0xfe;
const ERROR: u8 = 0xff;

/// One server with a table in InnoDB.
pub fn simulation() -> Result<Simulation, SetupError> {
    let install = installed("mariadb-install-db")?;
    let db = executable("db", 1, installed("mariadbd")?)
        .argument(SETTINGS)
        // Without this it refuses to run as root. For other users it has no effect.
        .argument("--user=root")
        .variable("PATH", PATH)
        .file("/srv/my.cnf", include_str!("../files/mariadb/my.cnf"))
        .file("/srv/schema.sql", include_str!("../files/mariadb/schema.sql"))
        .prepare([&install.to_string_lossy(), SETTINGS, "--skip-test-db", "--extra-file=/srv/schema.sql"]);
    Ok(numbers(Simulation::of_programs([db]).named("mariadb").client(client), &["db"]))
}

async fn client(host: String, operation: Operation) -> Reply {
    let mut db = TcpStream::connect((host.as_str(), 3306)).await?;
    receive(&mut db).await?;
    // The 28 bytes leave the size of packets and the character set open. The user has no password.
    send(&mut db, 1, &[&CAPABILITIES.to_le_bytes(), &[0; 28], b"app\0\0"]).await?;
    expect_ok(&mut db).await?;
    let answer = match key_and_value(&operation) {
        (key, Some(value)) => {
            query(&mut db, &format!("replace into app.numbers values ({key}, {value})")).await?;
            expect_ok(&mut db).await?;
            stored()
        }
        (key, None) => {
            query(&mut db, &format!("select value from app.numbers where id = {key}")).await?;
            while receive(&mut db).await?[0] != EOF {}
            // The rows follow the descriptions of the columns. A short value follows one byte of length.
            let row = receive(&mut db).await?;
            found((row[0] != EOF).then(|| String::from_utf8_lossy(&row[1..]).into_owned()))
        }
    };
    send(&mut db, 0, &[&[COM_QUIT]]).await?;
    Ok(answer)
}

async fn query(db: &mut TcpStream, statement: &str) -> Result<(), AnyError> {
    send(db, 0, &[&[COM_QUERY], statement.as_bytes()]).await
}

async fn expect_ok(db: &mut TcpStream) -> Result<(), AnyError> {
    let packet = receive(db).await?;
    if packet[0] == OK { Ok(()) } else { Err(format!("unexpected packet {packet:?}").into()) }
}

/// Sends a packet. Its header has three bytes of length, and its number within the exchange.
async fn send(db: &mut TcpStream, number: u32, parts: &[&[u8]]) -> Result<(), AnyError> {
    let payload = parts.concat();
    let header = payload.len() as u32 | number << 24;
    Ok(db.write_all(&[&header.to_le_bytes()[..], &payload].concat()).await?)
}

/// Reads a packet that is neither empty nor an error.
async fn receive(db: &mut TcpStream) -> Result<Vec<u8>, AnyError> {
    let mut payload = vec![0; db.read_u32_le().await? as usize & 0xff_ffff];
    db.read_exact(&mut payload).await?;
    match &payload[..] {
        [] => Err("empty packet".into()),
        [ERROR, _, _, text @ ..] => Err(String::from_utf8_lossy(text).into()),
        _ => Ok(payload),
    }
}
