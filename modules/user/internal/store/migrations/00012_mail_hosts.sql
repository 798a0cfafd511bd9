-- +goose Up
-- The host that the request for a link has named, with its port, or ''. It is checked when the mail is sent.
ALTER TABLE mail_queue ADD COLUMN host text NOT NULL DEFAULT '';

-- A mail is due at due_at - due_offset. The offset hides a newer kind of mail from 0.6, which would send it without a text.
-- The constraint keeps the command "user resend" of 0.6 from making such a mail due.
ALTER TABLE mail_queue ADD COLUMN due_offset bigint NOT NULL DEFAULT 0 CONSTRAINT mail_needs_newer_release CHECK (due_at >= due_offset);
CREATE INDEX mail_queue_next ON mail_queue ((due_at - due_offset));

-- +goose Down
DROP INDEX mail_queue_next;
ALTER TABLE mail_queue DROP COLUMN due_offset;
ALTER TABLE mail_queue DROP COLUMN host;
