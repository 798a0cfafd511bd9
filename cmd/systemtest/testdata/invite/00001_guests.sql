-- +goose Up
ALTER TABLE public.guests SET SCHEMA invite;
