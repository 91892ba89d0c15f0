//! The fault points that need no fault, each by its exact name. A new statement is therefore never excused unnoticed.

pub struct Excuse {
    #[expect(dead_code, reason = "it is for the reader")]
    reason: &'static str,
    /// Their names, separated by spaces.
    points: &'static str,
}

pub fn points_of(excuses: &[Excuse]) -> impl Iterator<Item = &'static str> {
    excuses.iter().flat_map(|excuse| excuse.points.split_whitespace())
}

/// A run may or may not pass these, as the speed of the machine decides.
pub const DEPEND_ON_TIMING: &[Excuse] = &[
    Excuse {
        reason: "only reads, while nothing is claimed, and only in a slow run",
        points: "unclaimed::sort",
    },
    Excuse {
        reason: "only reads, if a handler starts over a second after its claim",
        points: "claim::standing",
    },
    Excuse {
        reason: "its case strikes it, but leaves it half a second, which a busy machine can miss",
        points: "unclaimed::hand_back",
    },
    Excuse {
        reason: "its case strikes it, unless a busy machine keeps its parts from being ready at the same time",
        points: "transaction::name_claim",
    },
];

/// These are in the folders of a consumer's code, but no consumer's case passes them. The whole run must still strike them.
pub const NOT_IN_CONSUMERS: &[Excuse] =
    &[Excuse { reason: "only a worker completes jobs in this way", points: "finish::complete_unlocked" }];

