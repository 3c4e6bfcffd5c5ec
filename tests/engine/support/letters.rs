//! Messages whose whole set is checked in the end: complete, each once, in the order of each sender.

use std::collections::BTreeSet;
use std::thread;

use mainspring::{Event, Receiver, Sender, TrySendError};

/// A message with its author, which is any thread or task that sends, and its index there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Letter {
    pub(crate) author: usize,
    pub(crate) index: u64,
}

/// A received letter, with its sequence number.
pub(crate) type Stamped = (u64, Letter);

/// Writes `count` letters to all of `to` in turn, in every way to send.
pub(crate) fn write(author: usize, count: u64, to: &mut [Sender<Letter>]) {
    let among = to.len();
    let mut index = 0;
    while index < count {
        let sender = &mut to[(index / 3) as usize % among];
        let letter = Letter { author, index };
        match index % 5 {
            0 => sender.send(letter).unwrap(),
            1 => {
                let mut refused = sender.try_send(letter).err();
                while let Some(TrySendError::Full(letter)) = refused {
                    thread::yield_now();
                    refused = sender.try_send(letter).err();
                }
                assert!(refused.is_none());
            }
            2 if index % 50 == 2 => {
                sender.send_stamped(letter).unwrap();
            }
            _ => {
                let until = (index + 7).min(count);
                sender.send_batch((index..until).map(|index| Letter { author, index })).unwrap();
                index = until - 1;
            }
        }
        index += 1;
    }
}

/// Reads until the receiver closes, in the way that `place` chooses.
pub(crate) fn read(place: usize, rx: &mut Receiver<Letter>) -> Vec<Stamped> {
    let mut letters = Vec::new();
    match place % 4 {
        0 => return listen(rx),
        1 => letters.extend(rx.messages().map(|(seq, letter)| (seq.get(), letter))),
        2 => while rx.handle_batch(5, |seq, letter| letters.push((seq.get(), letter))).is_ok() {},
        _ => {
            while !rx.is_closed() || !rx.is_empty() {
                match rx.try_recv() {
                    Ok((seq, letter)) => letters.push((seq.get(), letter)),
                    Err(_) => thread::yield_now(),
                }
            }
        }
    }
    letters
}

/// Receives everything until the receiver closes, and checks O4: all numbers increase, those of messages and of the
/// clock. If all letters are there in the end (see [`assert_complete`]), that proves O5.
pub(crate) fn listen(rx: &mut Receiver<Letter>) -> Vec<Stamped> {
    listen_by(|| rx.recv_event().ok())
}

/// As [`listen`], with the events that `next` returns.
pub(crate) fn listen_by(mut next: impl FnMut() -> Option<Event<Letter>>) -> Vec<Stamped> {
    let mut letters = Vec::new();
    let mut told = 0;
    while let Some(event) = next() {
        let number = match event {
            Event::Message(seq, letter) => {
                letters.push((seq.get(), letter));
                seq.get()
            }
            Event::Clock(seq) => seq.get(),
            event => panic!("what is {event:?}"),
        };
        assert!(number > told, "told {number} after {told}");
        told = number;
    }
    letters
}

/// All letters are there once, with the numbers `1 ..`, in the order of each author.
pub(crate) fn assert_whole(letters: &[Stamped], counts: &[u64]) {
    assert_complete(letters, counts);
    assert_dense(letters, 1);
    assert_in_order(letters);
}

/// The numbers of all letters are `first ..`, each once.
pub(crate) fn assert_dense(letters: &[Stamped], first: u64) {
    let mut numbers: Vec<u64> = letters.iter().map(|&(number, _)| number).collect();
    numbers.sort_unstable();
    for (number, expected) in numbers.into_iter().zip(first..) {
        assert_eq!(number, expected, "a gap or a double");
    }
}

/// All letters are there once: as many as `counts` says for each author.
pub(crate) fn assert_complete(letters: &[Stamped], counts: &[u64]) {
    let there: BTreeSet<(usize, u64)> =
        letters.iter().map(|(_, letter)| (letter.author, letter.index)).collect();
    assert_eq!(there.len(), letters.len(), "a letter came twice");
    let sent = counts.iter().enumerate();
    let sent: BTreeSet<(usize, u64)> =
        sent.flat_map(|(author, &count)| (0..count).map(move |index| (author, index))).collect();
    assert_eq!(there, sent, "a letter is lost, or was never sent");
}

/// Each author's letters have their numbers in the order in which they were sent.
pub(crate) fn assert_in_order(letters: &[Stamped]) {
    let mut by_author: Vec<_> =
        letters.iter().map(|&(number, letter)| (letter.author, number, letter.index)).collect();
    by_author.sort_unstable();
    for pair in by_author.windows(2) {
        let [(author, number, index), (next_author, next_number, next_index)] = *pair else {
            unreachable!("two of them")
        };
        assert!(
            author != next_author || index < next_index,
            "author {author}: {index} has {number}, {next_index} has {next_number}"
        );
    }
}
