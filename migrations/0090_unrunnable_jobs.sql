-- A job that its consumer cannot run now waits for a release that can. These columns count such waits.

alter table job add column unrunnable_count integer, add column unrunnable_since timestamptz;
