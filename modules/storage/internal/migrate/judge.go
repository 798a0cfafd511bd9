package migrate

import (
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"time"

	"holon/modules/storage/internal/portable"
)

// Migration is one of a module's own migrations.
type Migration struct {
	Name, up string
	// Breaks is true if the author has marked the migration as breaking older releases, and Decided if it has either mark.
	Breaks, Decided bool
	// MayRemove is false if the migration's text shows that it leaves every column as it is.
	MayRemove bool
}

// UpSection returns the SQL that applies m. It is no method, because package storage exports those of Migration.
func UpSection(m Migration) string { return m.up }

var (
	harmlessPattern  = regexp.MustCompile(`(?i)\b(DROP\s+(INDEX|TRIGGER)|NOT\s+NULL\s+DEFAULT)\b`)
	mayRemovePattern = regexp.MustCompile(`(?i)\b(DROP|RENAME)\b|\bALTER\s+TABLE\b[^;]*\b(TYPE|SCHEMA|NOT\s+NULL)\b`)
)

// OwnMigrations returns the module's migrations for its engine, in order.
func (s *Set) OwnMigrations() (all []Migration) {
	files := s.ModuleFiles
	if s.OnPostgres {
		files = PostgresMigrations(files)
	}
	for _, name := range SortedMigrations(files) {
		text, _ := fs.ReadFile(files, name) // an unreadable migration fails later, when it runs
		m := Migration{Name: name, up: portable.UpSection(string(text))}
		m.Breaks, _ = portable.ParseDirectives(string(text))
		m.Decided = m.Breaks || portable.KeepsOlderReleases(string(text))
		m.MayRemove = mayRemovePattern.MatchString(harmlessPattern.ReplaceAllString(m.up, ""))
		all = append(all, m)
	}
	return all
}

// Trial is a run of a module's pending migrations on a copy of its data.
type Trial struct {
	// MaxBytes limits the rows that are copied on PostgreSQL. With more, the migrations run on empty tables.
	MaxBytes int64
	// Took is the time of the migrations, without that of the copy.
	Took time.Duration
	// Broken lists the columns that the release before can no longer use.
	Broken []string
	// Incomplete says why the migrations were not tried on the real rows. It is empty if they were.
	Incomplete string
}

// Column is a column of a table or view. Category is the kind of its type, which on SQLite is text or any other. A required column needs a
// value in each INSERT.
type Column struct {
	Table, Name, Category string
	Required              bool
	// On PostgreSQL, OwnType names a type of the same schema, and HasSequence is true for a generated ID.
	OwnType             string
	HasSequence, IsView bool
}

// breakingChanges compares the columns before and after a trial, and describes each change that the release before cannot live with. The
// tables in HandedOver may go.
func breakingChanges(before, after []Column, handedOver []string) (broken []string) {
	find := func(in []Column, c Column) int {
		return slices.IndexFunc(in, func(o Column) bool { return strings.EqualFold(o.Table+"."+o.Name, c.Table+"."+c.Name) })
	}
	hasTable := func(in []Column, c Column) bool {
		return slices.ContainsFunc(in, func(o Column) bool { return strings.EqualFold(o.Table, c.Table) })
	}
	for _, c := range before {
		switch i := find(after, c); {
		case slices.Contains(handedOver, c.Table):
		case !hasTable(after, c):
			broken = append(broken, "removes the table "+c.Table)
		case i < 0:
			broken = append(broken, "removes "+c.Table+"."+c.Name)
		case after[i].Category != c.Category:
			broken = append(broken, "changes the type of "+c.Table+"."+c.Name)
		}
	}
	for _, c := range after {
		if i := find(before, c); c.Required && hasTable(before, c) && (i < 0 || !before[i].Required) {
			broken = append(broken, "demands a value for "+c.Table+"."+c.Name)
		}
	}
	return slices.Compact(broken)
}
