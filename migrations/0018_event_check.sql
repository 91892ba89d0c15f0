-- The constraint outbox_event_is_valid replaces these checks of the first release.

alter table outbox_event
    drop constraint if exists outbox_event_attributes_are_texts,
    drop constraint if exists outbox_event_counts_not_negative,
    drop constraint if exists outbox_event_dead_has_reason,
    drop constraint if exists outbox_event_for_others_has_hex_id,
    drop constraint if exists outbox_event_has_job,
    drop constraint if exists outbox_event_id_is_derived,
    drop constraint if exists outbox_event_published_has_time,
    drop constraint if exists outbox_event_status_is_known,
    drop constraint if exists outbox_event_times_are_readable;
