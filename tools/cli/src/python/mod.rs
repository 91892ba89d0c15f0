//! A pipeline in Python. Only its handlers run there: this command is its local run, and its stack's other functions.

mod app;
pub mod bundle;
mod bytecode;
mod consumers;
mod django;

use std::rc::Rc;
use std::sync::Arc;

use tailcar::foreign;

pub use self::app::App;
use self::consumers::Consumers;
pub use self::django::Django;
use crate::Error;
use crate::database::UrlLogin;

/// `tailcar run`.
pub async fn run(app: App) -> Result<(), Error> {
    let description = app.describe()?;
    let pipeline = foreign::pipeline(&description, Some(Rc::new(Consumers::of(app))))?;
    pipeline.run_with_login(UrlLogin::from_environment()?.map(|login| Arc::new(login) as _)).await
}
