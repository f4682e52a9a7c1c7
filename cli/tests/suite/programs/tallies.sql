create table visits as select 10 as n;

create table likes as select 10 as n;
create view shown_likes as select * from likes;

create table stars as select 10 as n;
create function set_stars(int) returns void language sql as 'update stars set n = $1';

create schema stock;
create table stock.seats as select 10 as n;
create function get_seats() returns int stable language sql as 'select n from stock.seats';
create procedure set_seats(int) language sql as 'update stock.seats set n = $1';

create table totals as select 10 as n;
create table entries (n int);
create function carry() returns trigger language plpgsql as 'begin update totals set n = new.n; return null; end';
create trigger carry before insert on entries for each row execute function carry();

create table pets (n int);
create table cats () inherits (pets);
insert into cats values (10);

create table sales (n int) partition by list (n);
create table sales_rest partition of sales default;
insert into sales values (10);
