create table invoices (
    id uuid primary key default gen_random_uuid(),
    order_ref text not null unique,
    net_cents int not null,
    number int,
    issued_at timestamptz
);
