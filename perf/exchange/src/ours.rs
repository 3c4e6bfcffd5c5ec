//! The service on mainspring, as the manual has it, but with feeds that skip nothing.

use std::path::Path;
use std::thread;

use mainspring::journal::{Journal, Postcard, Record};
use mainspring::{Engine, Seq};

use crate::book::{Book, GATEWAYS, Output};
use crate::{CAPACITY, FEEDS, Gateway, Result, Service};

pub(crate) fn start(folder: &Path) -> Result<Service> {
    let engine = Engine::builder().capacity(CAPACITY).build()?;
    let (orders, input) = engine.channel();
    let journal = Journal::open(folder, "exchange/1", Postcard)?;
    let journal = journal.input(input, |order| order).start(&engine)?;

    let (mut reports, mut gateways) = (Vec::new(), Vec::new());
    for _ in 0..GATEWAYS {
        let ((sender, mut receiver), mut orders) = (engine.channel(), orders.new_lane());
        reports.push(sender);
        gateways.push(Gateway {
            send: Box::new(move |order| Ok(orders.send_stamped(order).map(drop)?)),
            recv: Box::new(move |limit| Some(receiver.recv_timeout(limit).ok()?.1)),
        });
    }
    let market = engine.group();
    let feed = |_| Box::new(market.subscribe().into_iter().map(|(_, it)| it)) as _;
    let (feeds, mut market) = ((0..FEEDS).map(feed).collect(), market.broadcaster());

    let mut entries = journal.read_after(Seq::ZERO)?;
    let matcher = thread::spawn(move || {
        let (mut book, mut updates) = (Book::default(), 0);
        while let Some(entry) = entries.recv()? {
            let Record::Message(order) = entry.record else { continue };
            // A gateway ends with its last answer, and can miss later fills.
            book.apply(entry.seq.get(), order, &mut |output| match output {
                Output::Report(gateway, report) => _ = reports[gateway].send(report).ok(),
                Output::Update(update) => {
                    updates += 1;
                    market.send(update).ok();
                }
            });
        }
        journal.close()?;
        Ok(updates)
    });
    Ok(Service { gateways, feeds, matcher })
}
