package dbcopy

import (
	"errors"
	"fmt"
	"strings"
)

// RunningError reports that running nodes are using a module's data on PostgreSQL.
type RunningError struct {
	Module, Where string
	Nodes         int
}

// Error states the number of nodes.
func (e *RunningError) Error() string {
	nodes := "a running node uses"
	if e.Nodes > 1 {
		nodes = fmt.Sprint(e.Nodes, " running nodes use")
	}
	return fmt.Sprintf("%s the data of module %s on %s", nodes, e.Module, e.Where)
}

// ExistsError reports that the destination of a copy already holds a different database of the module.
type ExistsError struct {
	Module, Where string
	// StoreID is the unique ID of the database that is already at the destination. It is empty if the ID is unknown.
	StoreID string
	// Server is true if the destination is PostgreSQL.
	Server bool
}

// Error names the database that is already at the destination.
func (e *ExistsError) Error() string {
	text := fmt.Sprintf("%s has other data of module %s", e.Where, e.Module)
	if e.StoreID != "" {
		text += ", store " + e.StoreID
	}
	return text
}

// MismatchError reports that SQLite and PostgreSQL both hold a copy of the same database, but the rows of some tables differ.
type MismatchError struct {
	Module, File, Where string
	Tables              []string
}

// Error names the tables.
func (e *MismatchError) Error() string {
	return fmt.Sprintf("%s and %s both have the data of module %s, and differ in %s", e.File, e.Where, e.Module, strings.Join(e.Tables, ", "))
}

// IncompatibleError reports that a table cannot be copied unchanged. Either its definition differs between the engines, or the
// destination would reject or alter a value.
type IncompatibleError struct {
	Module, Table, Reason string
}

// Error names the table.
func (e *IncompatibleError) Error() string {
	return fmt.Sprintf("table %s of module %s cannot be copied: %s", e.Table, e.Module, e.Reason)
}

// ErrPendingMigrations reports that a dry run cannot check the data, because some migrations have not been applied to it. A real copy
// applies them first, but a dry run must not change the data.
var ErrPendingMigrations = errors.New("this release has migrations that have not been applied to the data")
