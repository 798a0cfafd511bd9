-- +goose Up
ALTER TABLE IF EXISTS public.guests SET SCHEMA invite;
CREATE TABLE IF NOT EXISTS guests (email text PRIMARY KEY);
