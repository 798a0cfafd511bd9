-- +holon portable
-- +goose Up
CREATE TABLE bills (
  tenant uuid NOT NULL,
  number text NOT NULL,
  cents  bigint NOT NULL,
  sent   boolean NOT NULL DEFAULT false,
  late   boolean NOT NULL DEFAULT false,
  PRIMARY KEY (tenant, number)
);
ALTER TABLE bills ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON bills USING (tenant = current_setting('app.tenant')::uuid);
