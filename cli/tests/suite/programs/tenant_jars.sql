-- The tables of tenant_jars.py. Their owner is no superuser, so policies bind it.
create user keeper;
alter schema public owner to keeper;
set session authorization keeper;

create table split (coins int) partition by list (coins);
create table split_one partition of split for values in (1);
create table split_rest partition of split default;

create table hidden (coins int);
create view seen as table hidden;

create table elder (coins int);
create table heir () inherits (elder);

-- Django's foreign keys are deferred, as this one is.
create table private (coins int unique, other int references private (coins) initially deferred);
create policy anybody on private using (true);
create policy only_eve on private as restrictive using (current_setting('jars.tenant', true) = 'eve');
alter table private force row level security, enable row level security;
