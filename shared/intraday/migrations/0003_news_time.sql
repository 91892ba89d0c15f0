alter table news_revision add column has_time boolean not null default true;
