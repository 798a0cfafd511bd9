-- +holon portable
-- +goose Up
CREATE TABLE profiles (
  id       text PRIMARY KEY, -- the account's, in the module user
  username text NOT NULL UNIQUE,
  bio      text,
  image    text
);
CREATE TABLE follows (
  follower text NOT NULL REFERENCES profiles (id),
  followed text NOT NULL REFERENCES profiles (id),
  PRIMARY KEY (follower, followed)
);
