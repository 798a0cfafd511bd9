package storage

import (
	"cmp"
	"context"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/deploy/migrate"
)

// Unopened works on a module's data while no [DB] of this node has it open. A start uses it to find out what a new release would do
// to the data, before it changes anything. It is holon's machinery.
type Unopened struct {
	// Module is the name under which the data is stored.
	Module string
	data   migrate.Unopened
}

// SetHandedOver names the tables that this release takes from the DB's module or gives to it.
func (u Unopened) SetHandedOver(tables []string) { u.data.SetHandedOver(tables) }

// SetRelease prepares the DB for Open. On PostgreSQL, the ID of the node's lease will end with digest, by which other replicas recognize their
// own release. Open also performs the handovers.
func (u Unopened) SetRelease(digest string, handovers []Handover) {
	u.data.SetRelease(digest, internalHandovers(handovers))
}

// Qualify adapts a statement in which each of holon's tables is written as {name}.
func (u Unopened) Qualify(statement string) string { return u.data.Qualify(statement) }

// OwnStatement is like Qualify, and marks the statement as holon's own. The role and the search path of a transaction do not affect it.
func (u Unopened) OwnStatement(statement string) string { return u.data.OwnStatement(statement) }

// Read calls fn with a connection that sees all committed data, and blocks no other process. It does not call fn if the data does not exist.
func (u Unopened) Read(ctx context.Context, fn func(DBTX) error) error {
	return u.data.Read(ctx, onInternalDBTX(fn))
}

// Validate is like [DB.Validate] followed by Read, for the DB's own module. On PostgreSQL its connection stays open until
// [Unopened.Disconnect], so that the next module can use it too.
func (u Unopened) Validate(ctx context.Context, fn func(DBTX) error) error {
	return u.data.Validate(ctx, onInternalDBTX(fn))
}

// Disconnect closes the connections of Validate. It must precede Open.
func (u Unopened) Disconnect() { u.data.Disconnect() }

// HasTable reports whether the data has a table that this node may read. db must come from Read.
func (u Unopened) HasTable(ctx context.Context, db DBTX, table string) (found bool, err error) {
	return u.data.HasTable(ctx, db, table)
}

// Owner returns the name of the module that the data says it belongs to, or "" if no module has used it. db must come from Read.
func (u Unopened) Owner(ctx context.Context, db DBTX) (owner string, err error) {
	return u.data.Owner(ctx, db)
}

// Neighbors returns the names of all modules of this program that have data in the same data dir or PostgreSQL database.
func (u Unopened) Neighbors(ctx context.Context) ([]string, error) { return u.data.Neighbors(ctx) }

// OtherReplicas returns the nodes that use the data with another release than the one with the given digest. On SQLite there are none. db
// is a connection to the data, and digest may be a pattern for LIKE.
func (u Unopened) OtherReplicas(ctx context.Context, db DBTX, digest string) ([]string, error) {
	return u.data.OtherReplicas(ctx, db, digest)
}

// RecordTenants keeps release 0.5 of holon from using the data, if the DB's module has tenants. Otherwise it lifts that ban.
func (u Unopened) RecordTenants(ctx context.Context, tx DBTX) error {
	return u.data.RecordTenants(ctx, tx)
}

// Tables returns the tables that the DB's own migrations create.
func (u Unopened) Tables() []string { return u.data.Tables() }

// Pending returns the module's own migrations that have not run on the data. It returns a *NewerStoreError if the data needs a later release.
func (u Unopened) Pending(ctx context.Context) ([]Migration, error) { return u.data.Pending(ctx) }

// Try runs the pending migrations and the handovers on a copy of the data, and fills in t. It returns the error of a migration.
func (u Unopened) Try(ctx context.Context, t *Trial, pending []Migration, handovers []Handover) error {
	upgrade := u.Upgrade(pending, handovers)
	maxBytes := max(t.MaxBytes, 1) // a file is always copied whole
	err := TryUpgrades(ctx, []*Upgrade{upgrade}, maxBytes)
	t.Took = upgrade.Took
	t.Incomplete = upgrade.Incomplete
	for _, c := range upgrade.Changes {
		t.Broken = append(t.Broken, c.Text)
	}
	return cmp.Or(err, upgrade.Failure)
}

