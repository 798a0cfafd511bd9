-- +goose Up
-- The address that replaces email when its link is used. It has no index, because it reserves nothing. pending_email_confirmed is true
-- if it was requested with the password.
ALTER TABLE accounts ADD COLUMN pending_email text NOT NULL DEFAULT '';
ALTER TABLE accounts ADD COLUMN pending_email_confirmed boolean NOT NULL DEFAULT false;
ALTER TABLE accounts ADD COLUMN suspended boolean NOT NULL DEFAULT false;

-- +goose Down
ALTER TABLE accounts DROP COLUMN suspended;
ALTER TABLE accounts DROP COLUMN pending_email_confirmed;
ALTER TABLE accounts DROP COLUMN pending_email;
