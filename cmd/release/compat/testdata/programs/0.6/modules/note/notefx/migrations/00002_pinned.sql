-- +holon portable
-- +goose Up
ALTER TABLE notes ADD COLUMN pinned boolean NOT NULL DEFAULT false;
CREATE INDEX notes_by_owner ON notes (owner, id);
