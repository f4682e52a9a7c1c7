create table workers (name text primary key, pause int not null);
create table batches (id text primary key, items int[] not null, state text not null);
insert into workers values ('compactor', 1);
