// Package owntables describes the tables that holon itself keeps in a module's database. It is not for a module's own tables.
//
// Each component, such as the event log, declares its tables once, in the file tables.go of its package. No other package writes SQL on
// them. Package catalog lists the components. What db copy does with a table, and which names are reserved, follows from that list.
//
// A component writes each of its tables as {name} in its SQL. [Qualify] then says in which schema the table is.
package owntables

import (
	"regexp"
	"strings"
)

// Prefix begins the name of each new table of holon, so that it cannot collide with a table of an existing program.
const Prefix = "holon_"

// HasPrefix reports whether the name of a table begins with [Prefix].
func HasPrefix(table string) bool { return strings.HasPrefix(table, Prefix) }

// VersionSuffix follows the name of a set of migrations, to name the table that lists which of them have run.
const VersionSuffix = "_version"

// Component is a part of holon that keeps tables in a module's database.
type Component struct {
	// Migrations is the name under which the component attaches its migrations to a database. It is empty if the tables are created in
	// another way.
	Migrations string
	Tables     []Table
}

// VersionTable returns the table that lists the component's applied migrations, or "" if the component has none. A database has the
// component if it has that table.
func (c Component) VersionTable() string {
	if c.Migrations == "" {
		return ""
	}
	return c.Migrations + VersionSuffix
}

// Names returns all names that the component takes in a database. On PostgreSQL, a table cannot have the name of a sequence.
func (c Component) Names() (names []string) {
	if c.Migrations != "" {
		names = append(names, c.VersionTable())
	}
	for _, t := range c.Tables {
		names = append(names, t.Name)
		if t.Sequence != nil {
			names = append(names, t.Sequence.Name)
		}
	}
	return names
}

// Table declares one table, with all that other packages may know about it.
type Table struct {
	Name    string
	Engines Engines
	Copy    CopyRule
	Erase   *Erasure

	// Holds says what the rows are, in the plural. Only a table with the rule MustBeEmpty needs it.
	Holds string
	// ErrorColumn holds an error's text, in which earlier releases have stored arbitrary bytes. Only people read the text, so a copy may
	// replace the bytes that PostgreSQL rejects.
	ErrorColumn string
	// KeyColumns hold stored keys, which a copy passes through tenancy.Repair.
	KeyColumns []string
	// Sequence and Derived exist only on PostgreSQL. Both may be nil.
	Sequence *Sequence
	Derived  *DerivedColumn
}

// Sequence generates the values of a column. It is declared only if it was created by itself, and so has a name that a table could take.
type Sequence struct{ Name, Column string }

// DerivedColumn is computed from the text column From. A copy to PostgreSQL computes it, and a copy to SQLite leaves it out.
type DerivedColumn struct {
	Name, From string
	Compute    func(from string) any
}

// Engines is a set of database engines.
type Engines int

// These are the engines on which a table can exist.
const (
	SQLite Engines = 1 << iota
	Postgres
	Both = SQLite | Postgres
)

// Has reports whether the set contains an engine.
func (e Engines) Has(engine Engines) bool { return e&engine != 0 }

// CopyRule says what db copy does with the rows of a table. It has no default.
type CopyRule int

const (
	// CopyRows copies the rows. The copy is refused if only one of the two databases has the table.
	CopyRows CopyRule = iota + 1
	// CopyRowsIfUsed copies the rows, unless the module no longer uses the component.
	CopyRowsIfUsed
	// LeaveRows is for rows that describe one database, or coordinate the nodes that run on it.
	LeaveRows
	// MustBeEmpty is for waiting work that SQLite cannot hold. The copy is refused while the table has rows.
	MustBeEmpty
)

// nameInBraces does not match {}, which is an empty JSON object or array in SQL.
var nameInBraces = regexp.MustCompile(`\{[^{}]+\}`)

// Qualify turns each {name} in a statement into prefix followed by the name. prefix is a quoted schema and a dot, or else empty.
func Qualify(prefix, statement string) string {
	return nameInBraces.ReplaceAllStringFunc(statement, func(name string) string {
		return prefix + strings.Trim(name, "{}")
	})
}
