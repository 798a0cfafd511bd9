-- +goose Up
CREATE TABLE stored_replies (
  subject     text NOT NULL,
  operation   text NOT NULL,
  key         text NOT NULL,
  fingerprint bytea NOT NULL,
  answer      text NOT NULL,
  created_at  bigint NOT NULL,
  PRIMARY KEY (subject, operation, key)
);
CREATE INDEX stored_replies_by_age ON stored_replies (created_at);
