//! SURVEYOR: a survey goes to all peers, and their answers count until a deadline.

use std::time::Instant;

use super::machine::{Command, ContextId, Event, Kind, Protocol, Step};
use super::questions::Questions;
use super::tags;
use crate::sp::error::Error;

pub(super) const SURVEYOR: Kind = Kind::new((0x62, "surveyor"), (0x63, "respondent"));

/// Sends a survey to all peers, and receives the answers that come before its deadline.
///
/// After the last of these answers, one receive fails with [`Error::TimedOut`]. A new survey cancels the old one of its
/// context.
///
/// A survey keeps 1,024 unread answers, or 64 times `RecvBuffer` in bytes, and drops further ones.
///
/// ```
/// # use {mainspring::sp::*, std::time::Duration};
/// # let mut session = Session::new()?;
/// let (mut poll, mut voter) = (session.create_socket::<Surveyor>()?, session.create_socket::<Respondent>()?);
/// poll.set_option(ConfigOption::SurveyDeadline(Duration::from_secs(60)))?;
/// voter.connect(poll.bind("inproc://poll")?.url())?;
/// poll.wait_until(Duration::from_secs(60), |stats| stats.pipes.len() == 1)?;
///
/// poll.send("lunch")?;
/// assert_eq!(voter.recv()?.body, "lunch");
/// voter.send("yes")?;
/// assert_eq!(poll.recv()?.body, "yes");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug, Default)]
pub struct Surveyor {
    deadlines: Questions<Option<Instant>>,
}

fn has_passed(deadline: Option<Instant>, step: &Step) -> bool {
    deadline.is_some_and(|deadline| deadline <= step.now)
}

impl Protocol for Surveyor {
    fn kind(&self) -> Kind {
        SURVEYOR
    }

    fn handle(&mut self, event: Event, step: &mut Step) {
        match event {
            Event::Send(_, message) if step.is_raw => step.push(Command::Broadcast(message)),
            Event::Send(context, message) => self.deadlines.ask(context, message, |survey| {
                let deadline = step.now.checked_add(step.options.survey_deadline);
                step.push(Command::Broadcast(survey));
                step.commands.extend(deadline.map(Command::Alarm));
                deadline
            }),
            Event::Received(pipe, message) if step.is_raw => tags::deliver_raw(pipe, message, step),
            Event::Received(pipe, message) => {
                let Some(answer) = tags::split(pipe, message, step) else { return };
                step.push(match self.deadlines.answered_by(&answer) {
                    Some(&(context, deadline)) if !has_passed(deadline, step) => {
                        Command::Answer(context, answer)
                    }
                    _ => Command::Dropped,
                });
            }
            Event::Left(context) => self.deadlines.remove(context),
            Event::Alarm => {
                for &mut (context, deadline) in self.deadlines.iter_mut() {
                    if has_passed(deadline, step) {
                        step.push(Command::Wake(context));
                    } else {
                        step.commands.extend(deadline.map(Command::Alarm));
                    }
                }
            }
            _ => {}
        }
    }

    fn check_send(&self, _: ContextId, _: &Step) -> Result<(), Error> {
        Ok(())
    }

    fn has_ended(&self, context: ContextId, step: &Step) -> bool {
        self.deadlines.of(context).is_some_and(|&deadline| has_passed(deadline, step))
    }

    fn check_recv(&mut self, context: ContextId, step: &Step) -> Result<(), Error> {
        match self.deadlines.of(context) {
            Some(&deadline) if has_passed(deadline, step) => {
                self.deadlines.remove(context);
                Err(Error::TimedOut)
            }
            None if !step.is_raw => Err(Error::NothingAsked),
            _ => Ok(()),
        }
    }

    fn answers_max(&self) -> usize {
        1024
    }
}
