flush privileges;
create database shop;
create user clerk identified by 'sesame';
grant all on shop.* to clerk;
use shop;

create table notes (id serial, text text not null);
create table jars (id int primary key, name text not null, coins int not null);
insert into jars values (1, 'rent', 5);

create definer = clerk procedure store_jar(jar int, new_name text, new_coins int)
    update jars set name = new_name, coins = coalesce(new_coins, coins) where id = jar;
create definer = clerk procedure pay_in(jar int, amount int)
    update jars set coins = coins + amount where id = jar;

create table deposits (id serial, jar_id int not null, amount int not null);
create definer = clerk trigger book after insert on deposits for each row
    update jars set coins = coins + new.amount where id = new.jar_id;
