-- +holon portable
-- +goose Up
CREATE TABLE funds (
  foundation text NOT NULL DEFAULT NULLIF(current_setting('app.foundation'), ''),
  id         bigserial PRIMARY KEY,
  name       text NOT NULL,
  cents      bigint NOT NULL CHECK (cents > 0),
  UNIQUE (foundation, name),
  UNIQUE (foundation, id)
);
ALTER TABLE funds ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON funds USING (foundation = current_setting('app.foundation'));

CREATE TABLE awards (
  foundation     text NOT NULL DEFAULT NULLIF(current_setting('app.foundation'), ''),
  application_id bigint NOT NULL,
  fund_id        bigint NOT NULL,
  cents          bigint NOT NULL CHECK (cents > 0),
  state          text NOT NULL CHECK (state IN ('reserved', 'released', 'paid')),
  created_at     timestamptz NOT NULL DEFAULT now(),
  paid_at        timestamptz,
  PRIMARY KEY (foundation, application_id),
  -- A foreign key ignores policies, so holon requires the foundation in it.
  FOREIGN KEY (foundation, fund_id) REFERENCES funds (foundation, id)
);
CREATE INDEX awards_by_fund ON awards (foundation, fund_id, state);
ALTER TABLE awards ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON awards USING (foundation = current_setting('app.foundation'));

CREATE VIEW fund_balances AS
SELECT id, name, cents,
  cents - (SELECT CAST(coalesce(sum(a.cents), 0) AS bigint) FROM awards a
    WHERE a.fund_id = f.id AND a.state <> 'released') AS available_cents
FROM funds f;
ALTER VIEW fund_balances SET (security_invoker = true);

INSERT INTO funds (foundation, name, cents) VALUES
  ('north', 'Arts', 5000000), ('north', 'Science', 12000000),
  ('south', 'Arts', 3000000), ('south', 'Nature', 8000000);
