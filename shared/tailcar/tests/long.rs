//! The store's tests that try many cases, fill tables, wait for timeouts or start servers.
//!
//! They are a binary of their own, so that `make test` need not compile them. Each subject takes its fixtures from
//! the same files as in `store.rs`.

#![allow(clippy::unwrap_used, reason = "a test that cannot continue has failed")]

mod consumer {
    mod calls;
    mod statements;

    mod long {
        mod silence;
        mod slow_jobs;
    }
}

mod database {
    mod fixtures;

    mod long {
        mod conversion;
        mod deploys;
        mod guest;
        mod index_builds;
        mod moving;
        mod old_rows;
        mod owners;
        mod restore;
        mod upgrades;
    }
}

mod groups {
    mod outbox;

    mod long {
        mod batches;
        mod cost;
        mod hosts;
        mod snapshots;
    }
}

mod protocol {

    mod long {
        mod rivals;
        mod short_cuts;
    }
}

mod relay {
    mod fixtures;

    mod long {
        mod idle;
        mod late_commits;
        mod on_demand;
        mod outbox_cost;
        mod wake_model;
    }
}

mod repair {
    mod long {
        mod history;
    }
}

mod schedules {
    mod fixtures;

    mod long {
        mod cost;
        mod hosts;
    }
}

mod worker {
    pub mod fixtures;
    mod log;

    mod long {
        mod exchanges;
        mod failovers;
        mod heartbeat;
        mod incidents;
        mod leases;
        mod like_lambda;
        mod locks;
        mod neighbours;
        mod own_commit;
        mod releases;
        mod silence;
        mod stalls;
        mod transactions;
        mod upkeep;
    }
}
