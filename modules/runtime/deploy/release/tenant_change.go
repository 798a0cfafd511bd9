package release

import (
	"context"
	"strings"

	"holon/modules/runtime/work/flow"
	"holon/modules/runtime/work/storedwork"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/tenancy"
)

// tenantChange gives the work in one database the keys of a release that declares tenants, declares another value, or no longer does. Doing
// so twice changes nothing more.
type tenantChange struct {
	module string
	to     Tenants
	// isFirst is true if the release before had no tenants.
	isFirst bool
	isFlow  func(topic string) bool
	work    storedWork
}

// itemChange is the new key and the new context values of an item.
type itemChange struct {
	kind        storedwork.Keyed
	item        storedwork.Item
	key, values string
}

// apply changes the work that can be changed. It must run in a transaction.
func (c *tenantChange) apply(ctx context.Context, data storedwork.Data) error {
	changes, err := c.plan(ctx, data, new(Finding))
	for i := 0; err == nil && i < len(changes); i++ {
		err = changes[i].kind.ChangeItem(ctx, data, changes[i].item, changes[i].key, changes[i].values)
	}
	return err
}

// plan returns the changes, and counts in f the work that must keep its key: it has no tenant, or its new key is taken.
func (c *tenantChange) plan(ctx context.Context, data storedwork.Data, f *Finding) (changes []itemChange, err error) {
	// runOwners has the new tenant of each run, by its flow and its present key. The events that wake a run follow it.
	runOwners := make(map[[2]string]tenancy.Tenant)
	for _, kind := range c.work.keyedKinds() {
		var items []storedwork.Item
		if err := kind.ForEachItem(ctx, data, func(item storedwork.Item) { items = append(items, item) }); err != nil {
			return nil, err
		}
		_, isRuns := kind.Keyed.(flow.StoredRuns)
		taken := keysOf(items)
		for _, item := range items {
			run := [2]string{item.Name, item.Key}
			owner, isKnown := c.ownerOf(item)
			wakesRun := !isRuns && c.isFlow(c.module+"."+item.Name)
			if wakesRun {
				owner, isKnown = runOwners[run]
			}
			key := owner.Key(tenancy.PlainKey(item.Key))
			if isKnown && (key == item.Key || taken.claim(item, key)) {
				changes = appendChange(changes, itemChange{kind.Keyed, item, key, owner.AddTo(item.Values)})
				if isRuns {
					runOwners[run] = owner
				}
			} else if isReplyOfOther := isKnown && item.Name == ""; !wakesRun && !isReplyOfOther {
				*kind.counterOf(item, f)++
			}
		}
	}
	return changes, nil
}

func appendChange(changes []itemChange, c itemChange) []itemChange {
	if c.key == c.item.Key && c.values == c.item.Values {
		return changes
	}
	return append(changes, c)
}

// ownerOf returns the tenant of an item in the new release. It is missing if that release has no tenants, and for a message that names none.
func (c *tenantChange) ownerOf(item storedwork.Item) (owner tenancy.Tenant, isKnown bool) {
	name := c.to.Name()
	if name == "" {
		return owner, true
	}
	owner = name.In(item.Values)
	if owner.HasPlainKeys() || owner.IsAll {
		return owner, true
	}
	if !owner.IsMissing() {
		return owner, c.to.Value.IsIn(callctx.WithEncodedValues(context.Background(), item.Values))
	}
	if item.IsForeign {
		if strings.HasPrefix(string(item.Data), storedwork.ParkedMessagePrefix) { // its inlet converts it again
			return owner, true
		}
		if owner, err := c.to.TenantOfMessage(c.module+"."+item.Name, item.Data); err == nil && !owner.IsMissing() {
			return owner, true
		}
	}
	if c.isFirst {
		owner = c.to.First
	}
	return owner, item.IsForeign || !owner.IsMissing()
}

// takenKeys has the ID and the key of each item of one kind.
type takenKeys map[[3]string]bool

func keysOf(items []storedwork.Item) takenKeys {
	taken := make(takenKeys, len(items))
	for _, item := range items {
		taken.claim(item, item.Key)
	}
	return taken
}

// claim reports whether an item can have a key, which is then taken.
func (taken takenKeys) claim(item storedwork.Item, key string) bool {
	entry := [3]string{item.ID[0], item.ID[1], key}
	isFree := !taken[entry]
	taken[entry] = true
	return isFree
}

// keyedKind is a kind of keyed work, with the field of a Finding that counts it.
type keyedKind struct {
	storedwork.Keyed
	countIn func(*Finding) *int
}

func (k keyedKind) counterOf(item storedwork.Item, f *Finding) *int {
	switch {
	case item.IsFinished:
		return &f.FinishedRuns
	case item.IsEarly:
		return &f.Signals
	}
	return k.countIn(f)
}

// keyedKinds returns the kinds of work whose keys have tenants. Runs come first.
func (w storedWork) keyedKinds() []keyedKind {
	kinds := []keyedKind{{flow.StoredRuns{}, runsOf}, {w.KeyedTimers, timersOf}, {w.KeyedStaged, eventsOf}, {w.KeyedEvents, eventsOf}}
	if w.replies != nil {
		kinds = append(kinds, keyedKind{w.replies, repliesOf})
	}
	return kinds
}
