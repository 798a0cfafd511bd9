package pg

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"

	"holon/modules/runtime/db/pg/presence"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/store"
)

// unfinishedCopySuffix keeps nodes from opening a schema that `holon db copy` is still filling. The copy appends it to the module name
// that is stored in the schema, so the name matches no module.
const unfinishedCopySuffix = " (unfinished copy)"

// UnfinishedCopyError reports that a schema holds only some of a module's data, because a copy is still running or was interrupted.
type UnfinishedCopyError struct {
	Module, Where string
}

// Error names the module and the database, and advises waiting for the copy or repeating it.
func (e *UnfinishedCopyError) Error() string {
	return fmt.Sprintf(`the copy of module %s to the database at %s is not complete: wait for "db copy", or type it again if it was interrupted`, e.Module, e.Where)
}

// SchemaState describes what a PostgreSQL database holds for a module.
type SchemaState struct {
	// Schema reports whether the module's schema exists.
	Schema bool
	// StoreID is the unique ID of the module's data in the schema. It is empty if the schema has no data, or only an unfinished copy.
	StoreID string
}

// ReadSchemaState reports whether a schema exists, and the ID of the module's data in it. It returns a *ForeignError if the schema
// holds other data. where is the address of the database, for that error.
func ReadSchemaState(ctx context.Context, db sqlconn.DBTX, where, module, schema string) (SchemaState, error) {
	info, err := inspectSchema(ctx, db, schema)
	s := SchemaState{Schema: info.exists}
	switch {
	case err != nil:
		return s, err
	case info.owner == module:
		s.StoreID = info.storeID
	case info.owner != "" && info.owner != module+unfinishedCopySuffix, len(info.tables) > 0 && !info.hasTable("holon_store"):
		return s, &store.ForeignError{Path: where, Module: module, Owner: info.owner}
	}
	return s, nil
}

// CompleteCopy lets nodes open a PostgreSQL schema into which a module's data has been copied. The schema must have been created with
// Server.Copy. tx is the transaction that has filled the schema. storeID is the ID of the original database, which the schema takes
// over.
func CompleteCopy(ctx context.Context, tx sqlconn.DBTX, module, storeID string) error {
	done, err := tx.ExecContext(ctx, `UPDATE holon_store SET module = replace(module, $1, $2), store_id = $3 WHERE starts_with(module, $1)`,
		module+unfinishedCopySuffix, module, storeID)
	if err != nil {
		return fmt.Errorf("set the store id of the copy: %w", err)
	}
	if n, err := done.RowsAffected(); err != nil || n != 1 {
		return errors.Join(err, errors.New("another copy has been made there meanwhile"))
	}
	// No node has had the schema open yet. So a lease is that of a killed copy, which would otherwise count as a running node.
	if _, err := tx.ExecContext(ctx, `DELETE FROM `+presence.Table); err != nil {
		return fmt.Errorf("remove the leases of interrupted copies: %w", err)
	}
	return nil
}

// ReplacedSchema returns the name under which a module's old schema is kept after its data was copied to SQLite. The name joins module
// and replacedDir, which has the form "replaced-<time>". If the module's name is too long, a checksum replaces its end, so that
// different modules still get different names.
func ReplacedSchema(module, replacedDir string) string {
	if len(module) > maxReplacedNameLength {
		sum := fmt.Sprintf("_%08x", crc32.ChecksumIEEE([]byte(module)))
		module = module[:maxReplacedNameLength-len(sum)] + sum
	}
	return module + "_" + strings.ToLower(strings.ReplaceAll(replacedDir, "-", "_"))
}

// maxReplacedNameLength is how many bytes of a module's name fit into the name of its retired schema. PostgreSQL allows 63 bytes. The
// separator takes 1, and "replaced-<time>" takes 25.
const maxReplacedNameLength = 63 - 1 - 25
