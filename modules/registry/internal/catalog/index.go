package catalog

import (
	"cmp"
	"strings"

	"github.com/google/btree"

	"holon/modules/registry"
)

// indexItem counts the instances of a service that match one filter. An empty tag matches any instance. If healthy is set, only
// healthy instances count.
type indexItem struct {
	tag     string
	healthy bool
	service string
	count   int
}

// index lists the services that match each filter (tag and health), sorted by name. Fetching one page of a filtered list therefore
// needs no scan of all services.
type index struct{ tree *btree.BTreeG[indexItem] }

func newIndex() index {
	return index{btree.NewG(32, func(a, b indexItem) bool {
		if a.healthy != b.healthy {
			return b.healthy
		}
		return cmp.Or(strings.Compare(a.tag, b.tag), strings.Compare(a.service, b.service)) < 0
	})}
}

// update adds an instance to the index if delta is 1, and removes it if delta is -1. A nil instance is ignored.
func (x index) update(service string, i *registry.Instance, delta int) {
	if i == nil {
		return
	}
	x.updateTag(indexItem{service: service}, i, delta)
	for _, tag := range i.Tags {
		x.updateTag(indexItem{service: service, tag: tag}, i, delta)
	}
}

// updateTag adds delta to a service's count of instances with one tag. For a healthy instance it also updates the count of healthy
// instances.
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

// forEachAfter calls yield with each service that matches the filter and sorts after the given name, in order, until yield returns
// false.
func (x index) forEachAfter(after, tag string, healthy bool, yield func(service string) bool) {
	x.tree.AscendGreaterOrEqual(indexItem{tag: tag, healthy: healthy, service: after}, func(item indexItem) bool {
		return item.tag == tag && item.healthy == healthy && (item.service == after || yield(item.service))
	})
}
