create table document (customer text not null, title text not null, pages integer not null);

-- A job's payload is kept for weeks, and operators can read it. So a token waits here, until its mail is sent.
create table reset_secret (id bigserial primary key, email text not null, token text not null);
