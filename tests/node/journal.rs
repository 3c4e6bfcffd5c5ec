//! A subscription as the input of a journal.

use mainspring::Seq;
use mainspring::journal::{Journal, Postcard, Record};

use super::support::{LONG, Nodes, done};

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
