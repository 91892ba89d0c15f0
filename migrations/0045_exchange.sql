-- One worker at a time reconciles.

alter table tailcar_runner
    add reconciler       uuid,
    add reconciles_until timestamptz,
    add retention        interval;
