//! A service with a standby. Each build has its own copy of it.

use mainspring::Engine;
use mainspring::journal::{Mirror, Raw, Stream};

use crate::process::Outcome;

/// Stands by. As the writer, it stores each line of its input, saves, prunes, and prints the line's number.
///
/// Three of its snapshots exceed 1 MiB, so a writer since 0.1.3 begins segments early.
pub(crate) fn run(url: &str, folder: &str) -> Outcome {
    let mirror = Mirror::open(folder, &Stream::at(url)?)?;
    let mut entries = mirror.read_after("lines/1", Raw, mirror.last())?;
    mirror.stand_by(folder);
    println!("standing by");
    while entries.recv()?.is_some() {}

    let builder = mirror.into_journal("lines/1", Raw)?;
    let engine = Engine::builder().start_after(builder.last()).build()?;
    let (mut sender, input) = engine.channel::<Vec<u8>>();
    let journal = builder.input(input, |line| line).start(&engine)?;
    for line in std::io::stdin().lines() {
        let line = line?.into_bytes();
        let saved = journal.last();
        let seq = journal.wait_for(sender.send_stamped(line.clone())?)?;
        journal.save(seq, &Vec::from_iter(line.into_iter().cycle().take(400 << 10)))?;
        journal.prune(saved)?;
        println!("{seq}");
    }
    Ok(journal.close().map(drop)?)
}
