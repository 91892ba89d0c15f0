-- A rate gets back the turns that led to no start.

alter table tailcar_turn
    add column counted_at       timestamptz,
    add column group_counted_at timestamptz,
    add column has_lapsed       boolean not null default false;

alter table tailcar_group_note
    add column counted_at       timestamptz,
    add column group_counted_at timestamptz,
    add column is_unused        boolean;

with admitted as (
    update tailcar_turn as turn
       set (counted_at, group_counted_at) = (
               select date_bin(period / 50, next_attempt_at, 'epoch') + period / 50,
                      case when group_name <> '' then date_bin(group_period / 50, next_attempt_at, 'epoch') + group_period / 50 end
                 from job
                where job_id = turn.job_id)
      from tailcar_limit as rule
     where turn.destination = rule.destination and state = 'admitted' and coalesce(rate, group_rate) is not null
    returning turn.*
)
insert into tailcar_admission (destination, group_name, admitted_at, jobs)
select destination, counter.group_name, '-infinity', count(*)
  from admitted
 cross join lateral (values ('', coalesce(counted_at, group_counted_at)), (group_name, group_counted_at)) as counter (group_name, needed)
 where needed is not null
 group by 1, 2;
