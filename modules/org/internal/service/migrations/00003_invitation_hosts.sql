-- +goose Up
-- The host name on which the inviter was working. The link leads there, if the organisation has that name when the mail is sent.
ALTER TABLE invitations ADD COLUMN host text NOT NULL DEFAULT '';
