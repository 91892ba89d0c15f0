-- Failed attempts record where they ran.

alter table job_failure add column ran_on text;
