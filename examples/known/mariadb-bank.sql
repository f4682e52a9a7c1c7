flush privileges;
create database bank;
create user bank;
grant all on bank.* to bank;
create table bank.accounts (name varchar(8) primary key, balance int not null);
insert into bank.accounts values ('ann', 100), ('bob', 100), ('eve', 100);
