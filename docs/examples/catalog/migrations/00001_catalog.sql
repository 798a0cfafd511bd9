-- +holon portable
-- +goose Up
CREATE TABLE products (
  id          bigint PRIMARY KEY,
  sku         text NOT NULL UNIQUE,
  price       numeric(20,2) NOT NULL,
  colour      text,
  description text NOT NULL,
  details     jsonb,
  sold_from   date,
  changed_at  timestamptz NOT NULL
);

-- The source table has no key, and may have equal rows.
CREATE TABLE tags (
  id      bigserial PRIMARY KEY,
  product bigint NOT NULL,
  tag     text NOT NULL
);
CREATE INDEX tags_by_product ON tags (product, tag);

-- For each table: the position of its latest change, and the LSN at which its copy was last emptied.
CREATE TABLE progress (
  table_name text PRIMARY KEY,
  position   bigint NOT NULL,
  emptied_at bigint NOT NULL
);
INSERT INTO progress VALUES ('products', 0, 0), ('tags', 0, 0);
