create table notes (id integer primary key, text text not null);
create table jars (id integer primary key, name text not null, coins integer not null);
insert into jars values (1, 'rent', 5);
