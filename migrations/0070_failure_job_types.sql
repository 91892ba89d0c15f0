-- A pipeline can declare which job is enqueued when a job of a type dies.

alter table tailcar_job_type add column failure_job_type text collate "C", add column failure_digest text;
