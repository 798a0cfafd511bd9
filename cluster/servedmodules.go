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

// servedModules tracks the modules that this node serves from its own disk, and the modules that it has lost to other nodes. It notifies
// the cluster when this node starts or stops serving such a module.
type servedModules struct {
	life           *lifecycle
	locationGossip *moduleLocationGossip
	homes          *moduleLocationTable
	versionIDs     versionIDGenerator

	// declareMu keeps this node's announcements about which modules it serves in order. The methods add, releaseModule and
	// announceAgain hold it. Lock it before mu.
	declareMu sync.Mutex

	mu        sync.Mutex
	held      map[string]Home        // by module
	lostHomes map[string]*TakenError // by module
	// anyLost is true once another node has taken over one of this node's modules. It lets takeoverError, which runs before each
	// response, skip the lock in the normal case.
	anyLost atomic.Bool
}

// add records that this node now serves a module from its own disk, and gossips that to the cluster.
func (o *servedModules) add(home Home) {
	o.declareMu.Lock()
	defer o.declareMu.Unlock()
	o.mu.Lock()
	o.held[home.Module] = home
	o.mu.Unlock()
	o.locationGossip.signAndBroadcast(moduleLocationUpdate{Home: home})
}

// get returns this node's record for a module. The second result is false if this node does not serve the module from its own disk.
func (o *servedModules) get(module string) (Home, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	h, ok := o.held[module]
	return h, ok
}

// list returns a record for each module that this node serves from its own disk.
func (o *servedModules) list() []Home {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Collect(maps.Values(o.held))
}

// announceAgain gossips again that this node serves a module. It does nothing if the node has given up the module in the meantime.
func (o *servedModules) announceAgain(mine Home) {
	o.declareMu.Lock()
	defer o.declareMu.Unlock()
	if current, held := o.get(mine.Module); held && current.Mark == mine.Mark {
		o.locationGossip.signAndBroadcast(moduleLocationUpdate{Home: mine})
	}
}

// prepareHandOver prepares a module's database for a move to another node. It calls saveInStore to write a new version ID into the
// database. Once releaseModule has gossiped that ID, all earlier copies count as outdated.
func (o *servedModules) prepareHandOver(ctx context.Context, module string, saveInStore func(context.Context, Home) error) error {
	h, held := o.get(module)
	if !held {
		return nil
	}
	h.Mark = o.versionIDs.newHandOverID(h.Boot)
	if err := saveInStore(ctx, h); err != nil {
		return fmt.Errorf("mark the store of %s as released: %w", module, err)
	}
	o.versionIDs.saveHandOverID(module, h.Mark)
	return nil
}

// releaseModule records that this node no longer serves a module, so that another node can take over the module's database. It returns true
// if it has announced the change to the cluster.
func (o *servedModules) releaseModule(module string) bool {
	o.declareMu.Lock()
	defer o.declareMu.Unlock()
	o.mu.Lock()
	h, held := o.held[module]
	delete(o.held, module)
	o.mu.Unlock()
	if !held {
		return false
	}
	versionID := o.versionIDs.takeHandOverID(h)
	known, hasKnown, _, _ := o.homes.lookup(module)
	if !hasKnown || !known.isSameProcess(h) {
		return false // another home has already replaced this one
	}
	known.Turn, known.Mark = known.Turn+1, versionID
	o.locationGossip.signAndBroadcast(moduleLocationUpdate{Home: known})
	return true
}

// closeAllModules gives up all modules that this node serves from its own disk. It calls saveInStore to write a new version ID into each
// module's database, so that earlier copies count as outdated. It then gossips that the database is closed.
func (o *servedModules) closeAllModules(ctx context.Context, saveInStore func(context.Context, Home) error) error {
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
		o.locationGossip.signAndBroadcast(moduleLocationUpdate{Home: known})
	}
	return errors.Join(errs...)
}

// recordModuleTakenOver records that another node has taken over a module from this node, and reports that as a fatal error. Cluster.CheckHome
// fails for the module from now on, even before the node stops.
func (o *servedModules) recordModuleTakenOver(mine, winner Home) {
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
func (o *servedModules) yieldToNewerProcess(to *SupersededError) {
	for _, mine := range o.list() {
		winner := mine
		winner.Boot, winner.Addr = to.Boot, to.Addr
		o.recordModuleTakenOver(mine, winner)
	}
}

// takeoverError returns a *TakenError if another node has taken the module from this node, and otherwise nil.
func (o *servedModules) takeoverError(module string) error {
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

func (o *servedModules) takeoverErrors() []*TakenError {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.SortedFunc(maps.Values(o.lostHomes), func(a, b *TakenError) int { return strings.Compare(a.Module, b.Module) })
}

// versionIDGenerator creates the unique version IDs that this node writes into the modules' databases to detect outdated copies (see
// Home.Mark).
//
// At first the ID is just the boot id of the process. A database that was handed over may return to the same process. After the first
// attempt at a hand-over, each ID therefore also contains a counter.
type versionIDGenerator struct {
	mu    sync.Mutex
	count int
	// handOverIDs holds, by module, the version ID that this node wrote into the module's database before handing it over to another
	// node.
	handOverIDs map[string]string
}

// newIDForTakeover returns the version ID to write into a module's database when this node begins to serve the module. It discards any ID that
// was prepared for a hand-over of the module, because the node may now have a different database.
func (m *versionIDGenerator) newIDForTakeover(module, bootID string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.handOverIDs, module)
	if m.count == 0 {
		return bootID
	}
	return m.nextID(bootID)
}

// newHandOverID returns a new version ID to write into a database before the database is handed over to another node.
func (m *versionIDGenerator) newHandOverID(bootID string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.nextID(bootID) + releasedSuffix
}

// nextID returns a new version ID for a database: the boot id of the process, followed by a counter. The caller holds mu.
func (m *versionIDGenerator) nextID(bootID string) string {
	m.count++
	return bootID + "." + strconv.Itoa(m.count)
}

// saveHandOverID remembers the version ID that was written into a module's database before a hand-over to another node.
func (m *versionIDGenerator) saveHandOverID(module, versionID string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.handOverIDs[module] = versionID
}

// takeHandOverID returns the version ID to gossip when a module's database is handed over to another node. That is the ID that
// saveHandOverID has saved, which is then forgotten. If no ID was saved, the result is the database's current ID plus
// releasedSuffix.
func (m *versionIDGenerator) takeHandOverID(h Home) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.count++
	versionID, ok := m.handOverIDs[h.Module]
	if delete(m.handOverIDs, h.Module); !ok {
		return h.Mark + releasedSuffix
	}
	return versionID
}
