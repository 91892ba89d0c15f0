//! A fake of the warehouse, the mailer, the bank and the carrier, with the two properties that real ones need.

use std::collections::BTreeSet;

use tailcar::Failure;
use tokio::sync::Mutex;

use crate::Order;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    Reserve,
    AskManager,
    Charge,
    Ship,
}

#[derive(Default)]
pub struct Provider(Mutex<Books>);

#[derive(Default)]
struct Books {
    keys: BTreeSet<String>,
    voided: BTreeSet<(i64, Action)>,
    /// What is in force, with its order's id.
    effects: Vec<(i64, Action)>,
}

impl Provider {
    /// A call that repeats `key` has no effect. Nor has one that was voided: a frozen process can still call after the undo job.
    pub async fn call(&self, action: Action, order: &Order, key: &str) -> Result<(), Failure> {
        if action == Action::Ship && order.address.is_empty() {
            return Err(Failure::permanent("NO_ADDRESS", "the carrier needs an address"));
        }
        let mut books = self.0.lock().await;
        if !books.voided.contains(&(order.id, action)) && books.keys.insert(key.to_owned()) {
            books.effects.push((order.id, action));
        }
        Ok(())
    }

    /// Takes the action back if it has happened, and keeps it from happening later.
    pub async fn void(&self, action: Action, order: &Order) {
        let mut books = self.0.lock().await;
        books.voided.insert((order.id, action));
        books.effects.retain(|effect| *effect != (order.id, action));
    }

    pub async fn effects(&self) -> Vec<Action> {
        self.0.lock().await.effects.iter().map(|(_, action)| *action).collect()
    }
}
