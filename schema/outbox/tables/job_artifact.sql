-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row ties a job to the S3 object that it reads, so that no job can refer to an object that is still being written
-- or is being deleted. On the table job, this foreign key would slow down every enqueue.
CREATE TABLE job_artifact (
    job_id text COLLATE "C" NOT NULL,
    artifact_key text COLLATE "C" NOT NULL,
    artifact_state text COLLATE "C" NOT NULL GENERATED ALWAYS AS ('REFERENCED'::text) STORED,
    CONSTRAINT job_artifact_pkey PRIMARY KEY (job_id),
    CONSTRAINT job_artifact_fkey FOREIGN KEY (artifact_key, artifact_state) REFERENCES artifact(key, state)
);

CREATE INDEX job_artifact_by_key ON job_artifact USING btree (artifact_key);
