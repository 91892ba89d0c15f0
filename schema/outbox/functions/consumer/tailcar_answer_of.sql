-- Returns the row that a claim gives its caller for one job. The payload and the rest of the request are read only if the claim
-- was won. This is a set of one row, since the planner inlines a function that returns a set.
CREATE OR REPLACE FUNCTION tailcar_answer_of(answer text, state outbox)
 RETURNS SETOF tailcar_answer
 LANGUAGE sql
 STABLE
AS $function$
    select answer, null::interval, state.job_id, state.job_type, state.redrive_generation, state.workflow_generation, state.send_round,
           state.send_at, state.sequence, state.claimed_by, state.lease_until, state.attempt_count, state.max_attempts,
           state.blocked_count, state.deferred_count, state.enqueued_at, state.last_ending, null, null,
           request.payload, request.unset_fields, request.job_key, request.group_name, request.trace_header,
           request.artifact_key, request.artifact_offset, request.artifact_length,
           request.dataset, request.window_start, request.window_generation, request.death, state.parent_id, state.step,
           case when answer = 'won' and state.step > 0 then tailcar_checkpoint_of(state.job_id) end,
           case when answer = 'won' and state.is_parent then tailcar_parts_of(state.job_id) end, null,
           case when answer = 'won' and (select true from job_signal where job_id = state.job_id limit 1)
                then tailcar_signals_of(state.job_id)
           end
      from (select) as always
      left join (select * from job where answer = 'won' and job_id = state.job_id offset 0) as request on true
$function$;
