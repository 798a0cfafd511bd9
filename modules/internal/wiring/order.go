package wiring

import "slices"

// Order sorts names so that each comes after those that it depends on, and alphabetically otherwise. Of a cycle, the first name comes last.
func Order(names []string, dependencies func(name string) []string) (sorted []string) {
	seen := make(map[string]bool)
	var visit func([]string)
	visit = func(some []string) {
		for _, name := range slices.Sorted(slices.Values(some)) {
			if !seen[name] && slices.Contains(names, name) {
				seen[name] = true
				visit(dependencies(name))
				sorted = append(sorted, name)
			}
		}
	}
	visit(names)
	return sorted
}
