-- A worker counts the attempts of a job that never ended, to find the one that kills its process.
grant select on job_failure to tailcar_consumer;
