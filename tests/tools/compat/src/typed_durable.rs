//! A durable state machine in a stream. Each build has its own copy of it.

use std::time::{Duration, SystemTime};

use mainspring::journal::durable::{CallError, Context, Durable, StateMachine};
use mainspring::journal::{Role, Stream, Timers};
use serde::{Deserialize, Serialize};

use crate::process::Outcome;

const LOAN_TIME: Duration = Duration::from_secs(2);

#[derive(Default, Serialize, Deserialize)]
struct Till {
    balance: i64,
    /// The amounts that a timer takes back.
    loans: Timers<i64>,
}

#[derive(Clone, Serialize, Deserialize)]
struct Payment {
    amount: i64,
    is_loan: bool,
}

impl StateMachine for Till {
    const SCHEMA: &str = "till/1";
    type Input = Payment;
    /// The new balance.
    type Output = i64;
    /// A change of the balance.
    type Event = i64;

    fn apply(&mut self, Payment { amount, is_loan }: Payment, cx: &mut Context<Self>) -> i64 {
        if is_loan {
            self.loans.set(amount, cx.time() + LOAN_TIME);
        }
        self.balance += amount;
        cx.emit(amount);
        self.balance
    }

    fn next_timer(&self) -> Option<SystemTime> {
        self.loans.first()
    }

    fn on_timer(&mut self, cx: &mut Context<Self>) {
        while let Some(amount) = self.loans.take_due(cx.time()) {
            self.balance -= amount;
            cx.emit(-amount);
        }
    }
}

/// Stands by. As the writer, it answers each line of its input with one line, and closes at the end of the input.
pub(crate) fn run(url: &str, directory: &str) -> Outcome {
    let till = Durable::builder(directory, Till::default).stream(Stream::at(url)?).open()?;
    println!("standing by");
    till.wait_for_role(Role::Writer)?;

    for line in std::io::stdin().lines() {
        println!("{}", answer(&till, &line?)?);
    }
    Ok(till.close().map(drop)?)
}

fn answer(till: &Durable<Till>, command: &str) -> Outcome<String> {
    match Vec::from_iter(command.split(' '))[..] {
        [verb @ ("pay" | "lend"), key, amount] => {
            let payment = Payment { amount: amount.parse()?, is_loan: verb == "lend" };
            match till.call_once(key, payment) {
                Err(CallError::KeyReused) => Ok("key reused".into()),
                balance => Ok(balance?.to_string()),
            }
        }
        ["events", count] => {
            let mut events = till.events_after(0);
            let mut texts = Vec::new();
            for _ in 0..count.parse::<usize>()? {
                let (number, change) = events.recv()?.ok_or("the machine has closed")?;
                texts.push(format!("{number}: {change}"));
            }
            Ok(texts.join(", "))
        }
        ["save"] => Ok(till.save().map(|_| "saved".into())?),
        _ => Err(format!("there is no command {command:?}").into()),
    }
}
