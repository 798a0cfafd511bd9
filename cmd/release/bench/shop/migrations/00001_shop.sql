-- +goose Up
CREATE TABLE customers (
  id          bigserial PRIMARY KEY,
  name        text NOT NULL,
  email       text NOT NULL UNIQUE,
  address     text NOT NULL,
  order_count bigint NOT NULL DEFAULT 0,
  order_total bigint NOT NULL DEFAULT 0,
  created_at  timestamptz NOT NULL DEFAULT now(),
  updated_at  timestamptz NOT NULL DEFAULT now()
);

CREATE TABLE products (
  id         bigserial PRIMARY KEY,
  name       text NOT NULL,
  price      bigint NOT NULL,
  stock      bigint NOT NULL CHECK (stock >= 0),
  created_at timestamptz NOT NULL DEFAULT now(),
  updated_at timestamptz NOT NULL DEFAULT now()
);

CREATE TABLE orders (
  id          bigserial PRIMARY KEY,
  customer_id bigint NOT NULL REFERENCES customers,
  status      text NOT NULL DEFAULT 'placed',
  address     text NOT NULL,
  total       bigint NOT NULL,
  created_at  timestamptz NOT NULL DEFAULT now(),
  updated_at  timestamptz NOT NULL DEFAULT now()
);
CREATE INDEX orders_of_customer ON orders (customer_id, id);

CREATE TABLE order_lines (
  order_id   bigint NOT NULL REFERENCES orders,
  product_id bigint NOT NULL REFERENCES products,
  quantity   bigint NOT NULL CHECK (quantity > 0),
  price      bigint NOT NULL,
  PRIMARY KEY (order_id, product_id)
);
CREATE INDEX order_lines_of_product ON order_lines (product_id, order_id);

CREATE TABLE reviews (
  id          bigserial PRIMARY KEY,
  product_id  bigint NOT NULL REFERENCES products,
  customer_id bigint NOT NULL REFERENCES customers,
  stars       bigint NOT NULL CHECK (stars BETWEEN 1 AND 5),
  created_at  timestamptz NOT NULL DEFAULT now()
);
CREATE INDEX reviews_of_product ON reviews (product_id, id);

CREATE TABLE ratings (
  product_id   bigint PRIMARY KEY REFERENCES products,
  review_count bigint NOT NULL,
  star_total   bigint NOT NULL,
  reviewed_at  timestamptz NOT NULL DEFAULT now()
);

CREATE TABLE counters (
  name       text PRIMARY KEY,
  value      bigint NOT NULL DEFAULT 0,
  updated_at timestamptz NOT NULL DEFAULT now()
);
INSERT INTO counters (name) VALUES ('visits');

-- +goose StatementBegin
CREATE FUNCTION set_updated_at() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  NEW.updated_at = now();
  RETURN NEW;
END;
$$;
-- +goose StatementEnd

CREATE TRIGGER set_updated_at BEFORE UPDATE ON customers FOR EACH ROW EXECUTE FUNCTION set_updated_at();
CREATE TRIGGER set_updated_at BEFORE UPDATE ON products FOR EACH ROW EXECUTE FUNCTION set_updated_at();
CREATE TRIGGER set_updated_at BEFORE UPDATE ON orders FOR EACH ROW EXECUTE FUNCTION set_updated_at();
CREATE TRIGGER set_updated_at BEFORE UPDATE ON counters FOR EACH ROW EXECUTE FUNCTION set_updated_at();