/// No case passes these.
pub const NOT_PASSED: &[Excuse] = &[
    Excuse {
        reason: "only reads",
        points: "backend::committing backend::gone backend::has_left filter::unsent_events filter::waiting_parents inspect::job
                 lookup::job_state pages::answer::finality pages::bars::read pages::news::mentions pages::news::read
                 pages::overview::largest_moves pages::services::warning pages::session::read
                 pages::sources::failing pages::triggers::read parts::limits_groups parts::transaction_id permission::is_owner
                 pipeline::action pipeline::actions pipeline::backlogs pipeline::blocked_groups pipeline::caught_up_at pipeline::causes
                 pipeline::disagreements pipeline::done_by_copies pipeline::events pipeline::facts pipeline::failing_queues
                 pipeline::failing_workers pipeline::find_events pipeline::first_confirmation pipeline::groups pipeline::job_status
                 pipeline::job_types pipeline::jobs pipeline::lagging_sequences pipeline::last_ticks pipeline::limits pipeline::load
                 pipeline::lock pipeline::named_events pipeline::named_parents pipeline::now pipeline::oldest_snapshot pipeline::parents
                 pipeline::last_action pipeline::next_steering
                 pipeline::pause_reasons pipeline::quarantine pipeline::recently_quarantined pipeline::removed_destinations pipeline::retrying
                 pipeline::running pipeline::schedules pipeline::search_range pipeline::server pipeline::successes pipeline::throughput
                 pipeline::troubled_schedules pipeline::type_counts pipeline::type_coverage pipeline::troubled_parents pipeline::circling pipeline::next_waits status::list_parts
                 pipeline::worker_destinations pipeline::workers poller::long_poll released::groups select::dismissed unrepeatable::jobs",
    },
    Excuse {
        reason: "only reads, for a preview",
        points: "long_work::affected parents::about_parts parents::about_release signal::awaited",
    },
    Excuse {
        reason: "only reads: no lock is held and nothing has changed while a source is fetched",
        points: "source::get source::get_object source::get_secret source::list_objects",
    },
    Excuse {
        reason: "only a setting, in a transaction that is struck just before and after it",
        points: "collect::limit_lock_wait",
    },
    Excuse {
        reason: "the monitor only reads",
        points: "backlog::sizes gauges::deaths
                 gauges::begin gauges::dead gauges::dead_events gauges::end gauges::estimated_succeeded gauges::failed_starts
                 gauges::failing_attempts gauges::first_unfinished gauges::lanes gauges::new_events gauges::quarantined gauges::received_waits
                 gauges::successors gauges::survey gauges::waiting sqs::queue_depth window::newest_windows",
    },
    Excuse {
        reason: "only changes settings of a worker's session, after its job has committed",
        points: "session::restore",
    },
    Excuse {
        reason: "only ends a worker's empty transaction and begins another, as transaction::begin does",
        points: "transaction::begin_again",
    },
    Excuse {
        reason: "only reads, and only while an old snapshot makes rescans slow",
        points: "floor::raise open_transactions::list",
    },
    Excuse {
        reason: "only reads, on a connection of its own",
        points: "watchdog::is_running",
    },
    Excuse {
        reason: "only where the default is above read committed; it leaves what the exchange before it does",
        points: "exchange::commit",
    },
    Excuse {
        reason: "one statement that leaves a claim or nothing, as the exchange does, which is struck",
        points: "claims::offered search::claim_first",
    },
    Excuse {
        reason: "one statement of the migrator, repeated by its next call",
        points: "job_types::write limits::write",
    },
    Excuse {
        reason: "one transaction, repeated at each start of a watch list",
        points: "news::reread::commit news::reread::stored",
    },
    Excuse {
        reason: "only reads, in a transaction that is struck just before and after it",
        points: "explanation::gather::former_names price::night::extremes",
    },
    Excuse {
        reason: "only reads, for a page or after a halt in trading",
        points: "explain::closes::last_before",
    },
    Excuse {
        reason: "only reads, before the janitor begins",
        points: "janitor::stored_retention",
    },
    Excuse {
        reason: "only reads, and only in a watch list",
        points: "local::missed_news::has_backlog",
    },
    Excuse {
        reason: "only reads, and only in a local run",
        points: "local::unsent_events",
    },
    Excuse {
        reason: "only reads, and what it reads never changes",
        points: "select::previewed",
    },
    Excuse {
        reason: "only reads, before a redrive",
        points: "hazards::destinations hazards::paused_destination",
    },
    Excuse {
        reason: "one statement that leaves its job unclaimed, and only without a handler",
        points: "claim::refuse",
    },
    Excuse {
        reason: "the last statement of a process that could not start",
        points: "start_failure::record",
    },
    Excuse {
        reason: "one statement that touches no job, repeated after the next poll or failure",
        points: "receive::record_failure receive::record_poll",
    },
    Excuse {
        reason: "no model is configured there; each statement is one transaction, and the pipeline's own tests end between them",
        points: "model::rows::known model::rows::reserve model::rows::settle",
    },
    Excuse {
        reason: "the calls at a chat server and through Converse, and no model is configured there",
        points: "model::chat model::converse",
    },
    Excuse {
        reason: "no model is configured there; the pipeline's own test of order kills these jobs before they commit",
        points: "explain::choice::end_round explain::choice::items explain::choice::lock",
    },
    Excuse {
        reason: "only takes a lock, and only for extended hours",
        points: "price::session::lock_dates",
    },
    Excuse {
        reason: "only reads, and only with extended hours",
        points: "explain::notify::told_in_the_night",
    },
    Excuse {
        reason: "Temporal stands for it there; the base's own tests end between its calls",
        points: "sfn::describe_execution sfn::describe_state_machine sfn::start_execution",
    },
    Excuse {
        reason: "a test server has no secret; nothing is held while one is read",
        points: "secretsmanager::get_secret_value",
    },
    Excuse {
        reason: "only explains a token that a database has refused, and a test server takes none",
        points: "sts::get_caller_identity",
    },
    Excuse {
        reason: "requests of a person who tries a stack with jobs that have no effect",
        points: "smoke::end smoke::size smoke::start smoke::wake",
    },
    Excuse {
        reason: "one statement that touches no job, repeated at each start of a migrator, a worker or a local run",
        points: "runner::mark_deployed runner::mark_local runner::since_relay runner::stacks::last_relay runner::stacks::read
                 runner::stacks::replace runner::volunteer",
    },
    Excuse {
        reason: "single statements of the migrator, repeated by its next call, and a worker's look at its own",
        points: "roles::create_logins roles::grantee roles::lacking roles::prefix",
    },
];
