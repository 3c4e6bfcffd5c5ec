//! A subscription as the input of a journal.

use mainspring::Seq;
use mainspring::journal::{Journal, Postcard, Record};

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
