-- A job with a large payload records its size, which keeps it out of batches.

alter table job add column payload_bytes integer;

-- A writer may have been granted the columns one by one.
do $$
declare
    writer regrole;
begin
    for writer in select grantee
                    from pg_attribute, aclexplode(attacl)
                   where attrelid = 'job'::regclass and attname = 'payload' and privilege_type = 'INSERT' and grantee <> 0
    loop
        execute format('grant insert (payload_bytes) on job to %s', writer);
    end loop;
end
$$;
