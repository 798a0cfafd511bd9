//go:build linux

package systemtest

import (
	"maps"
	"slices"
	"time"
)

// dataModules are the modules that have data.
var dataModules = []string{"order", "user"}

// shopData is the data of some modules, by module. Module order has the status of each order by its id. Module user has the customer's name
// under the key "name".
type shopData map[string]map[string]string

// clone returns a copy of the data of some modules.
func (d shopData) clone(modules ...string) shopData {
	copied := shopData{}
	for _, module := range modules {
		copied[module] = maps.Clone(d[module])
	}
	return copied
}

func (d shopData) modules() []string { return slices.Sorted(maps.Keys(d)) }

// modelBackup is a folder of holon backup, or an instant of a continuous backup.
type modelBackup struct {
	node string
	data shopData
	// folder is that of holon backup. For an instant it is empty, and generation and at are set.
	folder, generation string
	at                 time.Time
}

// modelReplaced is what the last restore has set aside on a node.
type modelReplaced struct {
	data shopData
	// folder and newStore are printed by the restore, in its advice on how to undo it.
	folder, newStore string
}

// shopModel says what a cluster must have after some procedures. It follows the manual and the responses to the customer's writes, and never
// reads what holon says about its data.
type shopModel struct {
	// data is what the API must return, and home the node that must run each module.
	data shopData
	home map[string]string
	// backups are in the order in which they were taken.
	backups []modelBackup
	// copiesOnA are those that node a has kept of modules that moved to b.
	copiesOnA shopData
	replaced  map[string]modelReplaced
}

func newShopModel() *shopModel {
	return &shopModel{
		data: shopData{"order": {}, "user": {}}, home: map[string]string{"order": "a", "user": "a"},
		copiesOnA: shopData{}, replaced: map[string]modelReplaced{},
	}
}

// modulesOn returns the modules with data that a node runs.
func (m *shopModel) modulesOn(node string) []string {
	return slices.DeleteFunc(slices.Clone(dataModules), func(module string) bool { return m.home[module] != node })
}

// backUp records that a backup has the present data of its node.
func (m *shopModel) backUp(b modelBackup) {
	b.data = m.data.clone(m.modulesOn(b.node)...)
	m.backups = append(m.backups, b)
}

// backupsWith returns the backups that have all the modules. They are of one node, or of any if node is empty.
func (m *shopModel) backupsWith(node string, modules ...string) []modelBackup {
	return slices.DeleteFunc(slices.Clone(m.backups), func(b modelBackup) bool {
		return node != "" && b.node != node || slices.ContainsFunc(modules, func(module string) bool { return b.data[module] == nil })
	})
}

// move loses nothing. The source keeps a copy until the module comes back.
func (m *shopModel) move(module, to string) {
	m.home[module] = to
	delete(m.copiesOnA, module)
	if to == "b" {
		m.copiesOnA[module] = maps.Clone(m.data[module])
	}
	clear(m.replaced)
}

// restore puts data back on a node, and returns the data that it replaces. A module that runs on another node keeps its data.
func (m *shopModel) restore(node string, data shopData) (replaced shopData) {
	replaced = shopData{}
	for module, restored := range data {
		if m.home[module] == node {
			replaced[module], m.data[module] = m.data[module], maps.Clone(restored)
		} else if node == "a" {
			delete(m.copiesOnA, module) // the manual does not say whether the node keeps its copy or the restored one
		}
	}
	return replaced
}

// loseDisk forgets what a node has besides its modules.
func (m *shopModel) loseDisk(node string) {
	delete(m.replaced, node)
	if node == "a" {
		clear(m.copiesOnA)
	}
}

// force starts a module on node a from the copy that it has kept.
func (m *shopModel) force(module string) {
	m.data[module] = m.copiesOnA[module]
	m.move(module, "a")
}
