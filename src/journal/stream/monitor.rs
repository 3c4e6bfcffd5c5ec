//! Reads a server's settings and its room from its monitoring address.

use std::io;
use std::time::Duration;

use serde_json::Value;
use ureq::Agent;

const TIMEOUT: Duration = Duration::from_secs(3);

/// What the monitoring address of a server reports. A client's connection does not show that.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServerSettings {
    /// Its `server_name`.
    pub name: String,
    /// Whether it has `sync_interval: always`, and so syncs each message before it acknowledges that.
    pub syncs_always: bool,
    /// The bytes of all its streams.
    pub bytes: u64,
    /// Its `max_file_store`. None if JetStream is off.
    pub bytes_max: Option<u64>,
}

impl ServerSettings {
    /// Asks the server whose setting `http` has this address, `HOST:PORT`.
    ///
    /// # Blocking
    ///
    /// Blocks the thread for two requests. Each gives up after some seconds.
    ///
    /// # Errors
    ///
    /// If the address cannot be reached, or is not that of a server's monitoring.
    pub fn at(address: &str) -> io::Result<Self> {
        let page =
            |path| serde_json::from_slice::<Value>(&get(address, path)?).map_err(|_| foreign());
        let mut settings = settings_in(&page("/varz")?).ok_or_else(foreign)?;
        // After a server has turned JetStream off, its first page still has the old figures.
        if page("/jsz")?["disabled"] == true {
            settings.bytes_max = None;
        }
        Ok(settings)
    }
}

fn get(address: &str, path: &str) -> io::Result<Vec<u8>> {
    // The request takes the route of a client's connection, so no variable chooses a proxy.
    let config = Agent::config_builder().proxy(None).max_redirects(0).http_status_as_error(false);
    let config = config.timeout_connect(Some(TIMEOUT)).timeout_global(Some(2 * TIMEOUT));
    let answer = config.build().new_agent().get(format!("http://{address}{path}")).call();
    match answer.and_then(|mut it| it.body_mut().read_to_vec()) {
        Err(ureq::Error::Protocol(_)) => Err(foreign()),
        body => body.map_err(ureq::Error::into_io),
    }
}

fn foreign() -> io::Error {
    io::Error::other("it is no monitoring address of nats-server")
}

fn settings_in(page: &Value) -> Option<ServerSettings> {
    let (config, stats) = (&page["jetstream"]["config"], &page["jetstream"]["stats"]);
    Some(ServerSettings {
        name: page["server_name"].as_str()?.into(),
        syncs_always: config["sync_always"] == true,
        bytes: stats["storage"].as_u64().unwrap_or_default(),
        bytes_max: config["max_storage"].as_u64(),
    })
}
