-- A schedule's progress says by which time zone rules it was made, so that a build with newer rules can take it over.
alter table tailcar_schedule add column utc_offsets jsonb;

alter table tailcar_stored_schedule
    add column utc_offset bigint,
    add column zone_rules text collate "C" not null default '';
