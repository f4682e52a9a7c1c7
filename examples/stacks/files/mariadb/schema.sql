create database app;
create table app.numbers (id int primary key, value int not null) engine = InnoDB;
flush privileges;
create user app;
grant all on app.* to app;
