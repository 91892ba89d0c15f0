-- Returns the id of the job with this type and key, or a random id if the key is null. The id must equal that of tailcar_job_id
-- for the identity {"key": key}, and a test compares the two.
CREATE OR REPLACE FUNCTION tailcar_id_of_key(job_type text, key text)
 RETURNS text
 LANGUAGE sql
    return case when key is null then tailcar_random_id()
                else encode(sha256(convert_to(
                         pg_catalog.format('{"job_type":%s,"key":%s}', pg_catalog.to_json(job_type), pg_catalog.to_json(key)),
                         'UTF8')), 'hex')
           end;
