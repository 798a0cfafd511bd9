-- +holon portable
-- +goose Up
CREATE TABLE funds (
  id    bigserial PRIMARY KEY,
  name  text NOT NULL UNIQUE,
  cents bigint NOT NULL CHECK (cents > 0)
);

CREATE TABLE awards (
  application_id bigint PRIMARY KEY,
  fund_id        bigint NOT NULL REFERENCES funds (id),
  cents          bigint NOT NULL CHECK (cents > 0),
  state          text NOT NULL CHECK (state IN ('reserved', 'released', 'paid')),
  created_at     timestamptz NOT NULL DEFAULT now(),
  paid_at        timestamptz
);
CREATE INDEX awards_by_fund ON awards (fund_id, state);

CREATE VIEW fund_balances AS
SELECT id, name, cents,
  cents - (SELECT CAST(coalesce(sum(a.cents), 0) AS bigint) FROM awards a WHERE a.fund_id = f.id AND a.state <> 'released') AS available_cents
FROM funds f;

INSERT INTO funds (name, cents) VALUES ('Arts', 5000000), ('Science', 12000000);
