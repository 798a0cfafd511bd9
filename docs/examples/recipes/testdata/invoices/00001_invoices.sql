-- +holon portable
-- +goose Up
CREATE TABLE invoices (
  tenant uuid NOT NULL DEFAULT current_setting('app.tenant')::uuid,
  number text NOT NULL,
  sent   boolean NOT NULL DEFAULT false,
  PRIMARY KEY (tenant, number)
);
ALTER TABLE invoices ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON invoices USING (tenant = current_setting('app.tenant')::uuid);
