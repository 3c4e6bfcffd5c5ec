//! What a thread learns from its waits, in virtual time.

use super::*;

const MICROSECOND: Duration = Duration::from_micros(1);
const TIME_SLICE: Duration = Duration::from_millis(3);

/// A thread in virtual time. Each spin lasts a microsecond.
struct Thread {
    patience: Patience,
    now: Instant,
    yield_time: Duration,
    is_in_stream: bool,
    polled: Duration,
    yields: u32,
}

impl Thread {
    fn with_yields_of(yield_time: Duration) -> Self {
        Self {
            patience: Patience::NEW,
            now: now(),
            yield_time,
            is_in_stream: false,
            polled: Duration::ZERO,
            yields: 0,
        }
    }

    /// Waits for something that comes after so many microseconds. True if the thread has parked.
    fn parks_for(&mut self, micros: u32) -> bool {
        let due = self.now + micros * MICROSECOND;
        let mut wait = Polling::new(self.is_in_stream);
        while self.now < due {
            let time = match self.patience.next_move(&mut wait, || self.now) {
                Move::Spin { .. } => MICROSECOND,
                Move::Yield { at } => {
                    self.yields += 1;
                    self.patience.note_yield(&wait, at, at + self.yield_time, 0);
                    self.yield_time
                }
                Move::Park => {
                    self.now = due;
                    return true;
                }
            };
            self.now += time;
            self.polled += time;
        }
        self.patience.note_success(&wait);
        false
    }

    fn count_parks(&mut self, waits: u32, micros: u32) -> u32 {
        (0..waits).map(|_| u32::from(self.parks_for(micros))).sum()
    }
}

#[test]
fn polling_in_vain_shrinks_to_almost_nothing() {
    let mut thread = Thread::with_yields_of(MICROSECOND);
    assert_eq!(thread.count_parks(10_000, 150), 10_000);
    assert!(thread.polled < 10_000 * MICROSECOND / 3, "{:?}", thread.polled);
}

#[test]
fn a_thread_finds_back_to_polling() {
    let mut thread = Thread::with_yields_of(MICROSECOND);
    thread.count_parks(10_000, 150);
    assert!(thread.count_parks(10_000, 25) < RETRY_INTERVAL_MAX);
}

#[test]
fn two_partners_find_back_although_a_wake_up_outlasts_lingering() {
    let mut partners = [(); 2].map(|()| Thread::with_yields_of(MICROSECOND));
    // They do not try in the same round trip.
    partners[0].count_parks(1000, 150);
    partners[1].count_parks(1050, 150);
    let mut is_asleep = true;
    for turn in 0..2 * RETRY_INTERVAL_MAX as usize {
        let thread = &mut partners[turn % 2];
        thread.patience.has_woken |= is_asleep;
        is_asleep = thread.parks_for(if is_asleep { 70 } else { 1 });
    }
    assert!(!is_asleep && partners.iter().all(|thread| thread.patience.polling.pays()));
}

#[test]
fn a_thread_that_passes_rare_messages_on_does_not_keep_polling() {
    let mut thread = Thread::with_yields_of(MICROSECOND);
    for _ in 0..10_000 {
        thread.patience.has_woken = true;
        thread.parks_for(70);
    }
    assert!(thread.polled < 10_000 * MICROSECOND, "{:?}", thread.polled);
}

#[test]
fn quick_answers_do_not_make_the_long_waits_between_them_linger() {
    let mut thread = Thread::with_yields_of(MICROSECOND);
    for _ in 0..1000 {
        assert!(!thread.parks_for(2) && thread.parks_for(150));
    }
    assert!(thread.yields < 1000 * (YIELD_ROUNDS + 1), "{}", thread.yields);
}

#[test]
fn a_busy_core_costs_about_one_time_slice_a_second() {
    for is_in_stream in [false, true] {
        let mut thread = Thread { is_in_stream, ..Thread::with_yields_of(TIME_SLICE) };
        assert_eq!(thread.count_parks(300_000, 10), 0);
        assert_eq!(thread.yields, 3 + 3);
    }
}

#[test]
fn only_a_stream_keeps_yielding_to_the_threads_of_a_pipeline() {
    let yields = [false, true].map(|is_in_stream| {
        let mut thread = Thread { is_in_stream, ..Thread::with_yields_of(1000 * MICROSECOND) };
        thread.count_parks(1000, 10);
        thread.yields
    });
    assert_eq!(yields, [2, 1000]);
}

#[test]
fn only_a_channel_at_full_speed_excuses_a_slow_yield() {
    let (mut patience, began) = (Patience::NEW, now());
    let ended = began + TIME_SLICE;
    patience.note_yield(&Polling::default(), began, ended, 50_000);
    assert_eq!(patience.yield_or_spin(ended), Move::Yield { at: ended });
    patience.note_yield(&Polling::default(), began, ended, 1024);
    assert_eq!(patience.yield_or_spin(ended), Move::Spin { pauses: PAUSES_PER_YIELD });
}

#[test]
fn a_slow_yield_on_a_quiet_machine_bans_nothing() {
    let mut thread = Thread::with_yields_of(MICROSECOND);
    for _ in 0..10 {
        thread.count_parks(1000, SPIN_ROUNDS + 1);
        thread.patience.note_yield(&Polling::default(), thread.now, thread.now + TIME_SLICE, 0);
        thread.now += TIME_SLICE;
    }
    assert_eq!(thread.yields, 10_000);
}
