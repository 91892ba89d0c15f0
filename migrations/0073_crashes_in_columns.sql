-- A failure records whether its attempt has ended, so that no decision depends on the wording of an error.

alter table job_failure add column has_ended boolean;
