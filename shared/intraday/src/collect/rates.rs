//! Tells the database the configured rates. The collector does it, since the reconciler does not read the configuration.

use std::time::Duration;

use tailcar::Failed;
use tailcar::database::Declarations;
use tailcar::database::holds::Holds;
use tailcar::database::limits::Declaration;
use tailcar::job::limit::Limits;

use crate::config::Config;
use crate::job_types;

/// Two runs, so that a late one lets no sandbox with an older configuration change the rates back.
const LASTING: Duration = Duration::from_secs(150);

/// Returns the collector's holds on the destinations' rates. It has to renew them in each run.
pub fn holds(config: &Config) -> Result<Holds, Failed> {
    let mut declarations = Vec::new();
    for job_type in job_types::ALL {
        let mut limits = Limits::default();
        config.rate(job_type.destination).map_or(Ok(()), |rate| limits.add(rate))?;
        declarations.push(Declaration::new(job_type.destination, limits));
    }
    Ok(Holds::of_whole_pipeline(Declarations::of_limits(declarations), LASTING))
}

#[cfg(test)]
mod tests {
    use sqlx::PgPool;

    use super::*;
    use crate::input::location::BUNDLED;

    #[testkit::test(Market)]
    async fn database_has_the_rates_of_the_last_configuration(db: PgPool) {
        let rates = "select destination || ' ' || rate || ' ' || period from tailcar_outbox.tailcar_limit where is_limited";
        let without = Config::load(BUNDLED).unwrap();
        let with = Config { jobs_per_minute: vec![("news", 80)], ..without.clone() };
        for (config, expected) in [(with, &["news 80 00:01:00"][..]), (without, &[])] {
            holds(&config).unwrap().renew(&db).await.unwrap();
            assert_eq!(sqlx::query_scalar::<_, String>(rates).fetch_all(&db).await.unwrap(), expected);
        }
    }
}
