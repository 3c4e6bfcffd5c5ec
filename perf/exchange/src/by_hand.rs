//! The service as people write it: crossbeam's channels, and a thread that writes and syncs the orders in batches.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::thread;

use crossbeam_channel::{Receiver, Sender, bounded};

use crate::book::{Book, GATEWAYS, Order, Output};
use crate::{CAPACITY, FEEDS, Gateway, Result, Service};

/// A sync is faster in a file that does not grow. So many pages hold the orders of a run.
const PAGES: u64 = 2560;
const PAGE: [u8; 4096] = [0; _];

pub(crate) fn start(folder: &Path) -> Result<Service> {
    let log = File::create(folder.join("log"))?;
    (0..PAGES).try_for_each(|page| log.write_all_at(&PAGE, page * PAGE.len() as u64))?;
    log.sync_all()?;
    File::open(folder)?.sync_all()?;

    let (orders, input) = bounded(CAPACITY);
    let (mut reports, mut gateways) = (Vec::new(), Vec::new());
    for _ in 0..GATEWAYS {
        let ((sender, receiver), orders) = (bounded(CAPACITY), orders.clone());
        reports.push(sender);
        gateways.push(Gateway {
            send: Box::new(move |order| Ok(orders.send(order)?)),
            recv: Box::new(move |limit| receiver.recv_timeout(limit).ok()),
        });
    }
    let (market, feeds): (Vec<_>, Vec<_>) = (0..FEEDS).map(|_| bounded(CAPACITY)).unzip();
    let feeds = feeds.into_iter().map(|feed| Box::new(feed.into_iter()) as _).collect();

    let (synced, batches) = bounded(64);
    let writer = thread::spawn(move || write(&input, &log, &synced));
    let matcher = thread::spawn(move || {
        let (mut book, mut updates) = (Book::default(), 0);
        for (seq, order) in (1..).zip(batches.into_iter().flatten()) {
            // A gateway ends with its last answer, and can miss later fills.
            book.apply(seq, order, &mut |output| match output {
                Output::Report(gateway, report) => _ = reports[gateway].send(report).ok(),
                Output::Update(update) => {
                    updates += 1;
                    market.iter().for_each(|it| _ = it.send(update).ok());
                }
            });
        }
        writer.join().expect("no panic").map(|()| updates)
    });
    Ok(Service { gateways, feeds, matcher })
}

/// Writes one block after the other: its length, its sum, and its orders.
fn write(input: &Receiver<Order>, log: &File, synced: &Sender<Vec<Order>>) -> Result {
    let (mut block, mut offset) = (Vec::new(), 0);
    while let Ok(first) = input.recv() {
        let batch = Vec::from_iter([first].into_iter().chain(input.try_iter().take(CAPACITY)));
        block.resize(size_of::<u64>(), 0);
        postcard::to_extend(&batch, &mut block)?;
        let (header, body) = block.split_at_mut(size_of::<u64>());
        let sum_and_len = u64::from(crc32fast::hash(body)) << 32 | body.len() as u64;
        header.copy_from_slice(&sum_and_len.to_le_bytes());

        log.write_all_at(&block, offset)?;
        log.sync_data()?;
        offset += block.len() as u64;
        synced.send(batch)?;
    }
    Ok(())
}
