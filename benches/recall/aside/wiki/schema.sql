create table pages (name text primary key, body text not null, edited timestamptz not null default now());
