//! The journal in a stream, beside bare uses of the same three servers. Each contender connects to its stream's leader.

use std::cell::Cell;
use std::io::Write;
use std::marker::PhantomData;
use std::path::Path;
use std::time::{Duration, Instant};

use async_nats::header::NATS_EXPECTED_LAST_SEQUENCE;
use async_nats::{Client, HeaderMap, Message};
use futures_util::{StreamExt, TryStreamExt};
use gauge::Better;
use mainspring::Sender;
use mainspring::journal::{Journal, Mirror, Stream};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::logs::{
    Log, Ours, Payload, check, index_of, one_by_one_through, record, start_from, stream_through,
};
use crate::nats::Cluster;
use crate::peers::{BATCH, zeroed_log};
use crate::{Result, Row, SINGLE_RECORDS, median_micros, rate};

const SIZE: usize = 64;
type Small = [u8; SIZE];
const PLAIN: Ours<Small> = Ours(PhantomData);

const STREAM_RECORDS: usize = 1 << 17;
/// The messages of a run that are no blocks: two segments, and three marks.
const OTHER_MESSAGES: u64 = 5;
const SEPARATE_RECORDS: usize = 1 << 13;
/// The records of the two streams that a mirror reads. In the first one, each has a block of its own.
const IN_SMALL_BLOCKS: usize = 20_000;
const IN_LARGE_BLOCKS: usize = 1 << 20;

pub(crate) struct Servers {
    cluster: Cluster,
    folder: TempDir,
    block_records: Cell<usize>,
}

/// A stream, and the address of its leader.
#[derive(Clone)]
struct Target {
    name: String,
    leader: String,
}

impl Servers {
    pub(crate) fn start(disk: &Path) -> Result<Self> {
        let folder = tempfile::tempdir_in(disk)?;
        Ok(Self {
            cluster: Cluster::start(folder.path(), 3, "")?,
            folder,
            block_records: BATCH.into(),
        })
    }

    #[tokio::main(flavor = "current_thread")]
    pub(crate) async fn version(&self) -> Result<String> {
        Ok(async_nats::connect(&self.cluster.servers[0].address).await?.server_info().version)
    }

    fn create(&self, folder: &Path) -> Result<Target> {
        let name = format!("s{}", fastrand::u32(..));
        let stream = Stream::at(&self.cluster.url(&name))?.trust_sync();
        stream.create(folder, 3)?;
        let leader: usize = stream.status()?.servers[0].name[1..].parse()?;
        Ok(Target { name, leader: self.cluster.servers[leader].address.clone() })
    }

    /// Returns a contender that gets a new stream for each run.
    fn fresh(&self, run: impl Fn(&Target, &Path) -> Result<f64>) -> impl Fn(&Path) -> Result<f64> {
        move |folder| {
            let target = self.create(folder)?;
            let value = run(&target, folder)?;
            target.delete().map(|()| value)
        }
    }

    pub(crate) fn rows(&self) -> Result<Vec<Row<'_>>> {
        let bare = "a bare append, write and fdatasync";
        let single = Row::new(
            "JetStream: one record, µs",
            Better::Less,
            self.fresh(|it, folder| it.one_by_one(folder, SINGLE_RECORDS)),
        )
        .beside(
            bare,
            self.fresh(|it, folder| it.append_bare(folder, 1, SINGLE_RECORDS).map(median_micros)),
        )
        .beside("a plain journal", |folder| {
            PLAIN.one_by_one(folder, SIZE, SINGLE_RECORDS).map(median_micros)
        });

        // Our blocks grow with the time of a sync. The bare ones get the mean size of those in our last run.
        let our_stream = |it: &Target, folder: &Path| {
            let rate = it.stream(folder, STREAM_RECORDS)?;
            let blocks = it.settings()?.status()?.messages - OTHER_MESSAGES;
            self.block_records.set(STREAM_RECORDS / blocks as usize);
            Ok(rate)
        };
        let bare_stream = |it: &Target, folder: &Path| {
            let batch = self.block_records.get();
            let times = it.append_bare(folder, batch, STREAM_RECORDS)?;
            Ok(rate(batch * times.len(), times.iter().sum()))
        };
        let stream = Row::new("JetStream: stream, records/s", Better::More, self.fresh(our_stream))
            .beside(bare, self.fresh(bare_stream))
            .beside("a message for each record", self.fresh(|it, _| it.publish_each()))
            .beside("a plain journal", |folder| {
                Ok(rate(STREAM_RECORDS, PLAIN.stream(folder, SIZE, STREAM_RECORDS)?))
            });

        eprintln!("journal: filling two streams for the mirrors");
        let small = self.mirror_row(
            "JetStream: a mirror of small blocks, records/s",
            IN_SMALL_BLOCKS,
            Target::one_by_one,
        )?;
        let large = self.mirror_row(
            "JetStream: a mirror of large blocks, records/s",
            IN_LARGE_BLOCKS,
            Target::stream,
        )?;
        Ok(vec![single, stream, small, large])
    }

    fn mirror_row(
        &self,
        what: &'static str,
        count: usize,
        fill: fn(&Target, &Path, usize) -> Result<f64>,
    ) -> Result<Row<'_>> {
        let folder = self.folder.path().join(count.to_string());
        let target = self.create(&folder)?;
        fill(&target, &folder, count)?;
        let stream = target.settings()?;
        let catch_up = move |folder: &Path| {
            let began = Instant::now();
            let mirror = Mirror::open(folder, &stream)?;
            check(count, mirror.last().get() as usize).map(|()| began.elapsed())
        };
        let ours =
            move |folder: &Path| mean_rate(count, |read| catch_up(&folder.join(read.to_string())));
        Ok(Row::new(what, Better::More, ours)
            .beside("a bare pull consumer", move |_| mean_rate(count, |_| target.pull_bare())))
    }
}

