package tenantrows

// childrenFirst groups the nodes 0 to len(children)-1, so that the nodes of a cycle are together. Each group follows those of its
// children. This is Tarjan's algorithm for strongly connected components, without recursion because a chain of rows can be long.
func childrenFirst(children [][]int) (groups [][]int) {
	const unvisited, grouped = 0, -1
	// open has the visited nodes that are in no group yet. lowest is the earliest place in it, counted from 1, that a node reaches.
	var open []int
	lowest := make([]int, len(children))
	type visit struct{ node, place, nextChild int }
	var path []visit
	enter := func(node int) {
		open = append(open, node)
		lowest[node] = len(open)
		path = append(path, visit{node: node, place: len(open)})
	}
	leave := func(v visit) {
		path = path[:len(path)-1]
		if lowest[v.node] < v.place {
			return
		}
		group := append([]int(nil), open[v.place-1:]...)
		open = open[:v.place-1]
		for _, node := range group {
			lowest[node] = grouped
		}
		groups = append(groups, group)
	}
	for root := range children {
		if lowest[root] == unvisited {
			enter(root)
		}
		for len(path) > 0 {
			v := &path[len(path)-1]
			if v.nextChild == len(children[v.node]) {
				leave(*v)
				continue
			}
			switch child := children[v.node][v.nextChild]; lowest[child] {
			case unvisited:
				enter(child) // the same child is examined again after its visit
			case grouped:
				v.nextChild++
			default:
				lowest[v.node] = min(lowest[v.node], lowest[child])
				v.nextChild++
			}
		}
	}
	return groups
}

// group is one table, or the tables of a cycle of foreign keys.
type group struct {
	tables []*table
	// hasCycle is also true for a table that refers to itself.
	hasCycle bool
	// children are the other groups that refer to this one.
	children []*group
}

// groupsOf takes tables whose foreign keys have passed the check.
func groupsOf(tables []*table) (groups []*group) {
	numbers := make(map[*table]int)
	for i, t := range tables {
		numbers[t] = i
	}
	children := make([][]int, len(tables))
	for i, t := range tables {
		for _, k := range t.references {
			children[i] = append(children[i], numbers[k.child])
		}
	}
	groupOf := make([]*group, len(tables))
	for _, members := range childrenFirst(children) {
		g := &group{}
		for _, member := range members {
			g.tables = append(g.tables, tables[member])
			groupOf[member] = g
		}
		for _, member := range members {
			for _, child := range children[member] {
				g.addChild(groupOf[child])
			}
		}
		groups = append(groups, g)
	}
	return groups
}

func (g *group) addChild(child *group) {
	if child == g {
		g.hasCycle = true
	} else {
		g.children = append(g.children, child)
	}
}
