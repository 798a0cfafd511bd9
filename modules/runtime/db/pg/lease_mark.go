package pg

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/db/pg/presence"
	"holon/modules/runtime/db/sqlrows"
	"holon/transport/runtime/wake"
)

// Nodes of holon 0.5 or earlier must not share a schema with this release: they would misread runs of flows, and leave events undelivered.
// Their leases lack owntables.LeaseMark. hasLeaseMark is the SQL condition for all other leases.
const hasLeaseMark = `id LIKE '%` + owntables.LeaseMark + `%'`

const unmarkedLeasePollInterval = 250 * time.Millisecond

// checkLeasesAreMarked returns an error if a node of holon 0.5 or earlier uses the schema. The lease of a node that was killed looks the
// same at first, so it waits until each such lease has expired, or one is renewed.
func (s *moduleSchema) checkLeasesAreMarked(ctx context.Context, db sqlrows.Querier) error {
	query := `SELECT string_agg(DISTINCT node, ', '), max(until) FROM ` + s.table(presence.Table) + `
		WHERE NOT ` + hasLeaseMark + ` AND ` + presence.IsLive
	var firstEnd time.Time
	for {
		var nodes sql.NullString
		var end sql.NullTime
		if err := db.QueryRowContext(ctx, query).Scan(&nodes, &end); err != nil {
			return fmt.Errorf("list the running nodes: %w", err)
		}
		switch {
		case !end.Valid:
			return nil
		case firstEnd.IsZero():
			firstEnd = end.Time
			s.migrations.Progress.SetStep("waiting for the leases of holon 0.5 or earlier to end: "+nodes.String, 0)
		case end.Time.After(firstEnd):
			return fmt.Errorf("stop the nodes of holon 0.5 or earlier first: schema %s is in use by %s", s.name, nodes.String)
		}
		if err := wake.Sleep(ctx, unmarkedLeasePollInterval); err != nil {
			return err
		}
	}
}

// requireLeaseMark adds a constraint under which a node of holon 0.5 or earlier can neither take nor renew a lease, and so cannot start
// later. Such a node shows the constraint's name in its error. If the role does not own the table, or a dump has locked it, a later start
// adds the constraint.
func requireLeaseMark(ctx context.Context, db *sql.DB) error {
	const statement = `DO $$ BEGIN
		IF NOT EXISTS (SELECT FROM pg_constraint WHERE conrelid = 'holon_nodes'::regclass AND contype = 'c') THEN
			ALTER TABLE holon_nodes ADD CONSTRAINT needs_holon_06_or_later CHECK (` + hasLeaseMark + `) NOT VALID;
		END IF;
	EXCEPTION WHEN insufficient_privilege OR lock_not_available OR duplicate_object THEN NULL;
	END $$`
	if _, err := db.ExecContext(ctx, statement); err != nil {
		return fmt.Errorf("keep the nodes of holon 0.5 or earlier out: %w", err)
	}
	return nil
}
