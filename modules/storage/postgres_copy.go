package storage

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
)

// unfinishedCopySuffix marks a schema that `holon db copy` is still filling. It is appended to the module's name in the table
// holon_store, so that no node opens the schema.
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
	// StoreID is the id of the store in the schema. It is empty if there is no store, or only an unfinished copy.
	StoreID string
}

// SchemaStateOf inspects the schema of a module. It returns a *ForeignError if the schema holds other data. db must be connected to
// the server's database.
func (p Server) SchemaStateOf(ctx context.Context, db DBTX, module string) (SchemaState, error) {
	return readSchemaState(ctx, db, p.Database.Where(), module, p.Prefix+module)
}

// readSchemaState reports whether a schema exists, and the ID of the module's data in it. It returns a *ForeignError if the schema
// holds other data. where is the address of the database, for that error.
func readSchemaState(ctx context.Context, db DBTX, where, module, schema string) (SchemaState, error) {
	info, err := inspectSchema(ctx, db, schema)
	s := SchemaState{Schema: info.exists}
	switch {
	case err != nil:
		return s, err
	case info.owner == module:
		s.StoreID = info.storeID
	case info.owner != "" && info.owner != module+unfinishedCopySuffix, len(info.tables) > 0 && !info.hasTable("holon_store"):
		return s, &ForeignError{Path: where, Module: module, Owner: info.owner}
	}
	return s, nil
}

// CompleteCopy finishes a schema that was created with Server.Copy. It gives the schema the id of the copied store, and lets nodes
// open it. tx is the transaction that has filled the schema.
func CompleteCopy(ctx context.Context, tx DBTX, module, storeID string) error {
	done, err := tx.ExecContext(ctx, `UPDATE holon_store SET module = replace(module, $1, $2), store_id = $3 WHERE starts_with(module, $1)`,
		module+unfinishedCopySuffix, module, storeID)
	if err != nil {
		return fmt.Errorf("set the store id of the copy: %w", err)
	}
	if n, err := done.RowsAffected(); err != nil || n != 1 {
		return errors.Join(err, errors.New("another copy has been made there meanwhile"))
	}
	return nil
}

// ReplacedSchema returns the name under which a module's old schema is kept after its data was copied to SQLite. The name joins module
// and replacedDir, which has the form "replaced-<time>". The end of a long module name is replaced by a checksum, so that names with
// the same beginning stay distinct.
func ReplacedSchema(module, replacedDir string) string {
	if len(module) > maxReplacedNameLength {
		sum := fmt.Sprintf("_%08x", crc32.ChecksumIEEE([]byte(module)))
		module = module[:maxReplacedNameLength-len(sum)] + sum
	}
	return module + "_" + strings.ToLower(strings.ReplaceAll(replacedDir, "-", "_"))
}

// maxReplacedNameLength is how many bytes of a module's name fit into the result of ReplacedSchema. A PostgreSQL name has at most 63
// bytes, of which the separator takes 1 and the folder name 25.
const maxReplacedNameLength = 63 - 1 - 25
