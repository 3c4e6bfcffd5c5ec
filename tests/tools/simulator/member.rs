//! A [`Membership`] as a simulated process.

use std::time::{Duration, Instant};

use mainspring::cluster::{Config, Event, Membership, Notification, Runtime, Timer};

use super::{Input, News, Output, Process};

/// A member of a simulated cluster.
pub struct Member {
    /// The state machine.
    pub membership: Membership<u32>,
    /// The beginning of the virtual time.
    began: Instant,
}

struct Shell<'a> {
    me: u32,
    now: Instant,
    output: &'a mut Output<Timer<u32>>,
}

impl Runtime<u32> for Shell<'_> {
    fn notify(&mut self, notification: Notification<'_, u32>) {
        // The life is filled in after the call.
        match notification {
            Notification::MemberUp(&id) | Notification::Rename(_, &id) => {
                self.output.news.push(News::Up(id, 0));
            }
            Notification::Rejoin(_) => self.output.news.push(News::Renewed(0)),
            _ => {}
        }
    }

    fn send_to(&mut self, to: u32, data: &[u8]) {
        self.output.datagrams.push((to, data.to_vec()));
    }

    fn submit_after(&mut self, timer: Timer<u32>, after: Duration) {
        self.output.timers.push((after, timer));
    }

    fn now(&self) -> Instant {
        self.now
    }

    fn send_stream(&mut self, to: u32, data: &[u8]) {
        self.output.streams.push((to, data.to_vec()));
    }

    fn notify_more(&mut self, event: Event<'_, u32>) {
        match event {
            Event::LifeEnded { id, life, .. } => self.output.news.push(News::Down(*id, life)),
            Event::Suspected { id, by } if *by == self.me => {
                self.output.news.push(News::NoAnswer(*id));
            }
            Event::Left { .. } => self.output.news.push(News::Left),
            _ => {}
        }
    }
}

impl Process for Member {
    type Timer = Timer<u32>;

    fn start(id: u32, life: u64, seed: u64, _members: usize) -> Self {
        let membership = Membership::new(id, Config::lan(), seed).with_life(life);
        Self { membership, began: Instant::now() }
    }

    fn handle(
        &mut self,
        input: Input<'_, Timer<u32>>,
        now: Duration,
        output: &mut Output<Timer<u32>>,
    ) {
        let Self { membership, began } = self;
        let me = *membership.me().id();
        let shell = &mut Shell { me, now: *began + now, output };
        match input {
            Input::Data(data) => membership.handle_data(data, shell).expect("members are in order"),
            Input::Timer(timer) => membership.handle_timer(timer, shell),
            Input::Join(contact) => membership.announce(contact, shell),
            Input::Leave => membership.leave(shell),
        }
        for news in &mut output.news {
            match news {
                News::Up(id, life) => *life = membership.get(id).map_or(0, |member| member.life()),
                News::Renewed(life) => *life = membership.me().life(),
                _ => {}
            }
        }
    }

    fn members(&self) -> usize {
        self.membership.len()
    }

    fn backlog(&self) -> usize {
        self.membership.backlog()
    }
}
