package engine

import (
	"database/sql"
	"io/fs"
	"log/slog"

	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/db/write"
	"holon/modules/runtime/deploy/migrate"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/tenancy/closedtenants"
)

// Config holds the settings that both engines need. moduledb.Params describes them.
type Config struct {
	Module, Dir, Node, Release string
	Migrations                 fs.FS
	Log                        *slog.Logger
	// Database is the PostgreSQL database, or nil on SQLite.
	Database                                *postgres.Config
	NewStore, SharedCommits, Twice, Testing bool
	Tenant                                  tenancy.Name
	SharedTables                            []string
}

// Parts holds everything of one module's database that is the same on both engines. A moduledb.DB shares it with its engine.
type Parts struct {
	Config     Config
	Gate       write.Gate
	Migrations migrate.Set
	Store      store.Tracker
	Progress   store.Progress
	DiskFull   DiskFullReporter
	Ownership  OwnershipCheck
}

// NewParts returns the parts of a database that is not open yet, and touches no file.
func NewParts(c Config) *Parts {
	p := &Parts{Config: c}
	onPostgres := c.Database != nil
	p.Gate = write.Gate{
		Module: c.Module, OnPostgres: onPostgres, Metrics: write.NewMetrics(), Progress: &p.Progress,
		Isolation: sql.LevelSerializable, TransactsTwice: c.Twice || c.Testing, SharesCommits: c.SharedCommits, Tenant: c.Tenant,
		Closed: closedtenants.New(c.Tenant),
	}
	p.Gate.InFlight.Close()
	p.Store = store.Tracker{Module: c.Module, Release: c.Release, Log: c.Log, Dir: c.Dir, NewStore: c.NewStore, Database: c.Database}
	p.Migrations = migrate.Set{Module: c.Module, Release: c.Release, Log: c.Log, OnPostgres: onPostgres, Location: p.Store.Location, Progress: &p.Progress}
	p.Migrations.Tenant = c.Tenant
	p.Migrations.SharedTables = c.SharedTables
	p.Migrations.SetModuleFiles(c.Migrations)
	p.DiskFull = DiskFullReporter{module: c.Module, log: c.Log}
	p.Ownership = OwnershipCheck{module: c.Module}
	return p
}
