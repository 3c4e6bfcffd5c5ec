//! Makes a stream from a closed journal. Nothing else creates one: a lost stream must not return as an empty journal.
//!
//! All messages but the last have an endless lease, so half an upload is never claimed. Their run is made of the
//! stream's token and the folder's content. So only a second upload of the same folder has the same bytes, and the
//! conditional append passes over those that are stored.

use std::path::Path;

use super::chain::{Chain, split};
use super::link::Link;
use super::message::{ENDLESS, StreamMessage};
use super::monitor::ServerSettings;
use super::server_calls::{Attempt, Failure, Lookup};
use super::settings::Stream;
use crate::Seq;
use crate::journal::error::{Error, Result, StreamRefusal};
use crate::journal::files::Folder;
use crate::journal::files::mirrored::{Bookmark, Replica, Tip, random};

impl Stream {
    /// Creates the stream on so many servers, and uploads a closed journal. Returns the number of its last record.
    ///
    /// Without a journal in the directory, the stream gets an empty one. From then on, the directory is a copy of the
    /// stream. Three replicas survive the loss of one server. Call it once, and not at each start of a service: a
    /// stream that was lost would return with an old or empty journal.
    ///
    /// By its own default, a server acknowledges a message before it syncs that. So the call needs
    /// [`monitors`](Self::monitors), by which it checks the servers, or [`trust_sync`](Self::trust_sync).
    ///
    /// # Blocking
    ///
    /// Checks the whole journal, and blocks the thread until the stream has it.
    ///
    /// # Errors
    ///
    /// - [`Stream`](Error::Stream), with [`StreamRefusal::Exists`] if the name is taken, and
    ///   [`StreamRefusal::Unsynced`] unless the servers are known to sync.
    /// - [`InUse`](Error::InUse) while a writer or a mirror has the directory; any damage in it; an error of the disk.
    /// - [`Unreachable`](Error::Unreachable). After that, or after a crash, a second call finishes the upload.
    pub fn create(&self, folder: impl AsRef<Path>, replicas: u8) -> Result<Seq> {
        self.create_with_progress(folder, replicas, |_, _| {})
    }

    /// [Creates](Self::create) the stream, and reports to `progress` how many bytes of about how many are done.
    ///
    /// It counts twice from zero: for the check, and for the upload.
    ///
    /// # Errors
    ///
    /// Those of [`create`](Self::create).
    pub fn create_with_progress(
        &self,
        folder: impl AsRef<Path>,
        replicas: u8,
        mut progress: impl FnMut(u64, u64),
    ) -> Result<Seq> {
        Folder::at(folder.as_ref())?.create_stream(self, replicas, &mut progress)
    }
}

impl Folder {
    /// See [`Stream::create`].
    pub fn create_stream(
        &self,
        stream: &Stream,
        replicas: u8,
        progress: &mut dyn FnMut(u64, u64),
    ) -> Result<Seq> {
        if !(1..=5).contains(&replicas) {
            return Err(
                stream.refused(StreamRefusal::Setting("a stream needs 1 to 5 replicas".into()))
            );
        }
        let replica = Replica::open(self.clone())?;
        let total = replica.check(progress)?;

        let mut link = Link::new(stream.clone());
        let (new_token, has_journal) = (random(), replica.head().is_some());
        let syncing = find_syncing_servers(stream);
        let token = link.retry(|link| {
            if syncing.is_ok() {
                link.transfer(|it, timeout| it.create(new_token, replicas, timeout))?;
            }
            match token_for_upload(link, has_journal) {
                Err(Failure::Refused(StreamRefusal::Missing)) if syncing.is_err() => {
                    Ok(Some(new_token))
                }
                token => token,
            }
        })?;
        // A stream that exists is the first thing to know.
        let token = token.ok_or_else(|| stream.refused(StreamRefusal::Exists))?;

        let unsynced = |cause| stream.refused(StreamRefusal::Unsynced(cause));
        if let Some(names) = syncing.map_err(unsynced)? {
            let servers = link.retry(|link| link.info(token))?.servers;
            if let Some(server) = servers.iter().find(|it| !names.contains(&it.name)) {
                return Err(unsynced(format!(
                    "no monitoring address is that of the server {:?}",
                    server.name
                )));
            }
        }

        let chain = Chain {
            link,
            folder: self.clone(),
            token,
            run: token ^ replica.fingerprint()?,
            lease_ms: ENDLESS,
            tip: Tip::default(),
            on_renewal: None,
        };
        match upload(&replica, chain, |done| progress(done, total.max(done))) {
            Err(Error::Fenced) => Err(stream.refused(StreamRefusal::Exists)),
            result => result,
        }
    }
}

/// Returns the names of the servers that are checked, or none if the user vouches for all. The error is a cause.
fn find_syncing_servers(stream: &Stream) -> Result<Option<Vec<String>>, String> {
    let check = |address: &String| match ServerSettings::at(address) {
        Ok(ServerSettings { name, syncs_always: true, .. }) => Ok(name),
        Ok(ServerSettings { name, bytes_max: None, .. }) => {
            Err(format!("JetStream is off on the server {name:?}"))
        }
        Ok(ServerSettings { name, .. }) => {
            Err(format!("the server {name:?} acknowledges before it syncs"))
        }
        Err(error) => Err(format!("cannot check {address}: {error}")),
    };
    match &stream.monitors[..] {
        [] if stream.trusts_sync => Ok(None),
        [] => Err("it is not known whether its servers sync".into()),
        addresses => addresses.iter().map(check).collect::<Result<_, _>>().map(Some),
    }
}

/// Returns the token of a stream that is empty, or has half an upload that the folder may be able to finish.
fn token_for_upload(link: &mut Link, has_journal: bool) -> Attempt<Option<u64>> {
    let info = link.connection()?.info()?;
    if info.last == 0 {
        return Ok(Some(info.token));
    }
    let last =
        link.transfer(|it, timeout| it.get(Lookup::Index(info.last), timeout))?.unwrap_or_default();
    let is_unfinished =
        StreamMessage::decode(&last).is_ok_and(|(last, _)| last.lease_ms == ENDLESS);
    Ok((is_unfinished && has_journal).then_some(info.token))
}

fn upload(replica: &Replica, mut chain: Chain, mut progress: impl FnMut(u64)) -> Result<Seq> {
    let piece_bytes = chain.piece_bytes();
    let mut done = 0;
    let head = replica.upload(|change| {
        split(change, "", piece_bytes, |piece| {
            chain.append(piece)?;
            done += piece.bytes.len() as u64;
            progress(done);
            Ok(())
        })
    })?;

    // No plain writer may open the folder once a standby can claim.
    Bookmark { token: chain.token, tip: chain.tip, place: Some(head.into()) }
        .write(&chain.folder)?;
    chain.lease_ms = 0;
    chain.mark("").map(|()| head.last)
}
