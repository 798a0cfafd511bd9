-- What a file stores of a portable migration and its values. Never change it: every release must read it.
CREATE TABLE sales (
  id      integer PRIMARY KEY AUTOINCREMENT /* serial */, -- the id
  sold_at timestamptz_text CONSTRAINT "sold_at takes a time.Time, now() or timestamptz(text)" CHECK (sold_at GLOB '????-??-?? ??:??:??.??????Z') NOT NULL DEFAULT (now()),
  price   numeric_text(20,2) COLLATE decimal NOT NULL,
  day date_text CONSTRAINT "day takes a time.Time at midnight in UTC" CHECK (day GLOB '????-??-?? 00:00:00.000000Z') NOT NULL DEFAULT (date('now') || ' 00:00:00.000000Z'), token uuid NOT NULL DEFAULT '0a1b2c3d-0000-4000-8000-00000000000f', maybe json_text CONSTRAINT "maybe takes JSON" CHECK (maybe IS NULL OR json_valid(CAST(maybe AS text))), paid timestamptz_text CONSTRAINT "paid takes a time.Time, now() or timestamptz(text)" CHECK (paid GLOB '????-??-?? ??:??:??.??????Z'),
  extra   json_text CONSTRAINT "extra takes JSON" CHECK (extra IS NULL OR json_valid(CAST(extra AS text))) NOT NULL DEFAULT '{}'
);
INSERT INTO sales VALUES(1,'2026-12-26 07:47:58.173692Z','10.00','2026-12-26 00:00:00.000000Z','0a1b2c3d-0000-4000-8000-00000000000f',NULL,NULL,'{}');
INSERT INTO sales VALUES(2,'2026-12-26 07:47:58.173707Z','9.50','2026-12-26 00:00:00.000000Z','0a1b2c3d-0000-4000-8000-00000000000f',NULL,NULL,'{}');
INSERT INTO sales VALUES(3,'2026-12-26 07:47:58.173715Z','123456789012345678.91','2026-12-26 00:00:00.000000Z','0a1b2c3d-0000-4000-8000-00000000000f',NULL,NULL,'{}');
CREATE INDEX by_price ON sales (price);
