create table sales (month text, region text, cents int);
create table reports (id serial primary key, month text unique, state text default 'queued', started_at timestamptz, csv text);
insert into sales values ('2025-11', 'north', 700), ('2025-11', 'north', 500), ('2025-11', 'south', 900);
