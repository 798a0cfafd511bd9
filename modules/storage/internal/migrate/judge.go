package migrate

import (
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

// judgeText returns a migration with all that its text shows: the author's marks, and whether it may remove something.
func judgeText(name, text string) Migration {
	up := portable.UpSection(text)
	breaks, _ := portable.ParseDirectives(text)
	withoutHarmless := harmlessPattern.ReplaceAllString(up, "")
	return Migration{
		Name:      name,
		up:        up,
		Breaks:    breaks,
		Decided:   breaks || portable.KeepsOlderReleases(text),
		MayRemove: mayRemovePattern.MatchString(withoutHarmless),
	}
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
// tables in handedOver may go.
func breakingChanges(before, after []Column, handedOver []string) (broken []string) {
	for _, old := range before {
		now, isKept := findColumn(after, old.Table, old.Name)
		switch {
		case slices.Contains(handedOver, old.Table):
		case !hasTable(after, old.Table):
			broken = append(broken, "removes the table "+old.Table)
		case !isKept:
			broken = append(broken, "removes "+old.Table+"."+old.Name)
		case now.Category != old.Category:
			broken = append(broken, "changes the type of "+old.Table+"."+old.Name)
		}
	}
	for _, now := range after {
		if becomesRequired(now, before) {
			broken = append(broken, "demands a value for "+now.Table+"."+now.Name)
		}
	}
	return slices.Compact(broken)
}

// becomesRequired reports whether an INSERT of the release before may lack a value that the column now needs.
func becomesRequired(now Column, before []Column) bool {
	if !now.Required || !hasTable(before, now.Table) {
		return false
	}
	old, existed := findColumn(before, now.Table, now.Name)
	return !existed || !old.Required
}

func findColumn(columns []Column, table, name string) (Column, bool) {
	for _, c := range columns {
		if strings.EqualFold(c.Table, table) && strings.EqualFold(c.Name, name) {
			return c, true
		}
	}
	return Column{}, false
}

func hasTable(columns []Column, table string) bool {
	return slices.ContainsFunc(columns, func(c Column) bool { return strings.EqualFold(c.Table, table) })
}
