//! Serves a mock that is a function over HTTP. Only the supervisor connects to it, with one complete request per connection.

use std::{
    io::{self, Read as _, Write as _},
    net::{TcpListener, TcpStream},
};

use dacapo_core::call::CallRequest;
use dacapo_service::outside::MockResponse;

use crate::{Program, observe::protocols::http::Parser, system::MockKind};

impl Program {
    /// Makes it a [mock](Self::mock) whose `main` calls [`serve_mock`].
    #[doc(hidden)]
    #[must_use]
    pub fn serving_mock(mut self) -> Self {
        self.spec.mock = Some(MockKind::Function);
        self.spared()
    }
}

/// Gives each request to the mock, until the run ends.
#[doc(hidden)]
pub fn serve_mock<R: Into<MockResponse>>(mock: &dyn Fn(&CallRequest) -> R) -> io::Result<()> {
    let listener = TcpListener::bind(("0.0.0.0", 80))?;
    loop {
        let (mut stream, _) = listener.accept()?;
        let response: MockResponse = mock(&read_request(&mut stream)?).into();
        let body = serde_json::to_string(&response)?;
        stream.write_all(format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len()).as_bytes())?;
    }
}

fn read_request(stream: &mut TcpStream) -> io::Result<CallRequest> {
    let (mut parser, mut buffer) = (Parser::new(usize::MAX), [0; 8_192]);
    loop {
        let count = stream.read(&mut buffer)?;
        if count == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        // The direction 0 is that from the caller.
        if let Some(request) = parser.feed(0, &buffer[..count]).pop() {
            return Ok(serde_json::from_slice(&request.body)?);
        }
    }
}
