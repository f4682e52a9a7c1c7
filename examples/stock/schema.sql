create table if not exists products (
    id serial primary key,
    name text not null unique,
    stock integer not null
);

create table if not exists orders (
    id serial primary key,
    product integer not null references products,
    quantity integer not null
);
