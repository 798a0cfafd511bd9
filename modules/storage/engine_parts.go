package storage

import (
	"database/sql"
	"io/fs"
	"log/slog"

	"holon/modules/storage/postgres"
)

// engineConfig holds the settings that both engines need. storage.Params describes them.
type engineConfig struct {
	module, dir, node, release string
	migrations                 fs.FS
	log                        *slog.Logger
	// database is the PostgreSQL database, or nil on SQLite.
	database                                *postgres.Config
	newStore, sharedCommits, twice, testing bool
}

// engineParts holds everything of one module's database that is the same on both engines. A storage.DB shares it with its engine.
type engineParts struct {
	config     engineConfig
	gate       writeGate
	migrations migrationSet
	store      storeIDTracker
	progress   openProgress
	diskFull   diskFullReporter
	ownership  ownershipCheck
}

// newEngineParts returns the parts of a database that is not open yet, and touches no file.
func newEngineParts(c engineConfig) *engineParts {
	p := &engineParts{config: c}
	onPostgres := c.database != nil
	p.gate = writeGate{
		module: c.module, onPostgres: onPostgres, metrics: newMetrics(), progress: &p.progress,
		isolation: sql.LevelSerializable, transactsTwice: c.twice || c.testing, sharesCommits: c.sharedCommits,
	}
	p.gate.inFlight.Close()
	p.store = storeIDTracker{module: c.module, release: c.release, log: c.log, dir: c.dir, newStore: c.newStore, database: c.database}
	p.migrations = migrationSet{module: c.module, release: c.release, log: c.log, onPostgres: onPostgres, location: p.store.location, progress: &p.progress}
	p.migrations.setModuleFiles(c.migrations)
	p.diskFull = diskFullReporter{module: c.module, log: c.log}
	p.ownership = ownershipCheck{module: c.module}
	return p
}
