-- +holon portable
-- +goose Up
CREATE TABLE orgs (
  org        text PRIMARY KEY DEFAULT NULLIF(current_setting('app.org'), ''),
  name       text NOT NULL,
  label      text NOT NULL UNIQUE, -- begins the host name below the setting org.domain
  is_deleted boolean NOT NULL DEFAULT false -- until the erasure removes the row
);
ALTER TABLE orgs ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON orgs USING (org = current_setting('app.org'));

-- Each column roles has names, sorted and separated by spaces.
CREATE TABLE members (
  org      text NOT NULL DEFAULT NULLIF(current_setting('app.org'), '') REFERENCES orgs (org),
  person   text NOT NULL,
  roles    text NOT NULL,
  is_owner boolean NOT NULL, -- false from the moment that the deletion of an owner's account begins
  PRIMARY KEY (org, person)
);
CREATE INDEX members_by_person ON members (person);
CREATE INDEX owners ON members (org, is_owner);
ALTER TABLE members ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON members USING (org = current_setting('app.org'));

-- An organisation may still have data about a person who has left, so the deletion of their account must reach it.
CREATE TABLE former_members (
  org     text NOT NULL DEFAULT NULLIF(current_setting('app.org'), '') REFERENCES orgs (org),
  person  text NOT NULL,
  left_at timestamptz NOT NULL,
  PRIMARY KEY (org, person)
);
CREATE INDEX former_members_by_person ON former_members (person);
ALTER TABLE former_members ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON former_members USING (org = current_setting('app.org'));

CREATE TABLE invitations (
  org        text NOT NULL DEFAULT NULLIF(current_setting('app.org'), '') REFERENCES orgs (org),
  id         text NOT NULL,
  email      text NOT NULL,
  roles      text NOT NULL,
  invited_by text NOT NULL,
  digest     text UNIQUE, -- of the token; NULL until the mail is sent
  created_at timestamptz NOT NULL,
  expires_at timestamptz NOT NULL,
  PRIMARY KEY (org, id)
);
ALTER TABLE invitations ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON invitations USING (org = current_setting('app.org'));

CREATE TABLE api_keys (
  org        text NOT NULL DEFAULT NULLIF(current_setting('app.org'), '') REFERENCES orgs (org),
  id         text NOT NULL UNIQUE,
  name       text NOT NULL,
  roles      text NOT NULL,
  digest     text NOT NULL,
  created_at timestamptz NOT NULL,
  expires_at timestamptz,
  PRIMARY KEY (org, id)
);
ALTER TABLE api_keys ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON api_keys USING (org = current_setting('app.org'));

CREATE TABLE hosts (
  org  text NOT NULL DEFAULT NULLIF(current_setting('app.org'), '') REFERENCES orgs (org),
  host text NOT NULL UNIQUE,
  PRIMARY KEY (org, host)
);
ALTER TABLE hosts ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON hosts USING (org = current_setting('app.org'));

-- The other tables are shared, because their rows must outlast an organisation.

-- The latest changes of access, which gateways poll.
CREATE TABLE changes (
  seq    bigint PRIMARY KEY,
  mark   text NOT NULL,
  org_id text NOT NULL
);

-- Who may see the state of an erasure.
CREATE TABLE deletions (
  person       text NOT NULL,
  org_id       text NOT NULL,
  requested_at timestamptz NOT NULL,
  PRIMARY KEY (person, org_id)
);

-- How often a person has done a limited action on a day in UTC.
CREATE TABLE daily_counts (
  person text NOT NULL,
  action text NOT NULL,
  day    date NOT NULL,
  total  bigint NOT NULL,
  PRIMARY KEY (person, action, day)
);
