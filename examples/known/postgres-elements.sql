create table elements (element text primary key);
