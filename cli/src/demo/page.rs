//! The bank's web page, served by the demo.

use std::{net::SocketAddr, path::Path, sync::Arc};

use dacapo_bank::{accounts, transactions, users};
use dacapo_web::{SharedLedger, Site, SiteConfig, chaos::ChaosStatus, service_client::ServiceAddresses, vault::Vault};
use tokio::{net::TcpListener, task::JoinHandle};

use super::instances::Instances;
use crate::production;

/// The running web page.
pub(super) struct BankPage {
    pub(super) link: String,
    pub(super) site: Arc<Site>,
    task: JoinHandle<std::io::Result<()>>,
}

impl BankPage {
    /// Serves the page. If the port is in use, a free one is taken, which is fine since the link is printed.
    pub(super) async fn serve(
        ledger: Arc<SharedLedger>,
        instances: &Instances,
        bus: String,
        db: &Path,
        listen: SocketAddr,
        viewer: Option<String>,
        chaos: Option<ChaosStatus>,
    ) -> anyhow::Result<Self> {
        let world = production::world("page");
        // Names and passwords are not in the bank's log, but in a file of their own.
        let vault = Vault::open(Some(&db.with_extension("web.db")), Arc::clone(&world.clock))?;
        let services = ServiceAddresses {
            users: instances.address(users::NAME)?,
            accounts: instances.address(accounts::NAME)?,
            transactions: instances.address(transactions::NAME)?,
            bus,
        };
        let config = SiteConfig { viewer, weather: chaos, ..SiteConfig::default() };
        let site = Site::new(ledger, vault, services, world.clock, config);
        let listener = match TcpListener::bind(listen).await {
            Ok(listener) => listener,
            Err(_) => production::listen(SocketAddr::new(listen.ip(), 0)).await?,
        };
        let link = format!("http://{}", listener.local_addr()?);
        let routes = site.router().into_make_service_with_connect_info::<SocketAddr>();
        let follower = Arc::clone(&site);
        let task =
            tokio::spawn(async move { tokio::join!(axum::serve(listener, routes), follower.follow_forgetting()).0 });
        Ok(Self { link, site, task })
    }

    /// Stops serving, and closes its file.
    pub(super) async fn close(&self) -> anyhow::Result<()> {
        self.task.abort();
        Ok(self.site.close().await?)
    }
}
