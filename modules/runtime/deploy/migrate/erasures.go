package migrate

import (
	"context"

	"holon/modules/runtime/db/sqlconn"
)

// ErasuresPart is the row of holon_needs in a database that has closed a tenant for an erasure. It stops release 0.6 of holon, which would
// serve that tenant again.
const ErasuresPart = "erased tenants"

// RequireErasures adds the row ErasuresPart in tx.
func (u Unopened) RequireErasures(ctx context.Context, tx sqlconn.DBTX) error {
	const insert = `INSERT INTO {holon_needs} (part, version, release) VALUES ($1, 1, $2) ON CONFLICT DO NOTHING`
	_, err := tx.ExecContext(ctx, u.OwnStatement(insert), ErasuresPart, u.migrations.Release)
	return err
}
