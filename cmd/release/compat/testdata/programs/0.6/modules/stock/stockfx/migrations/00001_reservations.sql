-- +goose Up
CREATE TABLE reservations (id text PRIMARY KEY, sku text NOT NULL);
