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

// ownHomes tracks the homes that this node holds or has lost. It declares the start and the end of each tenure, which is the time
// during which this node is the home of a module.
type ownHomes struct {
	life       *lifecycle
	homeGossip *homeGossip
	homes      *homeTable
	markGen    markGenerator

	// declareMu is held while a home is added, released or declared again, so that the declarations keep their order. Take it before
	// mu.
	declareMu sync.Mutex

	mu        sync.Mutex
	held      map[string]Home        // by module
	lostHomes map[string]*TakenError // by module
	// anyLost is true once lostHomes has an entry. It lets lostError, which runs before each response, avoid the lock.
	anyLost atomic.Bool
}

// add begins a tenure: it records the home as this node's and declares it to the cluster.
func (o *ownHomes) add(home Home) {
	o.declareMu.Lock()
	defer o.declareMu.Unlock()
	o.mu.Lock()
	o.held[home.Module] = home
	o.mu.Unlock()
	o.homeGossip.declare(homeUpdate{Home: home})
}

// get returns the home of a module, if this node holds it.
func (o *ownHomes) get(module string) (Home, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	h, ok := o.held[module]
	return h, ok
}

// list returns the homes that this node holds.
func (o *ownHomes) list() []Home {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Collect(maps.Values(o.held))
}

// reassert declares a home again, unless its tenure has ended in the meantime.
func (o *ownHomes) reassert(mine Home) {
	o.declareMu.Lock()
	defer o.declareMu.Unlock()
	if current, held := o.get(mine.Module); held && current.Mark == mine.Mark {
		o.homeGossip.declare(homeUpdate{Home: mine})
	}
}

// saveReleaseMark implements Cluster.MarkGiven.
func (o *ownHomes) saveReleaseMark(ctx context.Context, module string, keep func(context.Context, Home) error) error {
	h, held := o.get(module)
	if !held {
		return nil
	}
	h.Mark = o.markGen.newReleaseMark(h.Boot)
	if err := keep(ctx, h); err != nil {
		return fmt.Errorf("mark the store of %s as released: %w", module, err)
	}
	o.markGen.recordReleaseMark(module, h.Mark)
	return nil
}

// release ends the tenure for a module, and reports whether it has declared the home as released.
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
	if !hasKnown || !known.sameRun(h) {
		return false // another home has already replaced this one
	}
	known.Turn, known.Mark = known.Turn+1, mark
	o.homeGossip.declare(homeUpdate{Home: known})
	return true
}

// closeAll implements Cluster.Close.
func (o *ownHomes) closeAll(ctx context.Context, keep func(context.Context, Home) error) error {
	o.mu.Lock()
	own := slices.Collect(maps.Values(o.held))
	clear(o.held)
	o.mu.Unlock()
	var errs []error
	for _, h := range own {
		known, hasKnown, _, _ := o.homes.lookup(h.Module)
		if !hasKnown || !known.sameRun(h) {
			continue
		}
		known.Turn, known.Mark = known.Turn+1, h.Mark+closedSuffix
		if err := keep(ctx, known); err != nil {
			errs = append(errs, fmt.Errorf("mark the store of %s as closed: %w", h.Module, err))
			continue
		}
		o.homeGossip.declare(homeUpdate{Home: known})
	}
	return errors.Join(errs...)
}

// markLost ends a tenure because another home has won, and reports a fault. Cluster.CheckHome fails from now on, even before the node
// stops.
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

// yieldAll marks all homes as lost to a newer run of this node, which has taken over with a copy of the data.
func (o *ownHomes) yieldAll(to *SupersededError) {
	for _, mine := range o.list() {
		winner := mine
		winner.Boot, winner.Addr = to.Boot, to.Addr
		o.markLost(mine, winner)
	}
}

// lostError returns the *TakenError of a lost home, or nil if the module's home was not lost.
func (o *ownHomes) lostError(module string) error {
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

func (o *ownHomes) allLost() []*TakenError {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.SortedFunc(maps.Values(o.lostHomes), func(a, b *TakenError) int { return strings.Compare(a.Module, b.Module) })
}

// markGenerator creates the values of Home.Mark for this run. At first the mark of a tenure is just the boot id. A released store may
// return within the same run, so after the first attempt to release a home each mark also gets a unique number.
type markGenerator struct {
	mu    sync.Mutex
	count int
	// releaseMarks holds, by module, the last mark that Cluster.MarkGiven has saved in the store.
	releaseMarks map[string]string
}

// forClaim returns the mark for a new claim. It forgets the module's release mark, because the claim may be for another store that
// lacks that mark.
func (m *markGenerator) forClaim(module, boot string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.releaseMarks, module)
	if m.count == 0 {
		return boot
	}
	return m.next(boot)
}

// newReleaseMark returns the mark for one attempt to release a store.
func (m *markGenerator) newReleaseMark(boot string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.next(boot) + releasedSuffix
}

// next returns a new numbered mark. The caller holds mu.
func (m *markGenerator) next(boot string) string {
	m.count++
	return boot + "." + strconv.Itoa(m.count)
}

// recordReleaseMark records that the module's store has saved this release mark.
func (m *markGenerator) recordReleaseMark(module, mark string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.releaseMarks[module] = mark
}

// takeReleaseMark returns and forgets the mark with which a home is released. If the store has saved none, the mark is derived from
// that of the tenure.
func (m *markGenerator) takeReleaseMark(h Home) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.count++
	mark, ok := m.releaseMarks[h.Module]
	if delete(m.releaseMarks, h.Module); !ok {
		return h.Mark + releasedSuffix
	}
	return mark
}
