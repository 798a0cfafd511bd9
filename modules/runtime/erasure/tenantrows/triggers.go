package tenantrows

import (
	"fmt"
	"slices"

	"holon/modules/runtime/db/sqlscan"
)

// routine is a trigger, or a function that a trigger may call. A function has no table.
type routine struct {
	name, table string
	// events has the first words of the statements that fire a trigger.
	events []string
	body   sqlscan.Words
}

// phrasesByEvent has the words that precede the table of a statement.
var phrasesByEvent = map[string][]string{
	"insert": {"INSERT INTO", "MERGE INTO", "REPLACE INTO", "IGNORE INTO", "ABORT INTO", "FAIL INTO", "ROLLBACK INTO"},
	"update": {"UPDATE", "MERGE INTO"},
	"delete": {"DELETE FROM", "MERGE INTO"},
}

// target is a table as a statement names it.
type target struct{ schema, name string }

func (r routine) targetsOf(event string) (targets []target) {
	for rest := range r.body.After(phrasesByEvent[event]...) {
		schema, name, _ := rest.Skip("ONLY").CutName()
		targets = append(targets, target{schema, sqlscan.Fold(name)})
	}
	return targets
}

// runs reports whether r calls another routine, or fires it.
func (r routine) runs(other routine) bool {
	if other.table == "" {
		return r.body.Has(other.name + " (")
	}
	return slices.ContainsFunc(other.events, func(event string) bool {
		return slices.ContainsFunc(r.targetsOf(event), func(t target) bool { return t.name == other.table })
	})
}

// reach returns r, and all routines that it runs in the end.
func (r routine) reach(all []routine) []routine {
	reached := []routine{r}
	isReached := make([]bool, len(all))
	for next := 0; next < len(reached); next++ {
		for i, other := range all {
			if !isReached[i] && reached[next].runs(other) {
				isReached[i] = true
				reached = append(reached, other)
			}
		}
	}
	return reached
}

// triggerGaps describes each trigger that would copy a deleted row to where it has no owner. A virtual table is exempt, because an INSERT
// is how a full-text index drops a row.
func (s *schema) triggerGaps(routines []routine) (gaps []string) {
	for _, trigger := range routines {
		source := s.tableOf(target{name: trigger.table})
		if source == nil || !source.isOwned() || !slices.Contains(trigger.events, "delete") {
			continue
		}
		for _, r := range trigger.reach(routines) {
			for _, written := range r.targetsOf("insert") {
				if t := s.tableOf(written); t != nil && !t.isOwned() && !t.isUnclear() && !t.isVirtual {
					gaps = append(gaps, fmt.Sprintf("when a row of %s is deleted, the trigger %s inserts into the shared table %s: "+
						"give that table a tenant column with a policy, or do not insert for a DELETE", source.Name, trigger.name, t.Name))
				}
			}
		}
	}
	slices.Sort(gaps)
	return slices.Compact(gaps)
}

// tableOf prefers a table of the module. It returns nil if no table has the name.
func (s *schema) tableOf(named target) (found *table) {
	for _, t := range s.tables {
		matches := sqlscan.Fold(t.Name) == named.name && (named.schema == "" || named.schema == t.schema)
		if matches && (found == nil || found.isOutside) {
			found = t
		}
	}
	return found
}
