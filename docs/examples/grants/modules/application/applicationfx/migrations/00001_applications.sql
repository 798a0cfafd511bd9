-- +holon portable
-- +goose Up
CREATE TABLE applications (
  org           uuid NOT NULL DEFAULT current_setting('app.org')::uuid,
  id            bigint NOT NULL, -- each foundation counts from 1
  owner         text NOT NULL,
  applicant     text NOT NULL,
  title         text NOT NULL,
  summary       text NOT NULL,
  fund_id       bigint NOT NULL,
  cents         bigint NOT NULL CHECK (cents > 0),
  granted_cents bigint CHECK (granted_cents BETWEEN 1 AND cents),
  status        text NOT NULL DEFAULT 'draft'
    CHECK (status IN ('draft', 'submitted', 'reviewed', 'approved', 'rejected', 'paid', 'cancelled')),
  cancel_reason text NOT NULL DEFAULT '',
  created_at    timestamptz NOT NULL DEFAULT now(),
  submitted_at  timestamptz,
  PRIMARY KEY (org, id)
);
CREATE INDEX applications_by_owner ON applications (org, owner, id);
CREATE INDEX applications_by_status ON applications (org, status, id);
ALTER TABLE applications ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON applications USING (org = current_setting('app.org')::uuid);

CREATE TABLE reviews (
  org            uuid NOT NULL DEFAULT current_setting('app.org')::uuid,
  application_id bigint NOT NULL,
  reviewer_id    text NOT NULL,
  reviewer       text NOT NULL,
  score          smallint NOT NULL CHECK (score BETWEEN 1 AND 5),
  comment        text NOT NULL,
  created_at     timestamptz NOT NULL DEFAULT now(),
  PRIMARY KEY (org, application_id, reviewer_id),
  FOREIGN KEY (org, application_id) REFERENCES applications (org, id) ON DELETE CASCADE
);
ALTER TABLE reviews ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON reviews USING (org = current_setting('app.org')::uuid);
