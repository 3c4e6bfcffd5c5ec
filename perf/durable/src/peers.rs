//! The same service without mainspring. One thread takes all calls that wait, stores them together, and answers.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::SystemTime;

use mainspring::journal::Timers;
use tokio::sync::{mpsc, oneshot};

use crate::Result;
use crate::hall::{Answer, Hall, Hold};

pub const CAPACITY: usize = 1024;

pub type Call = (String, Hold, oneshot::Sender<Answer>);
/// Serves the calls until their senders have gone. It drops its last argument when it is ready.
pub type Serve = fn(&Path, mpsc::Receiver<Call>, oneshot::Sender<()>) -> Result;

/// Writes into a file that was filled with zeros before. It has neither checksums nor snapshots.
pub fn bare(folder: &Path, mut calls: mpsc::Receiver<Call>, ready: oneshot::Sender<()>) -> Result {
    let file = File::create(folder.join("log"))?;
    (0..2048).try_for_each(|page| file.write_all_at(&[0; 4096], page * 4096))?;
    file.sync_all()?;
    drop(ready);

    let (mut hall, mut answers, mut forget) = (Hall::default(), BTreeMap::new(), Timers::new());
    let (mut batch, mut bytes, mut offset) = (Vec::new(), Vec::new(), 0);
    while calls.blocking_recv_many(&mut batch, CAPACITY) > 0 {
        bytes.clear();
        for (key, hold, _) in &batch {
            postcard::to_extend(&(key, hold), &mut bytes)?;
        }
        file.write_all_at(&bytes, offset)?;
        file.sync_data()?;
        offset += bytes.len() as u64;

        let now = SystemTime::now();
        for (key, hold, reply) in batch.drain(..) {
            hall.expire(now);
            forget.set(key.clone(), now);
            let (_, answer) =
                answers.entry(key).or_insert_with(|| (hold.clone(), hall.hold(now, hold)));
            reply.send(answer.clone()).ok();
        }
    }
    Ok(())
}

pub fn sqlite(
    folder: &Path,
    mut calls: mpsc::Receiver<Call>,
    ready: oneshot::Sender<()>,
) -> Result {
    let mut database = rusqlite::Connection::open(folder.join("db"))?;
    database.execute_batch(
        "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA cache_size = -200000;
         CREATE TABLE seats (seat INTEGER PRIMARY KEY, customer TEXT, until INTEGER);
         CREATE INDEX expiry ON seats (until);
         CREATE TABLE answers (key TEXT PRIMARY KEY, request BLOB, answer BLOB) WITHOUT ROWID;",
    )?;
    drop(ready);

    let (mut batch, mut answers) = (Vec::new(), Vec::new());
    while calls.blocking_recv_many(&mut batch, CAPACITY) > 0 {
        let now = SystemTime::UNIX_EPOCH.elapsed()?.as_millis() as i64;
        let all = database.transaction()?;
        all.prepare_cached("DELETE FROM seats WHERE until < ?")?.execute([now])?;
        for (key, hold, reply) in batch.drain(..) {
            if all.prepare_cached("SELECT answer FROM answers WHERE key = ?")?.exists([&key])? {
                return Err("the load has no repeats".into());
            }
            let seat = (hold.seats[0], &hold.customer, now + i64::from(hold.millis));
            let is_held = all
                .prepare_cached("INSERT OR IGNORE INTO seats VALUES (?, ?, ?)")?
                .execute(seat)?
                == 1;
            let answer = if is_held { Answer::Held } else { Answer::Taken(hold.seats[0]) };
            let row = (key, postcard::to_vec(&hold)?, postcard::to_vec(&answer)?);
            all.prepare_cached("INSERT INTO answers VALUES (?, ?, ?)")?.execute(row)?;
            answers.push((reply, answer));
        }
        all.commit()?;
        answers.drain(..).for_each(|(reply, answer)| _ = reply.send(answer));
    }
    Ok(())
}
