-- +holon portable
-- +goose Up
CREATE TABLE funds (
  org        uuid NOT NULL DEFAULT current_setting('app.org')::uuid,
  id         bigserial PRIMARY KEY,
  name       text NOT NULL,
  cents      bigint NOT NULL CHECK (cents > 0),
  UNIQUE (org, name),
  UNIQUE (org, id)
);
ALTER TABLE funds ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON funds USING (org = current_setting('app.org')::uuid);

CREATE TABLE awards (
  org            uuid NOT NULL DEFAULT current_setting('app.org')::uuid,
  application_id bigint NOT NULL,
  fund_id        bigint NOT NULL,
  cents          bigint NOT NULL CHECK (cents > 0),
  state          text NOT NULL CHECK (state IN ('reserved', 'released', 'paid')),
  created_at     timestamptz NOT NULL DEFAULT now(),
  paid_at        timestamptz,
  PRIMARY KEY (org, application_id),
  -- A foreign key ignores policies, so holon requires the organisation in it.
  FOREIGN KEY (org, fund_id) REFERENCES funds (org, id)
);
CREATE INDEX awards_by_fund ON awards (org, fund_id, state);
ALTER TABLE awards ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON awards USING (org = current_setting('app.org')::uuid);

CREATE VIEW fund_balances AS
SELECT id, name, cents,
  cents - (SELECT CAST(coalesce(sum(a.cents), 0) AS bigint) FROM awards a
    WHERE a.fund_id = f.id AND a.state <> 'released') AS available_cents
FROM funds f;
ALTER VIEW fund_balances SET (security_invoker = true);
