package migrate

import (
	"slices"
	"strings"
)

// Schema is what a database says about a module's tables at one moment.
type Schema struct {
	Columns []Column
	// Objects describes other things that a release may rely on, such as constraints and functions.
	Objects []string
}

// Column is a column of a table or view. Category is the kind of its type, which on SQLite is text or any other, or empty if it is
// unknown. A required column needs a value in each INSERT. On SQLite, the names are in lower case.
type Column struct {
	Table, Name, Category             string
	Required, HasDefault, IsGenerated bool
	// IsReadOnly is true for a column of a view that passes no write on to a table.
	IsInView, IsReadOnly bool
	// SQLite sets only TableID, Number, Size and Scale of the other fields. OwnType names a type of the same schema. Labels has the
	// values of an enum, or the fields of a composite type, one in each line. HasSequence is true for a generated ID.
	OwnType, Labels string
	HasSequence     bool
	// IsOutside is true for a table of another schema. Table is then qualified.
	IsOutside bool
	// These describe the row-level security of the table.
	HasRowSecurity, IsForced, HasPolicy bool
	IsAlwaysIdentity                    bool
	// TableID and Number tell the table and the column from others that have had their names.
	TableID, Number int64
	// WiderTypes lists the types to which PostgreSQL casts Type by itself, without rounding. Size is the type's modifier, or -1. For a
	// numeric, Size counts the digits before the point, and Scale those after it.
	Type, WiderTypes string
	Size, Scale      int
}

// Harm says how sure it is that a [Change] does harm, and to whom. Those that need a mark come first.
type Harm int

const (
	// Breaks means that the release before cannot use the table as it did.
	Breaks Harm = iota
	// Loses means that stored values may be rounded, cut or emptied.
	Loses
	// MayBreak means that only the author can tell.
	MayBreak
	// Exposes means that row-level security no longer hides the rows that it hid.
	Exposes
)

// Change is a harmful difference between two schemas.
type Change struct {
	// Text follows the name of the migration in a sentence.
	Text string
	Harm Harm
	// Migration has made the change.
	Migration Migration
	// tightened is a column that has only become NOT NULL.
	tightened *Column
	// onlyLiftsForce is true if the table's policies still apply to other roles than its owner.
	onlyLiftsForce bool
}

// Compare returns the harmful changes between two schemas. The tables in handedOver may go.
func Compare(before, after Schema, handedOver []string) (changes []Change) {
	oldTables := before.tables()
	newTables := after.tables()
	add := func(c Column, change Change) {
		if change.Text == "" || slices.ContainsFunc(changes, change.isLike) {
			return
		}
		if c.IsOutside { // holon does not know who uses that table
			change.Harm = MayBreak
		}
		changes = append(changes, change)
	}
	for _, old := range before.Columns {
		isHandedOver := slices.ContainsFunc(handedOver, func(table string) bool { return strings.EqualFold(table, old.Table) })
		if isHandedOver && newTables[old.Table] == nil {
			continue
		}
		add(old, Change{Text: describeLoss(old, newTables[old.Table])})
		if now, isKept := newTables[old.Table][old.Name]; isKept {
			add(old, Change{Text: describeRisk(old, now), Harm: Loses})
			add(old, compareRowSecurity(old, now))
		}
	}
	for _, now := range after.Columns {
		old, existed := oldTables[now.Table][now.Name]
		if !now.Required || old.Required || oldTables[now.Table] == nil {
			continue
		}
		change := Change{Text: "demands a value for " + now.Table + "." + now.Name}
		if existed && !old.HasDefault && !old.IsOutside {
			change.tightened = &old
		}
		add(now, change)
	}
	return changes
}

// NewHarm returns what one migration is sure to have done to the schema first. last is the schema before that migration.
func NewHarm(first, last, after Schema, handedOver []string) (changes []Change) {
	earlier := Compare(first, last, handedOver)
	for _, c := range Compare(first, after, handedOver) {
		if c.Harm != MayBreak && !slices.ContainsFunc(earlier, c.isLike) {
			changes = append(changes, c)
		}
	}
	return changes
}

func (c Change) isLike(other Change) bool { return c.Text == other.Text }

// Describe returns some changes as a sentence, whose subjects are their migrations.
func Describe(changes []Change) string {
	var texts []string
	var subject string
	for _, c := range changes {
		if c.Migration.Name != subject {
			subject = c.Migration.Name
			c.Text = subject + " " + c.Text
		}
		texts = append(texts, c.Text)
	}
	return strings.Join(texts, " and ")
}

// tables returns the columns by their tables and names.
func (s Schema) tables() map[string]map[string]Column {
	tables := make(map[string]map[string]Column)
	for _, c := range s.Columns {
		if tables[c.Table] == nil {
			tables[c.Table] = make(map[string]Column)
		}
		tables[c.Table][c.Name] = c
	}
	return tables
}

// describeLoss says what a column has lost, or returns "". table has the columns of its table afterwards.
func describeLoss(old Column, table map[string]Column) string {
	name := old.Table + "." + old.Name
	now, isKept := table[old.Name]
	wasWritten := !old.IsGenerated && !old.IsInView
	switch {
	case table == nil:
		return "removes the table " + old.Table
	case !isKept:
		return "removes " + name
	case now.Category != old.Category && now.Category != "" && old.Category != "":
		return "changes the type of " + name
	case wasWritten && (now.IsGenerated || now.IsReadOnly), now.IsAlwaysIdentity && !old.HasDefault:
		return "forbids writing " + name
	case !containsAll(strings.Split(now.Labels, "\n"), strings.Split(old.Labels, "\n")):
		return "removes a value or field of the type of " + name
	}
	return ""
}

// describeRisk says why a column that keeps its name and its kind of type may not keep its values, or returns "".
func describeRisk(old, now Column) string {
	name := old.Table + "." + old.Name
	holdsType := now.Type == old.Type || now.Labels != "" || slices.Contains(strings.Fields(old.WiderTypes), now.Type)
	hasRoom := old.Size >= 0 && now.Size >= old.Size && now.Scale >= old.Scale
	holdsSize := now.Size < 0 || hasRoom
	switch {
	case now.Category != old.Category:
	case now.TableID == old.TableID && now.Number != old.Number && !now.IsGenerated:
		return "replaces " + name + " with another column"
	case !holdsType || !holdsSize:
		return "gives " + name + " a type that does not hold every value of the old one"
	}
	return ""
}

// compareRowSecurity returns a change without a text if the column's table hides the same kind of rows.
func compareRowSecurity(old, now Column) Change {
	switch {
	case old.HasRowSecurity && !now.HasRowSecurity, old.IsForced && !now.IsForced:
		return Change{Text: "weakens the row-level security of " + old.Table, Harm: Exposes, onlyLiftsForce: now.HasRowSecurity}
	case now.IsForced && !now.HasPolicy && (old.HasPolicy || !old.IsForced):
		return Change{Text: "hides all rows of " + old.Table}
	case now.IsForced && !old.IsForced:
		return Change{Text: "hides rows of " + old.Table, Harm: MayBreak}
	}
	return Change{}
}

func containsAll(list, elements []string) bool {
	sorted := slices.Sorted(slices.Values(list))
	return !slices.ContainsFunc(elements, func(element string) bool {
		_, found := slices.BinarySearch(sorted, element)
		return !found
	})
}
