-- +holon portable
-- +goose Up
CREATE TABLE authors (
    id bigserial PRIMARY KEY,
    name text NOT NULL UNIQUE,
    greeted boolean NOT NULL DEFAULT false,
    created_at timestamptz NOT NULL DEFAULT now(),
    updated_at timestamptz NOT NULL DEFAULT now(),
    deleted_at timestamptz
);
CREATE TABLE books (
    id bigserial PRIMARY KEY,
    author_id bigint NOT NULL REFERENCES authors (id),
    title text NOT NULL UNIQUE,
    price numeric(20,2) NOT NULL
);
