-- +goose Up
CREATE TABLE orders (
  tenant text NOT NULL,
  id     text NOT NULL,
  state  text NOT NULL,
  PRIMARY KEY (tenant, id)
);
