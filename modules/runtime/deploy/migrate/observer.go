package migrate

import (
	"context"
	"slices"
)

// Inspector reads the copy on which an engine tries an [Upgrade].
type Inspector interface {
	Schema(ctx context.Context) (Schema, error)
	// Digest returns a text that changes with the rows and columns of a table. It is empty if the table is gone.
	Digest(ctx context.Context, table string) (string, error)
}

// Observer compares a copy before and after the module's migrations, and writes what it finds into the upgrade's [Outcome].
type Observer struct {
	upgrade     *Upgrade
	copy        Inspector
	first, last Schema
	digests     map[string]string
}

// Observe must be called before the first of the module's migrations runs on the copy.
func Observe(ctx context.Context, u *Upgrade, copied Inspector) (*Observer, error) {
	schema, err := copied.Schema(ctx)
	if err != nil {
		return nil, err
	}
	o := &Observer{upgrade: u, copy: copied, first: schema, last: schema, digests: make(map[string]string)}
	for _, table := range u.Gives {
		if o.digests[table], err = copied.Digest(ctx, table); err != nil {
			return nil, err
		}
	}
	return o, nil
}

// CompareRows notes the handed-over tables that have changed. The next statement may drop them.
func (o *Observer) CompareRows(ctx context.Context) error {
	u := o.upgrade
	for _, table := range u.Gives {
		if slices.Contains(u.ChangedTables, table) {
			continue
		}
		digest, err := o.copy.Digest(ctx, table)
		if err != nil {
			return err
		}
		if digest != "" && digest != o.digests[table] {
			u.ChangedTables = append(u.ChangedTables, table)
		}
	}
	return nil
}

// CompareSchema must be called after each of the module's migrations.
func (o *Observer) CompareSchema(ctx context.Context) error {
	u := o.upgrade
	if u.Tried == len(u.Pending) { // SQLite runs all that is pending, even if the caller has named less
		return nil
	}
	migration := u.Pending[u.Tried]
	schema, err := o.copy.Schema(ctx)
	if err != nil {
		return err
	}
	ran := u.Pending[:u.Tried+1]
	if !u.Data.migrations.OnPostgres {
		schema.identifyColumns(ran)
	}
	u.Removes = u.Removes || Compare(o.first, schema, nil) != nil || !containsAll(schema.Objects, o.first.Objects)
	if NewHarm(o.first, o.last, schema, nil) != nil {
		u.harmful = append(u.harmful, migration)
	}
	handedOver := u.Data.migrations.HandedOver
	changes := append(Compare(o.first, schema, handedOver), findEmptiedTables(o.first, schema, ran, handedOver)...)
	for i, c := range changes {
		changes[i].Migration = migration
		if known := slices.IndexFunc(u.Changes, c.isLike); known >= 0 {
			changes[i].Migration = u.Changes[known].Migration
		}
	}
	o.last = schema
	u.Changes = changes
	u.Tried++
	return nil
}
