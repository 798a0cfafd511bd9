-- A schema with every kind of object that is copied, and some that are not. Several objects depend on younger ones.
CREATE SCHEMA fee;
SET LOCAL search_path = fee, public;
CREATE EXTENSION citext;
CREATE EXTENSION pg_trgm SCHEMA public;
CREATE COLLATION bytes FROM "C";
CREATE TYPE span AS RANGE (subtype = float8);
CREATE TYPE public.currency AS ENUM ('EUR', 'USD');
CREATE TABLE public.countries (code text PRIMARY KEY);
CREATE TABLE public.audit (id serial, what text);
CREATE FUNCTION public.audit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO public.audit (what) VALUES (TG_OP); RETURN NULL; END';
CREATE FUNCTION public.restart(name text) RETURNS bigint LANGUAGE sql AS 'SELECT setval(name, 9)';

CREATE FUNCTION normalized(text) RETURNS text LANGUAGE sql SET search_path = fee AS 'SELECT lower($1::citext)';
CREATE TYPE state AS ENUM ('open', 'it''s paid');
CREATE DOMAIN amount AS numeric(12, 2) DEFAULT 0 CHECK (VALUE >= 0);
CREATE SEQUENCE numbers START 1000 INCREMENT 10;
CREATE TABLE fee (
  id       bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  gone     int,
  tenant   text COLLATE bytes NOT NULL,
  number   text UNIQUE DEFAULT 'F-' || nextval('numbers'),
  "E mail" citext CHECK ("E mail" <> ''),
  price    amount,
  gross    numeric GENERATED ALWAYS AS (price * 1.2) STORED,
  states   state[] DEFAULT '{open}',
  currency currency,
  country  text REFERENCES countries,
  hours    span,
  link     text DEFAULT 'https://public.example.com',
  EXCLUDE USING gist (hours WITH &&)
);
ALTER TABLE fee DROP gone;
CREATE TYPE address AS (street text, state state);
ALTER TABLE fee ADD address address;
CREATE INDEX by_number ON fee USING gin (number gin_trgm_ops) WHERE price > 0;
CREATE STATISTICS prices ON tenant, price FROM fee;
CREATE TRIGGER audit AFTER UPDATE ON fee FOR EACH ROW EXECUTE FUNCTION audit();
CREATE TRIGGER unused AFTER DELETE ON fee FOR EACH ROW EXECUTE FUNCTION audit();
ALTER TABLE fee DISABLE TRIGGER unused;

CREATE TABLE lines (id serial, fee bigint REFERENCES fee ON DELETE CASCADE, day date, n int CHECK (n > 0), PRIMARY KEY (id, day))
  PARTITION BY RANGE (day);
CREATE TABLE lines_old PARTITION OF lines FOR VALUES FROM (MINVALUE) TO ('2020-01-01');
CREATE TABLE lines_new PARTITION OF lines DEFAULT;
ALTER TABLE lines_old RENAME TO lines_2019;
CREATE INDEX by_fee ON lines (fee);
CREATE UNLOGGED TABLE notes (note text);
CREATE TABLE urgent_notes (level int) INHERITS (notes);
CREATE RULE keep AS ON DELETE TO urgent_notes DO INSTEAD NOTHING;

CREATE VIEW outer_view AS SELECT 0::bigint AS id;
CREATE VIEW totals WITH (security_barrier) AS SELECT fee.id, fee.number, sum(n) FROM fee JOIN lines ON lines.fee = fee.id GROUP BY fee.id;
CREATE OR REPLACE VIEW outer_view AS SELECT id FROM totals;
CREATE FUNCTION all_totals() RETURNS SETOF totals LANGUAGE sql AS 'TABLE totals';
CREATE FUNCTION count_notes() RETURNS bigint BEGIN ATOMIC SELECT count(*) FROM notes; END;
CREATE VIEW public.fees AS SELECT number FROM fee;

INSERT INTO countries VALUES ('de');
INSERT INTO fee (tenant, "E mail", price, currency, country, hours, address)
  VALUES ('a', 'A@example.com', 3.5, 'EUR', 'de', '[1,2)', '(x,open)'), ('b', NULL, 4, NULL, NULL, NULL, NULL);
INSERT INTO lines (fee, day, n) VALUES (1, '2010-01-01', 1), (2, '2030-01-01', 2);
INSERT INTO notes VALUES ('');
INSERT INTO urgent_notes VALUES ('now', 1);
ALTER TABLE notes ADD CHECK (note <> '') NOT VALID;
CREATE MATERIALIZED VIEW days AS SELECT day FROM lines;
CREATE UNIQUE INDEX ON days (day);
ALTER TABLE fee ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON fee USING (tenant = current_setting('app.tenant', true));
CREATE POLICY cheap ON fee AS RESTRICTIVE FOR INSERT TO CURRENT_USER WITH CHECK (price < 100);
