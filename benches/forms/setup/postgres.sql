-- All forms have one schema, so that the database is prepared once.
create table notes (id serial primary key, text text not null);
create table jars (id int primary key, name text not null, coins int not null);
insert into jars values (1, 'rent', 5);

create view open_jars as select * from jars where coins >= 0;

create function load_jar(jar int) returns setof jars language sql
    as 'select * from jars where id = jar';
create function save_jar(jar int, new_name text, new_coins int) returns void language sql
    as 'update jars set name = new_name, coins = coalesce(new_coins, coins) where id = jar';
create function add_coins(jar int, amount int) returns void language sql
    as 'update jars set coins = coins + amount where id = jar';

create procedure store_jar(jar int, new_name text, new_coins int) language sql
    as 'select save_jar(jar, new_name, new_coins)';
create procedure pay_in(jar int, amount int) language sql
    as 'select add_coins(jar, amount)';

create table deposits (id serial primary key, jar_id int not null, amount int not null);
create function book() returns trigger language plpgsql
    as 'begin perform add_coins(new.jar_id, new.amount); return new; end';
create trigger book after insert on deposits for each row execute function book();

create table split_jars (like jars including all) partition by range (id);
create table split_jars_0 partition of split_jars for values from (0) to (1000);
insert into split_jars select * from jars;

create table vessels (like jars including all);
create table glass_vessels () inherits (vessels);
insert into glass_vessels select * from jars;

create schema "Tenant 7";
create table "Tenant 7"."Jar" (like jars including all);
insert into "Tenant 7"."Jar" select * from jars;

create table own_jars (id uuid primary key default gen_random_uuid(), name text not null, coins int not null);

create table documents (id int primary key, content jsonb not null);
insert into documents values (1, '{"name": "rent", "coins": 5}');
