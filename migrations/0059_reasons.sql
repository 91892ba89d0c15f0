-- The facts that were missing to say why a job has not finished: how its last attempt ended, what state each worker is in, and
-- which job of each type has waited longest.

alter table job add column last_ending text;

-- A consumer may have been granted the columns one by one.
do $$
declare
    consumer regrole;
begin
    for consumer in select grantee
                      from pg_attribute, aclexplode(attacl)
                     where attrelid = 'job'::regclass and attname = 'keeps_workflow' and privilege_type = 'UPDATE' and grantee <> 0
    loop
        execute format('grant update (last_ending) on job to %s', consumer);
    end loop;
end
$$;

alter table tailcar_backlog add column survey jsonb;

alter table tailcar_worker
    add column state             text,
    add column health            text,
    add column full_destinations text[];
