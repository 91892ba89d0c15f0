//! A service migrates at each start, on its own pool and with its own logger.

mod needs_session {
    use std::time::Duration;

    use sqlx::{ConnectOptions, PgPool};
    use tracing::{Instrument, info_span};

    use crate::worker::log::LOG;

    #[testkit::test(OwnSchema)]
    async fn slow_migration_leaves_its_script_out_of_the_log(db: PgPool) {
        let options = (*db.connect_options()).clone();
        let always_slow = options.log_slow_statements("warn".parse().unwrap(), Duration::ZERO);
        let (log, db) = (&*LOG, PgPool::connect_lazy_with(always_slow));

        tailcar::migrate(&db).instrument(info_span!("slow_migration")).await.unwrap();

        assert_eq!(log.records_with(&["slow_migration", "do $tailcar$"]).len(), 0);
        assert_eq!(log.records_with(&["slow_migration", "show server_encoding"]).len(), 1);
    }
}
