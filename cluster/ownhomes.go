package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

// ownHomes tracks the modules that this node serves from its own disk, and the modules that it has lost to other nodes. It gossips
// when this node begins or ceases to be a module's home.
type ownHomes struct {
	life       *lifecycle
	homeGossip *homeGossip
	homes      *homeTable
	markGen    storeMarkGenerator

	// declareMu keeps this node's announcements about its modules' stores in order. add, release and announceAgain hold it. Take it before
	// mu.
	declareMu sync.Mutex

	mu        sync.Mutex
	held      map[string]Home        // by module
	lostHomes map[string]*TakenError // by module
	// anyLost is true once this node has lost a module to another node. While it is false, takeoverError needs no lock, which matters
	// because it runs before each response.
	anyLost atomic.Bool
}

// add records that this node now serves a module from its own disk, and gossips that to the cluster.
func (o *ownHomes) add(home Home) {
	o.declareMu.Lock()
	defer o.declareMu.Unlock()
	o.mu.Lock()
	o.held[home.Module] = home
	o.mu.Unlock()
	o.homeGossip.signAndBroadcast(homeUpdate{Home: home})
}

// get returns the Home record of a module, and whether this node currently serves that module from its own disk.
func (o *ownHomes) get(module string) (Home, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	h, ok := o.held[module]
	return h, ok
}

// list returns the Home record of each module that this node serves from its own disk.
func (o *ownHomes) list() []Home {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Collect(maps.Values(o.held))
}

// announceAgain gossips again that this node serves a module. It does nothing if the node has given up the module since the caller read
// mine.
func (o *ownHomes) announceAgain(mine Home) {
	o.declareMu.Lock()
	defer o.declareMu.Unlock()
	if current, held := o.get(mine.Module); held && current.Mark == mine.Mark {
		o.homeGossip.signAndBroadcast(homeUpdate{Home: mine})
	}
}

// prepareHandOver prepares a module's store for a hand-over. It calls saveInStore to write a new Home.Mark to the store, so that all
// earlier copies count as outdated. release gossips that value later.
func (o *ownHomes) prepareHandOver(ctx context.Context, module string, saveInStore func(context.Context, Home) error) error {
	h, held := o.get(module)
	if !held {
		return nil
	}
	h.Mark = o.markGen.newReleaseMark(h.Boot)
	if err := saveInStore(ctx, h); err != nil {
		return fmt.Errorf("mark the store of %s as released: %w", module, err)
	}
	o.markGen.recordReleaseMark(module, h.Mark)
	return nil
}

// release records that this node no longer serves a module, so that another node can take its store. It reports whether it has
// gossiped that.
func (o *ownHomes) release(module string) bool {
	o.declareMu.Lock()
	defer o.declareMu.Unlock()
	o.mu.Lock()
	h, held := o.held[module]
	delete(o.held, module)
	o.mu.Unlock()
	if !held {
		return false
	}
	mark := o.markGen.takeReleaseMark(h)
	known, hasKnown, _, _ := o.homes.lookup(module)
	if !hasKnown || !known.isSameProcess(h) {
		return false // another home has already replaced this one
	}
	known.Turn, known.Mark = known.Turn+1, mark
	o.homeGossip.signAndBroadcast(homeUpdate{Home: known})
	return true
}

// closeAll gives up all modules that this node serves from its own disk. For each module it calls saveInStore to write a final
// Home.Mark to the store, and then gossips that the store is closed.
func (o *ownHomes) closeAll(ctx context.Context, saveInStore func(context.Context, Home) error) error {
	o.mu.Lock()
	own := slices.Collect(maps.Values(o.held))
	clear(o.held)
	o.mu.Unlock()
	var errs []error
	for _, h := range own {
		known, hasKnown, _, _ := o.homes.lookup(h.Module)
		if !hasKnown || !known.isSameProcess(h) {
			continue
		}
		known.Turn, known.Mark = known.Turn+1, h.Mark+closedSuffix
		if err := saveInStore(ctx, known); err != nil {
			errs = append(errs, fmt.Errorf("mark the store of %s as closed: %w", h.Module, err))
			continue
		}
		o.homeGossip.signAndBroadcast(homeUpdate{Home: known})
	}
	return errors.Join(errs...)
}

// markLost records that another node has taken a module from this node, and reports a fault. Cluster.CheckHome fails from now on, even
// before the node stops.
func (o *ownHomes) markLost(mine, winner Home) {
	err := &TakenError{Module: mine.Module, Winner: winner, Lost: mine}
	o.mu.Lock()
	defer o.mu.Unlock()
	if current, held := o.held[mine.Module]; held && current.Mark == mine.Mark { // update both maps under one lock, so that the home is always in one of them
		o.lostHomes[mine.Module] = err
		o.anyLost.Store(true)
		delete(o.held, mine.Module)
		o.life.reportFault(err)
	}
}

// yieldToNewerProcess gives up all modules on this node's disk, because a newer process with the same node name has taken over with a
// copy of the data.
func (o *ownHomes) yieldToNewerProcess(to *SupersededError) {
	for _, mine := range o.list() {
		winner := mine
		winner.Boot, winner.Addr = to.Boot, to.Addr
		o.markLost(mine, winner)
	}
}

// takeoverError returns a *TakenError if another node has taken the module from this node, and otherwise nil.
func (o *ownHomes) takeoverError(module string) error {
	if !o.anyLost.Load() {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if err := o.lostHomes[module]; err != nil {
		return err
	}
	return nil
}

func (o *ownHomes) takeoverErrors() []*TakenError {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.SortedFunc(maps.Values(o.lostHomes), func(a, b *TakenError) int { return strings.Compare(a.Module, b.Module) })
}

// storeMarkGenerator creates the values of Home.Mark, the unique strings that are written to a store to distinguish it from older
// copies. At first the value is just the boot id. A store that was handed over may return to the same process, so after the first
// attempt at a hand-over each value also gets a number.
type storeMarkGenerator struct {
	mu    sync.Mutex
	count int
	// releaseMarks holds, by module, the Home.Mark that was last written to the store in preparation for a hand-over.
	releaseMarks map[string]string
}

// forClaim returns the Home.Mark to write when this node takes a module. It forgets any value that was prepared for a hand-over of the
// module, because the node may now have another store that lacks that value.
func (m *storeMarkGenerator) forClaim(module, boot string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.releaseMarks, module)
	if m.count == 0 {
		return boot
	}
	return m.next(boot)
}

// newReleaseMark returns a new Home.Mark for one attempt to hand a store over to another node.
func (m *storeMarkGenerator) newReleaseMark(boot string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.next(boot) + releasedSuffix
}

// next returns a unique Home.Mark: the boot id followed by a counter. The caller holds mu.
func (m *storeMarkGenerator) next(boot string) string {
	m.count++
	return boot + "." + strconv.Itoa(m.count)
}

// recordReleaseMark remembers the Home.Mark that was written to the module's store for a hand-over.
func (m *storeMarkGenerator) recordReleaseMark(module, mark string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.releaseMarks[module] = mark
}

// takeReleaseMark returns the Home.Mark to gossip when a store is handed over, and forgets it. If none was written to the store for
// the hand-over, the result is h.Mark with releasedSuffix.
func (m *storeMarkGenerator) takeReleaseMark(h Home) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.count++
	mark, ok := m.releaseMarks[h.Module]
	if delete(m.releaseMarks, h.Module); !ok {
		return h.Mark + releasedSuffix
	}
	return mark
}
