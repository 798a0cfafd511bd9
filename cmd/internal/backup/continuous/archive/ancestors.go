package archive

import (
	"cmp"
	"slices"
)

func compareByAge(a, b ID) int { return cmp.Or(cmp.Compare(a.Name(), b.Name()), cmp.Compare(a, b)) }

// ancestors returns the earlier generations (full copies with their later changes) of the same data as g, oldest first. It searches
// the given list, and follows the links in Generation.Follows transitively.
func ancestors(all []*Generation, g *Generation) (found []*Generation) {
	byID := make(map[ID]*Generation, len(all))
	for _, other := range all {
		byID[other.ID] = other
	}
	delete(byID, g.ID)
	for next := slices.Clone(g.Follows); len(next) > 0; next = next[1:] {
		if earlier := byID[next[0]]; earlier != nil {
			delete(byID, earlier.ID)
			found, next = append(found, earlier), append(next, earlier.Follows...)
		}
	}
	slices.SortFunc(found, func(a, b *Generation) int { return compareByAge(a.ID, b.ID) })
	return found
}

// successorsByID maps the ID of each backup generation to all later generations of the same data, including indirect successors.
func successorsByID(all []*Generation) map[ID][]*Generation {
	successors := map[ID][]*Generation{}
	for _, g := range all {
		for _, earlier := range ancestors(all, g) {
			successors[earlier.ID] = append(successors[earlier.ID], g)
		}
	}
	return successors
}

// laterGenerationsHaveAllModules reports whether each module of g is also backed up in at least one of the later generations. Modules
// that have moved to another node are ignored.
func laterGenerationsHaveAllModules(g *Generation, later []*Generation) bool {
	return !slices.ContainsFunc(g.ModulesStillOnNode(), func(module string) bool {
		return !slices.ContainsFunc(later, func(l *Generation) bool { return l.Stores[module] != "" })
	})
}
