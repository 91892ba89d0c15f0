-- A pipeline can declare which job is enqueued when a job of a type dies.
--
-- This is a migration of its own, since a writer reads this table before it writes to job. One transaction that locked both
-- could deadlock with it.

alter table tailcar_job_type add column failure_job_type text collate "C", add column failure_digest text;
comment on column tailcar_job_type.failure_job_type is
    'The type of the job that is enqueued when one of this type dies. It holds only while failure_digest equals digest.';
comment on column tailcar_job_type.failure_digest is
    'The digest with which failure_job_type was written. Releases before 0.1.4 change only digest, so a rollback ends the '
    'declaration.';
comment on column tailcar_job_type.digest is 'Stands for all the columns before it, and for failure_job_type.';
