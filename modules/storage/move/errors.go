package move

import (
	"errors"
	"fmt"
	"strings"
)

// RunningError says that nodes have a module's data on the server open.
type RunningError struct {
	Module, Where string
	Nodes         int
}

// Error says how many there are.
func (e *RunningError) Error() string {
	nodes := "a running node uses"
	if e.Nodes > 1 {
		nodes = fmt.Sprint(e.Nodes, " running nodes use")
	}
	return fmt.Sprintf("%s the data of module %s on %s", nodes, e.Module, e.Where)
}

// ExistsError says that there is other data of the module where the copy is to go.
type ExistsError struct {
	Module, Where string
	// StoreID is that of the store there, "" where it is not known.
	StoreID string
	// Server says that a server has it.
	Server bool
}

// Error names the store.
func (e *ExistsError) Error() string {
	text := fmt.Sprintf("%s has other data of module %s", e.Where, e.Module)
	if e.StoreID != "" {
		text += ", store " + e.StoreID
	}
	return text
}

// MismatchError says that both sides have the same store, with different rows in some tables.
type MismatchError struct {
	Module, File, Where string
	Tables              []string
}

// Error names the tables.
func (e *MismatchError) Error() string {
	return fmt.Sprintf("%s and %s both have the data of module %s, and differ in %s", e.File, e.Where, e.Module, strings.Join(e.Tables, ", "))
}

// IncompatibleError says that rows cannot be copied as they are: the table has another form on the other side, or that would change a value.
type IncompatibleError struct {
	Module, Table, Reason string
}

// Error names the table.
func (e *IncompatibleError) Error() string {
	return fmt.Sprintf("table %s of module %s cannot be copied: %s", e.Table, e.Module, e.Reason)
}

// ErrPendingMigrations is in the error of a check when the data has not had all migrations. A copy runs them first, and a check must not.
var ErrPendingMigrations = errors.New("this release has migrations that have not been applied to the data")
