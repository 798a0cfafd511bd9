-- +goose Up
CREATE TABLE reviews (
  id         text PRIMARY KEY,
  user_id    text NOT NULL,
  sku        text NOT NULL,
  stars      bigint NOT NULL,
  body       text NOT NULL,
  once       text NOT NULL,
  created_at bigint NOT NULL,
  UNIQUE (user_id, sku)
);
CREATE INDEX reviews_by_sku ON reviews (sku, id);
CREATE TABLE buyers (
  user_id text NOT NULL,
  sku     text NOT NULL,
  PRIMARY KEY (user_id, sku)
);

-- +goose Down
DROP TABLE buyers;
DROP TABLE reviews;
