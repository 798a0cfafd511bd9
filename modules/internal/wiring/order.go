package wiring

import "slices"

// SortByDependencies sorts names so that each comes after those that it depends on, and alphabetically otherwise. Of a cycle, the first name comes last.
// Each further function names dependencies that win over the earlier ones where they form a cycle together.
func SortByDependencies(names []string, dependencies ...func(name string) []string) []string {
	sorted := slices.Sorted(slices.Values(names))
	for _, of := range dependencies {
		sorted = after(sorted, of)
	}
	return sorted
}

// after moves the dependencies of each name before it.
func after(names []string, dependencies func(name string) []string) (sorted []string) {
	seen := make(map[string]bool)
	var visit func([]string)
	visit = func(some []string) {
		for _, name := range some {
			if !seen[name] && slices.Contains(names, name) {
				seen[name] = true
				visit(slices.Sorted(slices.Values(dependencies(name))))
				sorted = append(sorted, name)
			}
		}
	}
	visit(names)
	return sorted
}
