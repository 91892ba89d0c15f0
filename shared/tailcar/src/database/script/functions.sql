-- Creates or replaces each function. One that is replaced keeps its permissions, and whatever depends on it.
declare
    waiting    text[] := array[@DEFINITIONS@];
    postponed  text[];
    definition text;
begin
    -- A function whose signature this release lacks cannot be dropped yet, since the former body of another one may call it.
    -- Under another name, it neither blocks its successor nor is mistaken for it.
    retired := array(select oid from (@SIGNATURES@) as ours where not manifest -> 'signatures' ? signature);
    for renewal in
        select format('alter function %s rename to %I', oid::regprocedure, proname || '_retired') from pg_proc where oid = any(retired)
    loop
        execute renewal;
    end loop;

    -- A function in SQL needs those that it calls, so it is postponed until they exist.
    while waiting <> '{}' loop
        postponed := '{}';
        foreach definition in array waiting loop
            begin
                execute definition;
            exception when undefined_function then
                postponed := postponed || definition;
                if postponed = waiting then
                    raise;
                end if;
            end;
        end loop;
        waiting := postponed;
    end loop;
end;
