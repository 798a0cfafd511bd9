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

// ownHomes tracks the modules that this node serves from its own disk, and the modules that it has lost to other nodes. It notifies
// the cluster when this node starts or stops serving such a module.
type ownHomes struct {
	life       *lifecycle
	homeGossip *homeGossip
	homes      *homeTable
	markGen    storeMarkGenerator

	// declareMu keeps this node's announcements about which modules it serves in order. The methods add, release and announceAgain
	// hold it. Lock it before mu.
	declareMu sync.Mutex

	mu        sync.Mutex
	held      map[string]Home        // by module
	lostHomes map[string]*TakenError // by module
	// anyLost is true once another node has taken over one of this node's modules. It lets takeoverError, which runs before each
	// response, skip the lock in the normal case.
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

// get returns this node's record for a module. The second result is false if this node does not serve the module from its own disk.
func (o *ownHomes) get(module string) (Home, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	h, ok := o.held[module]
	return h, ok
}

// list returns a record for each module that this node serves from its own disk.
func (o *ownHomes) list() []Home {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Collect(maps.Values(o.held))
}

// announceAgain gossips again that this node serves a module. It does nothing if the node has given up the module in the meantime.
func (o *ownHomes) announceAgain(mine Home) {
	o.declareMu.Lock()
	defer o.declareMu.Unlock()
	if current, held := o.get(mine.Module); held && current.Mark == mine.Mark {
		o.homeGossip.signAndBroadcast(homeUpdate{Home: mine})
	}
}

// prepareHandOver prepares a module's database for a move to another node. It calls saveInStore to write a new version ID into the
// database, so that all earlier copies count as outdated. The method release gossips the ID later.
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

// release records that this node no longer serves a module, so that another node can take over the module's database. It returns true
// if it has announced the change to the cluster.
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

// closeAll gives up all modules that this node serves from its own disk. It calls saveInStore to write a new version ID into each
// module's database, so that earlier copies count as outdated. It then gossips that the database is closed.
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

// markLost records that another node has taken over a module from this node, and reports that as a fatal error. Cluster.CheckHome
// fails for the module from now on, even before the node stops.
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

// storeMarkGenerator creates the unique version IDs that this node writes into the modules' databases to detect outdated copies (see
// Home.Mark).
//
// At first the ID is just the boot id of the process. A database that was handed over may return to the same process. After the first
// attempt at a hand-over, each ID therefore also contains a counter.
type storeMarkGenerator struct {
	mu    sync.Mutex
	count int
	// releaseMarks holds, by module, the version ID that this node wrote into the module's database before handing it over to another
	// node.
	releaseMarks map[string]string
}

// forClaim returns the version ID to write into a module's database when this node begins to serve the module. It discards any ID that
// was prepared for a hand-over of the module, because the node may now have a different database.
func (m *storeMarkGenerator) forClaim(module, boot string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.releaseMarks, module)
	if m.count == 0 {
		return boot
	}
	return m.next(boot)
}

// newReleaseMark returns a new version ID to write into a database before the database is handed over to another node.
func (m *storeMarkGenerator) newReleaseMark(boot string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.next(boot) + releasedSuffix
}

// next returns a new version ID for a database: the boot id of the process, followed by a counter. The caller holds mu.
func (m *storeMarkGenerator) next(boot string) string {
	m.count++
	return boot + "." + strconv.Itoa(m.count)
}

// recordReleaseMark remembers the version ID that was written into a module's database before a hand-over to another node.
func (m *storeMarkGenerator) recordReleaseMark(module, mark string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.releaseMarks[module] = mark
}

// takeReleaseMark returns the version ID to gossip when a module's database is handed over to another node. That is the ID that
// recordReleaseMark has saved, which is then forgotten. If no ID was saved, the result is the database's current ID plus
// releasedSuffix.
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