// Migrations compares the DB's own migrations with those that have run on the data.
func (u Unopened) Migrations() migrate.Folder { return migrate.Folder{Data: u.data} }

// Upgrade returns what opening would do to the data.
func (u Unopened) Upgrade(pending []Migration, handovers []Handover) *Upgrade {
	return &Upgrade{Data: u.data, Pending: pending, Handovers: internalHandovers(handovers)}
}

// Rename gives the data to the DB's own module. owner is the result of [Unopened.Owner]. rewrite runs in the same transaction. After a
// crash on SQLite, the file may have its new name and its old owner, and Rename must be called again.
func (u Unopened) Rename(ctx context.Context, owner string, rewrite func(DBTX) error) error {
	return u.data.Rename(ctx, owner, onInternalDBTX(rewrite))
}

// onInternalDBTX converts a callback for package migrate, which has its own DBTX.
func onInternalDBTX(fn func(DBTX) error) func(sqlconn.DBTX) error {
	if fn == nil {
		return nil
	}
	return func(db sqlconn.DBTX) error { return fn(db) }
}

// Migration is one of a module's own migrations.
//
// Its fields are Name, Breaks, Decided and MayRemove.
type Migration = migrate.Migration

// Trial is a run of a module's pending migrations on a copy of its data.
//
// Its fields are MaxBytes, Took, Broken and Incomplete.
type Trial = migrate.Trial

// Upgrade is what opening would do to the tables of one module, and what a trial has shown of that. It is holon's machinery.
type Upgrade = migrate.Upgrade

// TryUpgrades runs the upgrades of a node on copies, in their order. If maxBytes is 0, the copies have no rows. Otherwise it limits the
// rows on PostgreSQL. It is holon's machinery.
func TryUpgrades(ctx context.Context, upgrades []*Upgrade, maxBytes int64) error {
	return migrate.Try(ctx, upgrades, maxBytes)
}

// Handover copies the rows of some tables from one module to another, whose migrations create tables of the same names. It is holon's
// machinery.
type Handover struct {
	From   Unopened
	Tables []string
}

// HasBegun reports whether Begin has stopped earlier releases. db must come from h.From.Read.
func (h Handover) HasBegun(ctx context.Context, db DBTX) (bool, error) {
	return h.internal().HasBegun(ctx, db)
}

// IsDone reports whether the receiving module has the rows.
func (h Handover) IsDone(ctx context.Context, receiver Unopened) (done bool, err error) {
	return h.internal().IsDone(ctx, receiver.data)
}

// IsChangedBy reports whether a migration of the giving module may change the first table or its rows, which the copy would miss.
func (h Handover) IsChangedBy(pending []Migration) bool { return h.internal().IsChangedBy(pending) }

// IsUsedBy reports whether a migration of the receiving module reads or writes rows of the first table, which is still empty then.
func (h Handover) IsUsedBy(pending []Migration) bool { return h.internal().IsUsedBy(pending) }

// Begin waits until no node of another release uses the giving module, and keeps such releases from starting. h.From must belong to the
// giving module's DB if this node has one.
func (h Handover) Begin(ctx context.Context) error { return h.internal().Begin(ctx) }

// Abandon lets other releases start again. The copy must not have happened.
func (h Handover) Abandon(ctx context.Context) error { return h.internal().Abandon(ctx) }

func (h Handover) internal() migrate.Handover {
	return migrate.Handover{From: h.From.data, Tables: h.Tables}
}

func internalHandovers(handovers []Handover) (converted []migrate.Handover) {
	for _, h := range handovers {
		converted = append(converted, h.internal())
	}
	return converted
}
