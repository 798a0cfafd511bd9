-- +holon portable
-- +goose Up
CREATE TABLE bookings (seat text PRIMARY KEY, owner text NOT NULL);
CREATE TABLE charges (once text PRIMARY KEY, seat text NOT NULL);
