//! A connection for protocols that consist of lines.

use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
};

use crate::workload::AnyError;

pub(crate) struct Connection(BufReader<TcpStream>);

impl Connection {
    pub(crate) async fn open(host: &str, port: u16) -> Result<Self, AnyError> {
        Ok(Self(BufReader::new(TcpStream::connect((host, port)).await?)))
    }

    /// Sends a text and the end of a line.
    pub(crate) async fn send(&mut self, text: &str) -> Result<(), AnyError> {
        Ok(self.0.write_all(format!("{text}\r\n").as_bytes()).await?)
    }

    /// Reads a whole line, and returns it without its end.
    pub(crate) async fn line(&mut self) -> Result<String, AnyError> {
        let mut line = String::new();
        self.0.read_line(&mut line).await?;
        Ok(line.strip_suffix("\r\n").ok_or("the connection was closed")?.to_owned())
    }
}
