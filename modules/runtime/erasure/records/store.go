package records

import (
	"context"
	"database/sql"
	"embed"
	"errors"
	"fmt"
	"io/fs"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/ownschema"
	"holon/modules/runtime/db/pg/periodic"
	"holon/modules/runtime/db/pg/presence"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/write"
)

//go:embed migrations/*.sql
var migrationFiles embed.FS

const (
	columns = `tenant, sweep, step, export, requested_at, completed_at, done, deleted_rows, closed_by, claimed_by`

	selectAll = `SELECT ` + columns + ` FROM {holon_erasures}`
	selectOne = selectAll + ` WHERE tenant = $1`
	// lockOne also creates the row, because a missing one cannot be locked.
	lockOne = `INSERT INTO {holon_erasures} (tenant) VALUES ($1)
		ON CONFLICT (tenant) DO UPDATE SET tenant = excluded.tenant RETURNING ` + columns
	updateOne = `UPDATE {holon_erasures} SET sweep = $2, step = $3, export = $4, requested_at = $5, completed_at = $6, done = $7,
		deleted_rows = $8, closed_by = $9, claimed_by = $10, checksum = $11 WHERE tenant = $1`
	selectChecksum = `SELECT coalesce(sum(checksum), 0)::bigint FROM {holon_erasures}`
)

// Store reads and writes the records in one module's database.
type Store struct {
	db      *moduledb.DB
	queries *moduledb.Queries[sqlconn.DBTX]
	// qualify is set when the database opens.
	qualify func(statement string) string
}

// NewStore attaches the table to db, which must not be open yet.
func NewStore(db *moduledb.DB) (*Store, error) {
	migrations, err := fs.Sub(migrationFiles, "migrations")
	if err != nil {
		return nil, err
	}
	db.Attach(Tables().Migrations, migrations)
	s := &Store{db: db}
	s.queries = moduledb.BindReadCommitted(db, func(_ context.Context, conn sqlconn.DBTX) (sqlconn.DBTX, error) {
		s.qualify = ownschema.Qualifier(db)
		return conn, nil
	})
	return s, nil
}

// All returns all records, in no order.
func (s *Store) All(ctx context.Context) (all []Record, err error) {
	err = s.read(ctx, func(ctx context.Context, conn sqlconn.DBTX) error {
		all = nil
		var r Record
		return sqlrows.ForEach(ctx, conn, s.qualify(selectAll), nil, r.fields(), func() { all = append(all, r) })
	})
	return all, err
}

// Find returns a tenant's record. If there is none, the result has only its Tenant.
func (s *Store) Find(ctx context.Context, tenant string) (r Record, err error) {
	r.Tenant = tenant
	err = s.read(ctx, func(ctx context.Context, conn sqlconn.DBTX) error {
		err := conn.QueryRowContext(ctx, s.qualify(selectOne), tenant).Scan(r.fields()...)
		if errors.Is(err, sql.ErrNoRows) {
			return nil
		}
		return err
	})
	return r, err
}

// Update passes the tenants' records to change, and stores the results in one transaction. change may run again. tenants must be sorted,
// so that two replicas lock the rows in the same order.
func (s *Store) Update(ctx context.Context, tenants []string, change func(*Record)) ([]Record, error) {
	changed := make([]Record, len(tenants))
	err := s.queries.Write(write.MarkFreeing(s.asOwner(ctx)), func(ctx context.Context, tx sqlconn.DBTX) error {
		for i, tenant := range tenants {
			r := &changed[i]
			if err := tx.QueryRowContext(ctx, s.qualify(lockOne), tenant).Scan(r.fields()...); err != nil {
				return err
			}
			change(r)
			_, err := tx.ExecContext(ctx, s.qualify(updateOne), tenant, r.Sweep, int(r.Step), int(r.Export), r.RequestedAt, r.CompletedAt,
				int(r.Done), r.DeletedRows, r.ClosedBy, r.ClaimedBy, r.Checksum())
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("store the record of an erasure: %w", err)
	}
	return changed, nil
}

// Checksum returns the sum of the checksums of all records on PostgreSQL. At a tick of presence.RenewInterval, and with a context from
// wake.Together, it is a part of the statement that renews the node's leases.
func (s *Store) Checksum(ctx context.Context) (sum int64, err error) {
	err = s.read(ctx, func(ctx context.Context, conn sqlconn.DBTX) error {
		q := periodic.Query{Kind: presence.RenewalKind, SQL: ownschema.Qualify(s.db.Stats().Server.Schema, selectChecksum), Dest: &sum}
		if combiner, ok := conn.(periodic.Combiner); ok && combiner.Combine(ctx, q) {
			return nil
		}
		return conn.QueryRowContext(ctx, s.qualify(selectChecksum)).Scan(&sum)
	})
	return sum, err
}

// Replicas returns the leases of the nodes that have the module's PostgreSQL schema open.
func (s *Store) Replicas(ctx context.Context) (leases []presence.Lease, err error) {
	err = s.read(ctx, func(ctx context.Context, conn sqlconn.DBTX) (err error) {
		leases, err = presence.LiveLeases(ctx, conn, s.qualify)
		return err
	})
	return leases, err
}

// LockOutEarlierReleases keeps the releases that know no erasures from using the database, for good.
func (s *Store) LockOutEarlierReleases(ctx context.Context) error {
	if err := s.queries.Write(write.MarkFreeing(s.asOwner(ctx)), s.db.Unopened(s.db.Module()).RequireErasures); err != nil {
		return fmt.Errorf("lock out the releases that cannot erase tenants: %w", err)
	}
	return nil
}

func (s *Store) read(ctx context.Context, fn func(context.Context, sqlconn.DBTX) error) error {
	if err := s.queries.Read(s.asOwner(ctx), fn); err != nil {
		return fmt.Errorf("read the state of erasures: %w", err)
	}
	return nil
}

// asOwner returns a context whose statements run as the node's role, and not as a tenant that may be closed.
func (s *Store) asOwner(ctx context.Context) context.Context { return s.db.Tenant().All().With(ctx) }

// fields returns the destinations for the constant columns.
func (r *Record) fields() []any {
	return []any{&r.Tenant, &r.Sweep, &r.Step, &r.Export, &r.RequestedAt, &r.CompletedAt, &r.Done, &r.DeletedRows, &r.ClosedBy, &r.ClaimedBy}
}
