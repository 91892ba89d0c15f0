-- The constraint job_is_valid replaces these checks of the first release.

alter table job
    drop constraint if exists job_artifact_part_in_range,
    drop constraint if exists job_artifact_part_is_whole,
    drop constraint if exists job_attempts_in_range,
    drop constraint if exists job_claimed_has_holder,
    drop constraint if exists job_claimed_has_lease,
    drop constraint if exists job_claimed_was_tried,
    drop constraint if exists job_counts_not_negative,
    drop constraint if exists job_dead_has_reason,
    drop constraint if exists job_destination_is_no_fifo_queue,
    drop constraint if exists job_destination_not_empty,
    drop constraint if exists job_dismissed_is_dead,
    drop constraint if exists job_id_is_hex,
    drop constraint if exists job_max_age_positive,
    drop constraint if exists job_max_attempts_positive,
    drop constraint if exists job_status_is_known,
    drop constraint if exists job_terminal_is_finished,
    drop constraint if exists job_times_are_readable,
    drop constraint if exists job_type_not_empty,
    drop constraint if exists job_window_is_whole,
    drop constraint if exists job_window_start_is_readable;
