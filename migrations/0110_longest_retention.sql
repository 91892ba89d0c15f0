-- Workers remove jobs by one stored retention. Until now it was the shortest of theirs, so it begins as the longest that is known.
alter table tailcar_retention add column shorter_since timestamptz;

insert into tailcar_retention as stored (retention)
select max(retention)
  from (select retention from tailcar_runner
        union all
        select retention from tailcar_host
        union all
        select retention from tailcar_worker_destination) as known
having max(retention) is not null
    on conflict (only_row) do update set retention = greatest(stored.retention, excluded.retention);

alter table tailcar_runner drop column retention;
