create table products (sku text primary key, price int not null, stock int not null);
create table carts (id text primary key, sku text not null references products, quantity int not null check (quantity > 0));
create table orders (id serial primary key, cart text not null unique, total int not null, placed_at timestamptz default now());
insert into products values ('lamp', 4900, 3);
