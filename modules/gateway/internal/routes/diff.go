package routes

import (
	"maps"
	"reflect"
	"slices"
)

// Diff lists the differences between two tables, by route name.
type Diff struct {
	Added   []string `json:"added"`
	Removed []string `json:"removed"`
	Changed []string `json:"changed"`
	Same    int      `json:"same"`
	// Warnings describes routes of the new table that are valid, but probably a mistake.
	Warnings []string `json:"warnings,omitempty"`
}

// DiffTables returns the routes that were added, removed and changed between two tables.
func DiffTables(before, after *Table) Diff {
	d := Diff{Added: []string{}, Removed: []string{}, Changed: []string{}}
	previous := make(map[string]Route)
	for _, r := range before.Routes() {
		previous[r.Name] = r.Route
	}
	for _, r := range after.Routes() {
		if w := r.Warning(); w != "" && !r.Implicit {
			d.Warnings = append(d.Warnings, w)
		}
		old, known := previous[r.Name]
		delete(previous, r.Name)
		switch {
		case !known:
			d.Added = append(d.Added, r.Name)
		case reflect.DeepEqual(old, r.Route):
			if !r.Implicit {
				d.Same++
			}
		default:
			d.Changed = append(d.Changed, r.Name)
		}
	}
	d.Removed = slices.AppendSeq(d.Removed, maps.Keys(previous))
	slices.Sort(d.Added)
	slices.Sort(d.Removed)
	slices.Sort(d.Changed)
	return d
}
