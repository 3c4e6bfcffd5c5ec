//! Services with a standby. Each build has its own copy of them.

use mainspring::journal::{Mirror, Postcard, Raw, Record, Stream};
use mainspring::{Engine, Seq};
use serde::{Deserialize, Serialize};

use crate::process::Outcome;

/// Stands by. As the writer, it stores each line of its input, saves, prunes, and prints the line's number.
///
/// Three of its snapshots exceed 1 MiB, so the writer begins segments early.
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

/// A checked text. No trace reaches what stands behind it in a tuple.
#[derive(Clone, Serialize, Deserialize)]
#[serde(try_from = "String")]
struct Symbol(String);

impl TryFrom<String> for Symbol {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        if text == "ACME" { Ok(Self(text)) } else { Err("no symbol") }
    }
}

#[derive(Clone, Serialize, Deserialize)]
enum Trade {
    Buy(Symbol, u64),
    Sell(Symbol, i64),
}

/// Stands by, and prints the amount of each trade. As the writer, it stores a trade for each number of its input.
///
/// The first trade of each kind makes the shape grow.
pub(crate) fn trade(url: &str, folder: &str) -> Outcome {
    let mirror = Mirror::open(folder, &Stream::at(url)?)?;
    let mut entries = mirror.read_after("trades/1", Postcard, Seq::ZERO)?;
    mirror.stand_by(folder);
    println!("standing by");
    while let Some(entry) = entries.recv()? {
        match entry.record {
            Record::Message(Trade::Buy(_, amount)) => println!("read {amount}"),
            Record::Message(Trade::Sell(_, amount)) => println!("read {amount}"),
            _ => {}
        }
    }

    let builder = mirror.into_journal("trades/1", Postcard)?;
    let engine = Engine::builder().start_after(builder.last()).build()?;
    let (mut sender, input) = engine.channel::<i64>();
    let trade = |amount: i64| match (Symbol("ACME".into()), amount.try_into()) {
        (symbol, Ok(amount)) => Trade::Buy(symbol, amount),
        (symbol, Err(_)) => Trade::Sell(symbol, amount),
    };
    let journal = builder.input(input, trade).start(&engine)?;
    for line in std::io::stdin().lines() {
        println!("stored {}", journal.wait_for(sender.send_stamped(line?.parse()?)?)?);
    }
    Ok(journal.close().map(drop)?)
}
