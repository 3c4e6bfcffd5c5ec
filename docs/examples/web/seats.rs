//! Seat reservations that survive `kill -9`. A hold expires unless its customer buys the seat.
//!
//! `cargo run --example seats --features journal` serves them; a folder and an address can follow. A client gives each
//! request a key of its own, and repeats it with that key until it has an answer:
//!
//! ```sh
//! curl -X PUT localhost:3000/requests/a1 --json '{"Hold":{"seat":7,"customer":"ada","seconds":600}}'
//! curl -X PUT localhost:3000/requests/a2 --json '{"Buy":{"seat":7,"customer":"ada"}}'
//! curl localhost:3000/seats/7
//! ```

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, put};
use axum::{Json, Router};
use mainspring::journal::Timers;
use mainspring::journal::durable::{CallError, Context, Durable, Refusal, StateMachine};
use serde::{Deserialize, Serialize};

// The domain.

#[derive(Clone, Serialize, Deserialize)]
enum Request {
    Hold { seat: u32, customer: String, seconds: u16 },
    Buy { seat: u32, customer: String },
}

#[derive(Clone, Serialize, Deserialize)]
enum Answer {
    Held,
    Sold,
    Taken,
    NotYours,
}

#[derive(Clone, Serialize, Deserialize)]
struct Seat {
    customer: String,
    is_sold: bool,
}

#[derive(Default, Serialize, Deserialize)]
struct Seats {
    taken: BTreeMap<u32, Seat>,
    holds: Timers<u32>,
}

impl StateMachine for Seats {
    const SCHEMA: &str = "seats/1";
    type Input = Request;
    type Output = Answer;
    type Event = ();

    fn apply(&mut self, request: Request, cx: &mut Context<Self>) -> Answer {
        match request {
            Request::Hold { seat, .. } if self.taken.contains_key(&seat) => Answer::Taken,
            Request::Hold { seat, customer, seconds } => {
                self.taken.insert(seat, Seat { customer, is_sold: false });
                self.holds.set(seat, cx.time() + Duration::from_secs(seconds.into()));
                Answer::Held
            }
            Request::Buy { seat, customer } => match self.taken.get_mut(&seat) {
                Some(held) if held.customer == customer => {
                    held.is_sold = true;
                    self.holds.cancel(&seat);
                    Answer::Sold
                }
                _ => Answer::NotYours,
            },
        }
    }

    fn next_timer(&self) -> Option<SystemTime> {
        self.holds.first()
    }

    fn on_timer(&mut self, cx: &mut Context<Self>) {
        while let Some(seat) = self.holds.take_due(cx.time()) {
            self.taken.remove(&seat);
        }
    }
}

// The routes.

type Reply<T> = Result<Json<T>, (StatusCode, String)>;

async fn request(
    State(seats): State<Durable<Seats>>,
    Path(key): Path<String>,
    Json(request): Json<Request>,
) -> Reply<Answer> {
    seats.call_once_async(key, request).await.map(Json).map_err(|error| {
        let status = match error {
            CallError::KeyReused => StatusCode::CONFLICT,
            CallError::Refused(Refusal::BadKey) => StatusCode::BAD_REQUEST,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        (status, error.to_string())
    })
}

async fn seat(State(seats): State<Durable<Seats>>, Path(seat): Path<u32>) -> Reply<Option<Seat>> {
    let found = seats.read_async(|seats| seats.taken.get(&seat).cloned()).await;
    found.map(Json).map_err(|error| (StatusCode::SERVICE_UNAVAILABLE, error.to_string()))
}

// All the rest.

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let argument =
        |index, default: &str| std::env::args().nth(index).unwrap_or_else(|| default.into());
    let seats = Durable::open(argument(1, "target/seats"), Seats::default)?;
    let listener = tokio::net::TcpListener::bind(argument(2, "127.0.0.1:3000")).await?;
    eprintln!("serving {}", listener.local_addr()?);

    let failed = seats.ended();
    let stop = async {
        tokio::select! { _ = tokio::signal::ctrl_c() => {}, _ = failed => {} }
    };
    let routes =
        Router::new().route("/requests/{key}", put(request)).route("/seats/{seat}", get(seat));
    axum::serve(listener, routes.with_state(seats.clone())).with_graceful_shutdown(stop).await?;
    seats.close_async().await?;
    Ok(())
}
