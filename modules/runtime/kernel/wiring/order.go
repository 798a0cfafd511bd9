package wiring

import "slices"

// SortByDependencies sorts names topologically, so that each name comes after its dependencies. Unrelated names are sorted
// alphabetically.
//
// dependencies returns the names that a given name depends on. In a cycle, the name that is visited first comes last.
func SortByDependencies(names []string, dependencies func(name string) []string) (sorted []string) {
	seen := make(map[string]bool)
	var visit func([]string)
	visit = func(batch []string) {
		for _, name := range batch {
			if !seen[name] && slices.Contains(names, name) {
				seen[name] = true
				visit(slices.Sorted(slices.Values(dependencies(name))))
				sorted = append(sorted, name)
			}
		}
	}
	visit(slices.Sorted(slices.Values(names)))
	return sorted
}
