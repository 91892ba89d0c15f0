create table tailcar_throughput (
    minute     timestamptz not null,
    succeeded  jsonb       not null,
    failed     jsonb       not null,
    counted_at timestamptz not null default now(),

    constraint tailcar_throughput_pkey primary key (minute)
);
