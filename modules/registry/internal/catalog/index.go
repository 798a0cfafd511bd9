package catalog

import (
	"cmp"
	"strings"

	"github.com/google/btree"

	"holon/modules/registry"
)

// indexItem says that a service has instances of a kind, and how many: those with a tag, "" being any, the healthy ones or all.
type indexItem struct {
	tag     string
	healthy bool
	service string
	count   int
}

// index has the services of every kind together and by name, so that a page of them costs what is on it.
type index struct{ tree *btree.BTreeG[indexItem] }

func newIndex() index {
	return index{btree.NewG(32, func(a, b indexItem) bool {
		if a.healthy != b.healthy {
			return b.healthy
		}
		return cmp.Or(strings.Compare(a.tag, b.tag), strings.Compare(a.service, b.service)) < 0
	})}
}

// update notes an instance of a service, or with -1 that it is no longer so.
func (x index) update(service string, i *registry.Instance, delta int) {
	if i == nil {
		return
	}
	x.updateTag(indexItem{service: service}, i, delta)
	for _, tag := range i.Tags {
		x.updateTag(indexItem{service: service, tag: tag}, i, delta)
	}
}

func (x index) updateTag(item indexItem, i *registry.Instance, delta int) {
	x.addCount(item, delta)
	if item.healthy = true; i.Healthy() {
		x.addCount(item, delta)
	}
}

func (x index) addCount(item indexItem, delta int) {
	was, _ := x.tree.Get(item)
	if item.count = was.count + delta; item.count == 0 {
		x.tree.Delete(item)
		return
	}
	x.tree.ReplaceOrInsert(item)
}

// forEachAfter calls next with the services of a kind behind a name, in their order, until it returns false.
func (x index) forEachAfter(after, tag string, healthy bool, yield func(service string) bool) {
	x.tree.AscendGreaterOrEqual(indexItem{tag: tag, healthy: healthy, service: after}, func(item indexItem) bool {
		return item.tag == tag && item.healthy == healthy && (item.service == after || yield(item.service))
	})
}
