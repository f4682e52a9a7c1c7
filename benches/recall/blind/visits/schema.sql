create table hits (request_key text primary key, site text not null, path text not null);
