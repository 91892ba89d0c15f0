-- Returns an error message if `cron` is not a plain expression of five fields that some date matches, and otherwise null.
--
-- It only checks. The ticks are computed in Rust, and a test shows that the evaluator there reads whatever this accepts.
CREATE OR REPLACE FUNCTION tailcar_cron_error(cron text)
 RETURNS text
 LANGUAGE plpgsql
 IMMUTABLE PARALLEL SAFE
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    labels        constant text[] := array['minute', 'hour', 'day of the month', 'month', 'day of the week'];
    lowest        constant integer[] := '{0, 0, 1, 1, 0}';
    highest       constant integer[] := '{59, 23, 31, 12, 7}';
    longest_step  constant integer[] := '{60, 24, 31, 12, 7}';
    month_lengths constant integer[] := '{31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31}';
    fields        text[];
    names         text[];
    part          text collate "C";
    words         text[];
    low           integer;
    high          integer;
    step          integer;
    problem       text;
    first_day     integer;
    longest_month integer;
begin
    if char_length(cron) > 500 then
        return 'a cron expression cannot be longer than 500 characters';
    end if;
    fields := tailcar_cron_fields(cron);
    if cardinality(fields) is distinct from 5 then
        return 'expected five fields: ' || array_to_string(labels, ', ');
    end if;

    for field in 1..5 loop
        names := case field when 4 then '{JAN, FEB, MAR, APR, MAY, JUN, JUL, AUG, SEP, OCT, NOV, DEC}'
                            when 5 then '{SUN, MON, TUE, WED, THU, FRI, SAT}'::text[] end;
        foreach part in array string_to_array(upper(fields[field] collate "C"), ',') loop
            -- The first value or a star, the last value, and the step.
            words := regexp_match(part, '^([*]|[0-9]{1,4}|[A-Z]{3})(?:(?<![*])-([0-9]{1,4}|[A-Z]{3}))?(?:/([0-9]{1,4}))?$');
            low := case when words[1] = '*' then lowest[field]
                        when words[1] < 'A' collate "C" then words[1]::integer
                        else lowest[field] + array_position(names, words[1]) - 1 end;
            high := case when words[1] = '*' then highest[field]
                         when words[2] is null then low
                         when words[2] < 'A' collate "C" then words[2]::integer
                         when (field, words[2]) = (5, 'SUN') then 7
                         else lowest[field] + array_position(names, words[2]) - 1 end;
            step := coalesce(words[3]::integer, 1);
            problem := case
                when (low between lowest[field] and highest[field] and high between lowest[field] and highest[field]) is not true
                then format('use numbers from %s to %s%s, lists such as 1,3, ranges such as 1-5, steps such as */2, or *',
                            lowest[field], highest[field], ', names such as ' || names[2])
                when low > high then 'a range must begin with its lower value'
                when part = '*' and fields[field] <> '*' then '* cannot be part of a list'
                when words[3] is not null and words[2] is null and words[1] <> '*'
                then format('a step needs a range, such as %s-%s/%s', low, highest[field], step)
                when step not between 1 and longest_step[field] then format('a step must be from 1 to %s', longest_step[field])
            end;
            if problem is not null then
                return format('invalid %s %s: %s', labels[field], to_json(fields[field]), problem);
            elsif field = 3 then
                first_day := least(first_day, low);
            elsif field = 4 then
                for month in low..high by step loop
                    longest_month := greatest(longest_month, month_lengths[month]);
                end loop;
            end if;
        end loop;
    end loop;
    -- If a day of the week is set too, either day is enough.
    return case when first_day > longest_month and fields[5] = '*'
                then format('no date matches this schedule, since none of its months has %s days', first_day) end;
end
$function$;
