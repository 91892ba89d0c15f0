-- Written by `make prepare`. To change it, add a migration.

-- A job in its group, for as long as it can still run. Its indexes would cost jobs without a group if they were on job.
CREATE TABLE tailcar_turn (
    job_id text COLLATE "C" NOT NULL,
    destination text COLLATE "C" NOT NULL,
    group_name text COLLATE "C" NOT NULL,
    job_type text COLLATE "C" NOT NULL,
    -- The sequence of its first event. It stays through redrives.
    place bigint NOT NULL,
    -- What tailcar_turn_state says, or pausing: retrying, and its group waits with it.
    state text COLLATE "C" NOT NULL,
    enqueued_at timestamp with time zone NOT NULL,
    -- When the parked job is due or, once it is, expires.
    wake_at timestamp with time zone,
    -- When it was first admitted. Its age counts from then in the gauges.
    admitted_at timestamp with time zone,
    -- While it is admitted under its destination's rate: the admitted_at of the row of tailcar_admission that counts
    -- it.
    counted_at timestamp with time zone,
    -- The same for its group's rate.
    group_counted_at timestamp with time zone,
    -- It is admitted under a rate, but a claim has found its job locked. It needs a new turn, so no other job waits for
    -- its start.
    has_lapsed boolean NOT NULL DEFAULT false,
    -- The transaction that last gave it a state or a time. A statement that does so must set this, or a bookmark would
    -- hide the turn.
    changed_by xid8 NOT NULL DEFAULT pg_current_xact_id(),
    -- When it was last admitted.
    let_in_at timestamp with time zone NOT NULL DEFAULT '-infinity'::timestamp with time zone,
    CONSTRAINT tailcar_turn_pkey PRIMARY KEY (job_id)
) WITH (autovacuum_vacuum_scale_factor=0.01, autovacuum_vacuum_threshold=1000, autovacuum_vacuum_cost_delay=0);

CREATE INDEX tailcar_turn_changed ON tailcar_turn USING btree (destination, group_name, changed_by) WHERE changed_by > '0'::xid8;

CREATE INDEX tailcar_turn_in_group ON tailcar_turn USING btree (destination, state, group_name, place);

CREATE INDEX tailcar_turn_let_in ON tailcar_turn USING btree (destination, let_in_at) WHERE counted_at IS NOT NULL;

CREATE INDEX tailcar_turn_to_wake ON tailcar_turn USING btree (destination, wake_at, place) WHERE wake_at IS NOT NULL;

CREATE INDEX tailcar_turn_to_wake_in_group ON tailcar_turn USING btree (destination, group_name, (
CASE
    WHEN state <> 'waiting'::text THEN wake_at
    ELSE NULL::timestamp with time zone
END)) WHERE 
CASE
    WHEN state <> 'waiting'::text THEN wake_at
    ELSE NULL::timestamp with time zone
END IS NOT NULL;
