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

// ownHomes tracks the homes that this node holds or has lost, and declares the start and the end of each tenure.
type ownHomes struct {
	life       *lifecycle
	homeGossip *homeGossip
	homes      *homeTable
	markGen    markGenerator

	// declareMu is held while a home of this node begins, ends or is asserted again. It is taken before mu.
	declareMu sync.Mutex

	mu        sync.Mutex
	held      map[string]Home        // by module
	lostHomes map[string]*TakenError // by module
	// anyLost is true once lostHomes has an entry. It lets Cluster.Holds avoid the lock.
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

// get returns the home of a module, if this node is that.
func (o *ownHomes) get(module string) (Home, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	h, ok := o.held[module]
	return h, ok
}

// list returns the homes that this node has.
func (o *ownHomes) list() []Home {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Collect(maps.Values(o.held))
}

// reassert declares a home again, unless this node has released it meanwhile.
func (o *ownHomes) reassert(mine Home) {
	o.declareMu.Lock()
	defer o.declareMu.Unlock()
	if current, held := o.get(mine.Module); held && current.Mark == mine.Mark {
		o.homeGossip.declare(homeUpdate{Home: mine})
	}
}

func (o *ownHomes) markReleased(ctx context.Context, module string, keep func(context.Context, Home) error) error {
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
		return false // another has taken its place
	}
	known.Turn, known.Mark = known.Turn+1, mark
	o.homeGossip.declare(homeUpdate{Home: known})
	return true
}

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

// markLost ends this node's part as the home of a module at once: Holds says so before anybody stops the node.
func (o *ownHomes) markLost(mine, winner Home) {
	err := &TakenError{Module: mine.Module, Winner: winner, Lost: mine}
	o.mu.Lock()
	current, held := o.held[mine.Module]
	if held = held && current.Mark == mine.Mark; held { // Holds must not find it gone from there and not lost yet
		o.lostHomes[mine.Module] = err
		o.anyLost.Store(true)
		delete(o.held, mine.Module)
	}
	o.mu.Unlock()
	if held {
		o.life.reportFault(err)
	}
}

// yieldAll ends this node's part as a home: a newer run of it has taken over, with a copy of its data.
func (o *ownHomes) yieldAll(to *SupersededError) {
	for _, mine := range o.list() {
		winner := mine
		winner.Boot, winner.Addr = to.Boot, to.Addr
		o.markLost(mine, winner)
	}
}

func (o *ownHomes) lostError(module string) error {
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

// markGenerator makes the marks of this run. The first tenure of a run is marked with its boot. Once a home was given away, a store may come back
// in the same run, so each further mark has a number of its own.
type markGenerator struct {
	mu    sync.Mutex
	count int
	// releaseMarks are the marks that MarkGiven has written, by module.
	releaseMarks map[string]string
}

// forClaim returns the mark for a new claim. That may bring another store, which lacks the mark of an earlier attempt to give the module away.
func (m *markGenerator) forClaim(module, boot string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.releaseMarks, module)
	if m.count == 0 {
		return boot
	}
	return m.next(boot)
}

// newReleaseMark returns the mark for one attempt to give a store away.
func (m *markGenerator) newReleaseMark(boot string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.next(boot) + releasedSuffix
}

func (m *markGenerator) next(boot string) string {
	m.count++
	return boot + "." + strconv.Itoa(m.count)
}

// recordReleaseMark notes the mark that the store of a module has kept last.
func (m *markGenerator) recordReleaseMark(module, mark string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.releaseMarks[module] = mark
}

// takeReleaseMark returns the mark with which a home ends.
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
