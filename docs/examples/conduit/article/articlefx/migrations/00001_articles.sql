-- +holon portable
-- +goose Up
CREATE TABLE articles (
  id          bigserial PRIMARY KEY,
  slug        text NOT NULL UNIQUE,
  author      text NOT NULL,
  title       text NOT NULL,
  description text NOT NULL,
  body        text NOT NULL,
  tags        jsonb NOT NULL, -- for showing; the table tagged is for searching
  created_at  timestamptz NOT NULL DEFAULT now(),
  updated_at  timestamptz NOT NULL DEFAULT now()
);
CREATE INDEX articles_by_author ON articles (author, id);
CREATE TABLE tagged (
  article bigint NOT NULL REFERENCES articles (id) ON DELETE CASCADE,
  tag     text NOT NULL,
  PRIMARY KEY (article, tag)
);
CREATE INDEX tagged_by_tag ON tagged (tag);
CREATE TABLE favorites (
  article bigint NOT NULL REFERENCES articles (id) ON DELETE CASCADE,
  reader  text NOT NULL,
  PRIMARY KEY (article, reader)
);
CREATE INDEX favorites_by_reader ON favorites (reader);
CREATE TABLE comments (
  id         bigserial PRIMARY KEY,
  article    bigint NOT NULL REFERENCES articles (id) ON DELETE CASCADE,
  author     text NOT NULL,
  body       text NOT NULL,
  created_at timestamptz NOT NULL DEFAULT now()
);
CREATE INDEX comments_by_article ON comments (article, id);
