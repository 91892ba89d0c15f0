//! A pipeline in Python. Only its handlers run there: this command is its local run, and its stack's other functions.

mod app;
pub mod bundle;
mod bytecode;
mod consumers;

use std::rc::Rc;

use tailcar::foreign;

pub use self::app::App;
use self::consumers::Consumers;
use crate::Error;

/// `tailcar run`.
pub async fn run(app: App) -> Result<(), Error> {
    let description = app.describe()?;
    foreign::pipeline(&description, Some(Rc::new(Consumers::of(app))))?.run().await
}
