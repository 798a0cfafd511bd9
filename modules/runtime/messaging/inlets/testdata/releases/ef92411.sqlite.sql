-- The receipts of inlets, as ef92411 wrote them into a file. Never change this.
CREATE TABLE holon_inlet_receipts (
  inlet     text NOT NULL,
  source    text NOT NULL,
  id        text NOT NULL,
  stored_at bigint NOT NULL,
  PRIMARY KEY (inlet, source, id)
) WITHOUT ROWID;
INSERT INTO "holon_inlet_receipts" VALUES('bank','','1',1798282988012187);
INSERT INTO "holon_inlet_receipts" VALUES('bank','/bank','1',1798282988025372);
INSERT INTO "holon_inlet_receipts" VALUES('bank','','LLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLLL~sha256:4e26c52755dbcc361a1fb3ed1200016b5f07c1527a33d0b4c386be3c1a499c14',1798282988033708);
INSERT INTO "holon_inlet_receipts" VALUES('bank#bad','','2',1798282988041562);
CREATE TABLE holon_inlet_version (
		id INTEGER PRIMARY KEY AUTOINCREMENT,
		version_id INTEGER NOT NULL,
		is_applied INTEGER NOT NULL,
		tstamp TIMESTAMP DEFAULT (datetime('now'))
	);
INSERT INTO "holon_inlet_version" VALUES(1,0,1,'2026-12-26 11:03:03');
INSERT INTO "holon_inlet_version" VALUES(2,1,1,'2026-12-26 11:03:03');
CREATE INDEX holon_inlet_receipts_by_time ON holon_inlet_receipts (stored_at);