/// The servers place each consumer at random, and one beside the connection is much faster. So a run has several.
fn mean_rate(count: usize, read: impl Fn(usize) -> Result<Duration>) -> Result<f64> {
    const READS: usize = 4;
    Ok(rate(READS * count, (0..READS).map(read).sum::<Result<_>>()?))
}

fn answer_in(message: &Message) -> Result<Value> {
    let answer: Value = serde_json::from_slice(&message.payload)?;
    if answer["error"].is_null() { Ok(answer) } else { Err(answer.to_string().into()) }
}

impl Target {
    fn settings(&self) -> Result<Stream> {
        Ok(Stream::at(&format!("nats://{}/{}", self.leader, self.name))?)
    }

    fn writer(&self, folder: &Path) -> Result<(Journal<Small>, Sender<Small>)> {
        start_from(
            Mirror::open(folder, &self.settings()?)?.into_journal("records", Small::codec())?,
        )
    }

    fn one_by_one(&self, folder: &Path, count: usize) -> Result<f64> {
        one_by_one_through(self.writer(folder)?, SIZE, count).map(median_micros)
    }

    fn stream(&self, folder: &Path, count: usize) -> Result<f64> {
        let time = stream_through(
            self.writer(folder)?,
            count,
            |tx, index| tx.send(Small::new(index, SIZE)).is_ok(),
            |it| index_of(it),
        )?;
        Ok(rate(count, time))
    }

    async fn call(&self, client: &Client, action: &str, body: String) -> Result<Value> {
        answer_in(&client.request(format!("$JS.API.{action}.{}", self.name), body.into()).await?)
    }

    /// Returns a client, a subject of the stream, and the index of its last message.
    async fn connect(&self) -> Result<(Client, String, u64)> {
        let client = async_nats::connect(&self.leader).await?;
        let info = self.call(&client, "STREAM.INFO", String::new()).await?;
        let subject =
            info["config"]["subjects"][0].as_str().ok_or("no subject")?.replace('>', "data");
        Ok((client, subject, info["state"]["last_seq"].as_u64().ok_or("no index")?))
    }

    #[tokio::main(flavor = "current_thread")]
    async fn delete(&self) -> Result {
        self.call(&self.connect().await?.0, "STREAM.DELETE", String::new()).await.map(drop)
    }

    /// Stores blocks of so many records by conditional appends, and in a file. Returns the time of each.
    #[tokio::main(flavor = "current_thread")]
    async fn append_bare(
        &self,
        folder: &Path,
        batch: usize,
        count: usize,
    ) -> Result<Vec<Duration>> {
        let (client, subject, last) = self.connect().await?;
        // A block has a header of 32 bytes, and three bytes in front of each record.
        let block = record(0, 32 + batch * (3 + SIZE));
        let mut file = zeroed_log(folder, count / batch * block.len())?;
        let mut times = Vec::new();
        for last in (last..).take(count / batch) {
            let (began, mut headers) = (Instant::now(), HeaderMap::new());
            headers.insert(NATS_EXPECTED_LAST_SEQUENCE, last.to_string());
            answer_in(
                &client
                    .request_with_headers(subject.clone(), headers, block.clone().into())
                    .await?,
            )?;
            file.write_all(&block)?;
            file.sync_data()?;
            times.push(began.elapsed());
        }
        Ok(times)
    }

    #[tokio::main(flavor = "current_thread")]
    async fn publish_each(&self) -> Result<f64> {
        let (client, subject, _) = self.connect().await?;
        let publish = async |index| {
            answer_in(&client.request(subject.clone(), record(index, SIZE).into()).await?).map(drop)
        };
        let began = Instant::now();
        futures_util::stream::iter(0..SEPARATE_RECORDS)
            .map(Ok)
            .try_for_each_concurrent(BATCH, publish)
            .await?;
        Ok(rate(SEPARATE_RECORDS, began.elapsed()))
    }

    /// Connects, and pulls all messages, 4 MiB at a time. It neither checks nor stores them.
    #[tokio::main(flavor = "current_thread")]
    async fn pull_bare(&self) -> Result<Duration> {
        const BYTES: usize = 4 << 20;
        let began = Instant::now();
        let (client, _, mut left) = self.connect().await?;
        let settings = json!({"ack_policy": "none", "num_replicas": 1, "mem_storage": true});
        let made = self
            .call(
                &client,
                "CONSUMER.CREATE",
                json!({"stream_name": self.name, "config": settings}).to_string(),
            )
            .await?;
        let next = format!(
            "$JS.API.CONSUMER.MSG.NEXT.{}.{}",
            self.name,
            made["name"].as_str().ok_or("no name")?
        );
        let inbox = client.new_inbox();
        let mut messages = client.subscribe(inbox.clone()).await?;

        while left > 0 {
            let request = json!({"batch": BYTES, "max_bytes": BYTES}).to_string();
            client.publish_with_reply(next.clone(), inbox.clone(), request.into()).await?;
            let mut bytes = 0;
            while left > 0
                && bytes < BYTES
                && let Some(message) = messages.next().await.filter(|it| it.status.is_none())
            {
                left -= 1;
                bytes += message.length;
            }
        }
        Ok(began.elapsed())
    }
}
