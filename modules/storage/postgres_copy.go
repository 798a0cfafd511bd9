package storage

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
)

// unfinishedCopySuffix follows the module's name in the owner of a schema as long as a copy is made into it.
const unfinishedCopySuffix = " (unfinished copy)"

// UnfinishedCopyError says that a server has a part of a module's data: a copy is being made, or was interrupted.
type UnfinishedCopyError struct {
	Module, Where string
}

// Error says what to do.
func (e *UnfinishedCopyError) Error() string {
	return fmt.Sprintf(`the copy of module %s to the database at %s is not complete: wait for "db copy", or type it again if it was interrupted`, e.Module, e.Where)
}

// SchemaState is what a database on a server has of a module.
type SchemaState struct {
	// Schema says that there is a schema for it.
	Schema bool
	// StoreID is the id of the store in it, "" where there is none, or a copy that is not complete.
	StoreID string
}

// SchemaStateOf looks for a module's data on a server, in the schema of the module's name. It returns a *ForeignError when the schema holds
// something else.
func SchemaStateOf(ctx context.Context, db DBTX, where, module string) (SchemaState, error) {
	return readSchemaState(ctx, db, where, module, module)
}

// SchemaStateOf is the function of that name for the schemas of this server. db is a session in its database.
func (p Server) SchemaStateOf(ctx context.Context, db DBTX, module string) (SchemaState, error) {
	return readSchemaState(ctx, db, p.Database.Where(), module, p.Prefix+module)
}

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

// CompleteCopy has nodes take a schema that Server.Copy has made for the store that it is a copy of. tx is the transaction that has filled it.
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

// ReplacedSchema returns the name for a module's schema that is moved out of the way. aside is that of a folder as Aside names it.
// The end of a name that does not fit is replaced by a checksum, so that names which begin alike stay apart.
func ReplacedSchema(module, replacedDir string) string {
	if len(module) > maxReplacedNameLength {
		sum := fmt.Sprintf("_%08x", crc32.ChecksumIEEE([]byte(module)))
		module = module[:maxReplacedNameLength-len(sum)] + sum
	}
	return module + "_" + strings.ToLower(strings.ReplaceAll(replacedDir, "-", "_"))
}

// maxReplacedNameLength is how much of a module's name fits: a server's names have 63 bytes at most, and those of folders 25.
const maxReplacedNameLength = 63 - 1 - 25
