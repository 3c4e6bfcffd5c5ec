//! A subscription as the input of a journal.

use mainspring::Seq;
use mainspring::journal::{Error, Journal, Json, Postcard, Record};
use mainspring::node::Undeliverable;

use super::support::{LONG, Nodes, connect, done, pair, until};

#[test]
fn a_journal_records_the_gaps_of_a_topic_with_their_count_or_with_0() {
    let nodes = Nodes::new();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let here = nodes.start("here", &[]);
    let there = super::support::start(
        nodes.builder("there", &[here.address()]).runtime(runtime.handle().clone()),
    );
    let notes = here.topic_options().message_max(10).open::<String>("notes").unwrap();
    let folder = tempfile::tempdir().unwrap();
    let builder = Journal::open(folder.path(), "notes/1", Postcard).unwrap();
    let journal = builder.input(notes.subscribe().unwrap(), |it| it).start(here.engine()).unwrap();

    let theirs = there.topic::<String>("notes").unwrap();
    done(theirs.wait_for_subscribers(1)).unwrap();
    let mut publisher = theirs.broadcaster();
    publisher.send_batch(["first", "longer than allowed", "last"].map(str::to_owned)).unwrap();
    let mut reader = journal.read_after(Seq::ZERO).unwrap();
    let mut next = || reader.recv_timeout(LONG).unwrap().unwrap().record;
    let message = |text: &str| Record::Message(text.to_owned());
    assert_eq!([next(), next(), next()], [message("first"), Record::Gap(1), message("last")]);

    // The publisher's node ends without a word.
    drop(runtime);
    assert_eq!(next(), Record::Gap(0));
    journal.close().unwrap();
}

#[test]
fn after_a_close_each_message_of_a_topic_is_recorded_or_counted_by_its_publisher() {
    const COUNT: u32 = 20_000;
    let (here, there) = pair();
    let (topic, input) = connect::<u32>(&here, &there);
    let folder = tempfile::tempdir().unwrap();
    let builder = Journal::open(folder.path(), "numbers/1", Postcard).unwrap();
    let journal = builder.input(input, |it| it).start(there.engine()).unwrap();
    let mut reader = journal.read_after(Seq::ZERO).unwrap();
    let mut publisher = topic.broadcaster();
    let publishing = std::thread::spawn(move || publisher.send_batch(0..COUNT).unwrap());
    assert_eq!(reader.recv_timeout(LONG).unwrap().unwrap().record, Record::Message(0));
    journal.close().unwrap();
    publishing.join().unwrap();

    let mut recorded = 1;
    while let Some(entry) = reader.recv().unwrap() {
        assert_eq!(entry.record, Record::Message(recorded));
        recorded += 1;
    }
    // A recorded message whose acknowledgement is lost counts twice.
    until(|| {
        let stats = topic.stats();
        u64::from(recorded) + stats.undelivered + stats.unheard >= u64::from(COUNT)
    });
}

#[test]
fn a_message_that_the_codec_refuses_is_a_gap_and_undelivered_and_the_journal_goes_on() {
    let (here, there) = pair();
    let (remote, mut input) = connect::<f64>(&here, &there);
    let (local, stored) = (there.topic::<f64>("readings").unwrap(), input.progress());
    let (folder, mut undelivered) = (tempfile::tempdir().unwrap(), remote.undelivered());
    let builder = Journal::open(folder.path(), "readings/1", Json).unwrap();
    let builder = builder.input(input, |it| it).input(local.subscribe().unwrap(), |it| it);
    let journal = builder.start(there.engine()).unwrap();
    let mut reader = journal.read_after(Seq::ZERO).unwrap();

    let mut entries = journal.read_after(Seq::ZERO).unwrap().into_async().unwrap();
    let applied = entries.progress();
    let _applying = smol::spawn(async move { while let Ok(Some(_)) = entries.recv().await {} });

    let gaps = [&remote, &local].map(|topic| {
        topic.broadcaster().send_batch([1.0, f64::NAN, 3.0]).unwrap();
        let [first, gap, last] = [(); 3].map(|()| reader.recv_timeout(LONG).unwrap().unwrap());
        assert_eq!(
            [first.record, gap.record, last.record],
            [Record::Message(1.0), Record::Gap(1), Record::Message(3.0)]
        );
        assert!(matches!(journal.wait_for(gap.seq), Err(Error::Codec { .. })));
        journal.wait_for(last.seq).unwrap();
        assert!(applied.wait_handled(last.seq).is_ok() && applied.wait_handled(gap.seq).is_err());
        until(|| topic.stats().undelivered == 1);
        gap.seq
    });
    let (_, report) = undelivered.recv_timeout(LONG).unwrap();
    assert!(report.message.is_nan() && report.reason == Undeliverable::SetAside);
    assert!(stored.wait_handled(gaps[0]).is_err());
    assert_eq!(there.topic::<f64>(remote.name()).unwrap().stats().undelivered, 0);
}

#[test]
fn the_jobs_that_a_failing_journal_has_taken_go_to_another_worker() {
    const COUNT: u32 = 200;
    let (here, there) = pair();
    let [(lost, failing), (_kept, healthy)] = [(); 2].map(|()| {
        let options = there.topic::<u32>("jobs").unwrap();
        let jobs = options.subscribe_options().pool("stores").prefetch(16).open().unwrap();
        let folder = tempfile::tempdir().unwrap();
        let builder = Journal::open(folder.path(), "jobs/1", Postcard).unwrap();
        (folder, builder.input(jobs, |it| it).start(there.engine()).unwrap())
    });
    lost.close().unwrap();

    let jobs = here.topic::<u32>("jobs").unwrap();
    done(jobs.wait_for_subscribers(2)).unwrap();
    let mut publisher = jobs.publisher();
    (0..COUNT).for_each(|job| publisher.send(job).unwrap());
    done(jobs.flush()).unwrap();
    assert!(failing.close().is_err());
    assert_eq!((healthy.stats().records, jobs.stats().undelivered), (COUNT.into(), 0));
}
