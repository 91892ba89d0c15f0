-- Gives the table outbox a file of at least 2 MB, which it then keeps.
--
-- On a healthy day the table is nearly empty. A session keeps its plans, and one that was made for a file of a few pages would read
-- every row of the next backlog, even to find a single job. The rows that extend the file are rolled back.
if pg_relation_size('outbox') < 256 * 8192 and has_table_privilege('outbox', 'insert') then
    begin
        insert into outbox (job_id, destination, job_type, max_attempts, sequence, last_error)
        select number, '', '', 1, 0, repeat(' ', 1800) from generate_series(1, 256) as number;
        raise sqlstate 'TC001';
    exception when sqlstate 'TC001' then
        null;
    end;
end if;
