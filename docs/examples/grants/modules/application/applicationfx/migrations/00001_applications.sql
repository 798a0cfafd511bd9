-- +holon portable
-- +goose Up
CREATE TABLE applications (
  id            bigserial PRIMARY KEY,
  owner         text NOT NULL,
  applicant     text NOT NULL,
  title         text NOT NULL,
  summary       text NOT NULL,
  search_text   text NOT NULL,
  fund_id       bigint NOT NULL,
  cents         bigint NOT NULL CHECK (cents > 0),
  granted_cents bigint CHECK (granted_cents BETWEEN 1 AND cents),
  status        text NOT NULL DEFAULT 'draft'
    CHECK (status IN ('draft', 'submitted', 'reviewed', 'approved', 'rejected', 'paid', 'cancelled')),
  created_at    timestamptz NOT NULL DEFAULT now(),
  submitted_at  timestamptz
);
CREATE INDEX applications_by_owner ON applications (owner, id);
CREATE INDEX applications_by_status ON applications (status, id);

CREATE TABLE reviews (
  application_id bigint NOT NULL REFERENCES applications (id) ON DELETE CASCADE,
  reviewer_id    text NOT NULL,
  reviewer       text NOT NULL,
  score          smallint NOT NULL CHECK (score BETWEEN 1 AND 5),
  comment        text NOT NULL,
  created_at     timestamptz NOT NULL DEFAULT now(),
  PRIMARY KEY (application_id, reviewer_id)
);
