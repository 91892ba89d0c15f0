-- Returns the body of the message that tells a consumer to run a job in the given redrive generation.
CREATE OR REPLACE FUNCTION tailcar_message(version bigint, job_type text, job_id text, redrive_generation integer)
 RETURNS text
 LANGUAGE sql
 STABLE PARALLEL SAFE
    return pg_catalog.format('{"version":%s,"event_id":%s,"event_type":%s,"job_id":"%s","redrive_generation":%s}',
                             version, pg_catalog.to_json(tailcar_event_id(job_type, job_id, redrive_generation)),
                             pg_catalog.to_json(job_type), job_id, redrive_generation);
