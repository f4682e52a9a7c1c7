//! Sends a script's question, about the catalogue or the counters, to all SQL servers. The script's player waits meanwhile.

use std::io;

use super::{Run, link::HostLink};
use crate::{
    run_request::Line,
    script::databases::{Catalogue, Counters, Question, Report},
    tables::server::Visit,
};

impl Run<'_> {
    /// Answers the pending question, if there is one.
    pub(super) fn ask_databases(&mut self) -> io::Result<()> {
        let Some(question) = self.tables.question.take() else { return Ok(()) };
        let (mut catalogue, mut counters) = (Catalogue::default(), Counters::default());
        for files in self.machines.files(self.specs) {
            for (path, store) in files.stores() {
                let Some(server) = self.server_of(&files, &path, &store) else { continue };
                let accounts = self.accounts(server.host, &files);
                let mut link = HostLink::to(&server, self);
                let mut visit = Visit { server: &server, files: &files, link: &mut link };
                match &question {
                    Question::Catalogue => visit.read_catalogue(&accounts, &mut catalogue),
                    Question::Counters(databases) => visit.read_counters(&accounts, databases, &mut counters),
                }
                link.finish()?;
            }
        }
        self.report(&Line::Report(match question {
            Question::Catalogue => Report::Catalogue(catalogue),
            Question::Counters(_) => Report::Counters(counters),
        }))
    }
}
