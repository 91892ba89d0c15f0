//! Support for pipelines in Python. Only their handlers run in Python, and this command does the rest.
//!
//! `app` names a pipeline, and starts its interpreter. `consumers` runs the handlers of `tailcar run`. `bundle`, `dotenv` and
//! `bytecode` prepare the Lambda functions during `sam build`. `django` asks Django for its database credentials.

mod app;
pub mod bundle;
mod bytecode;
mod consumers;
mod django;
mod dotenv;

use std::rc::Rc;
use std::sync::Arc;

use tailcar::foreign;

pub use self::app::App;
use self::consumers::Consumers;
pub use self::django::Django;
use crate::Error;
use crate::database::UrlLogin;

/// Runs `tailcar run`: the whole pipeline in this process, with its handlers in Python processes.
pub async fn run(app: App) -> Result<(), Error> {
    let description = app.describe()?;
    let pipeline = foreign::pipeline(&description, Some(Rc::new(Consumers::of(app))))?;
    pipeline.run_with_login(UrlLogin::from_environment()?.map(|login| Arc::new(login) as _)).await
}
