package wiring

import "slices"

// SortByDependencies sorts names so that each comes after those that it depends on, and alphabetically otherwise. Of a cycle, the first name comes last.
// Each further function names dependencies that win over the earlier ones where they form a cycle together.
func SortByDependencies(names []string, dependencies ...func(name string) []string) []string {
	sorted := slices.Sorted(slices.Values(names))
	for _, dependenciesOf := range dependencies {
		sorted = moveDependenciesFirst(sorted, dependenciesOf)
	}
	return sorted
}

// moveDependenciesFirst moves the dependencies of each name before it.
func moveDependenciesFirst(names []string, dependencies func(name string) []string) (sorted []string) {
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
	visit(names)
	return sorted
}
