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
	homes      *homes
	marks      marks

	// declaring is held while a home of this node begins, ends or is asserted again. It is taken before mu.
	declaring sync.Mutex

	mu        sync.Mutex
	settled   map[string]Home        // by module
	lostHomes map[string]*TakenError // by module
	// anyLost is true once lostHomes has an entry. It lets Cluster.Holds avoid the lock.
	anyLost atomic.Bool
}

// add begins a tenure: it records the home as this node's and declares it to the cluster.
func (c *ownHomes) add(home Home) {
	c.declaring.Lock()
	defer c.declaring.Unlock()
	c.mu.Lock()
	c.settled[home.Module] = home
	c.mu.Unlock()
	c.homeGossip.declare(claimed{Home: home})
}

// held returns the home of a module, if this node is that.
func (c *ownHomes) held(module string) (Home, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h, ok := c.settled[module]
	return h, ok
}

// own returns the homes that this node has.
func (c *ownHomes) own() []Home {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.settled))
}

// reassert declares a home again, unless this node has released it meanwhile.
func (c *ownHomes) reassert(mine Home) {
	c.declaring.Lock()
	defer c.declaring.Unlock()
	if now, held := c.held(mine.Module); held && now.Mark == mine.Mark {
		c.homeGossip.declare(claimed{Home: mine})
	}
}

func (c *ownHomes) markGiven(ctx context.Context, module string, keep func(context.Context, Home) error) error {
	h, held := c.held(module)
	if !held {
		return nil
	}
	h.Mark = c.marks.giving(h.Boot)
	if err := keep(ctx, h); err != nil {
		return fmt.Errorf("mark the store of %s as given: %w", module, err)
	}
	c.marks.written(module, h.Mark)
	return nil
}

func (c *ownHomes) release(module string) bool {
	c.declaring.Lock()
	defer c.declaring.Unlock()
	c.mu.Lock()
	h, held := c.settled[module]
	delete(c.settled, module)
	c.mu.Unlock()
	if !held {
		return false
	}
	mark := c.marks.release(h)
	known, has, _, _ := c.homes.look(module)
	if !has || !known.sameRun(h) {
		return false // another has taken its place
	}
	known.Turn, known.Mark = known.Turn+1, mark
	c.homeGossip.declare(claimed{Home: known})
	return true
}

func (c *ownHomes) closeAll(ctx context.Context, keep func(context.Context, Home) error) error {
	c.mu.Lock()
	own := slices.Collect(maps.Values(c.settled))
	clear(c.settled)
	c.mu.Unlock()
	var errs []error
	for _, h := range own {
		known, has, _, _ := c.homes.look(h.Module)
		if !has || !known.sameRun(h) {
			continue
		}
		known.Turn, known.Mark = known.Turn+1, h.Mark+closed
		if err := keep(ctx, known); err != nil {
			errs = append(errs, fmt.Errorf("mark the store of %s as closed: %w", h.Module, err))
			continue
		}
		c.homeGossip.declare(claimed{Home: known})
	}
	return errors.Join(errs...)
}

// lose ends this node's part as the home of a module at once: Holds says so before anybody stops the node.
func (c *ownHomes) lose(mine, winner Home) {
	err := &TakenError{Module: mine.Module, Winner: winner, Lost: mine}
	c.mu.Lock()
	now, held := c.settled[mine.Module]
	if held = held && now.Mark == mine.Mark; held { // Holds must not find it gone from there and not lost yet
		c.lostHomes[mine.Module] = err
		c.anyLost.Store(true)
		delete(c.settled, mine.Module)
	}
	c.mu.Unlock()
	if held {
		c.life.fail(err)
	}
}

// yield ends this node's part as a home: a newer run of it has taken over, with a copy of its data.
func (c *ownHomes) yield(to *SupersededError) {
	for _, mine := range c.own() {
		winner := mine
		winner.Boot, winner.Addr = to.Boot, to.Addr
		c.lose(mine, winner)
	}
}

func (t *ownHomes) lostError(module string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.lostHomes[module]; err != nil {
		return err
	}
	return nil
}

func (c *ownHomes) allLost() []*TakenError {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.SortedFunc(maps.Values(c.lostHomes), func(a, b *TakenError) int { return strings.Compare(a.Module, b.Module) })
}

// marks makes the marks of this run. The first tenure of a run is marked with its boot. Once a home was given away, a store may come back
// in the same run, so each further mark has a number of its own.
type marks struct {
	mu   sync.Mutex
	made int
	// given are the marks that MarkGiven has written, by module.
	given map[string]string
}

// tenure returns the mark for a new claim. That may bring another store, which lacks the mark of an earlier attempt to give the module away.
func (m *marks) tenure(module, boot string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.given, module)
	if m.made == 0 {
		return boot
	}
	return m.next(boot)
}

// giving returns the mark for one attempt to give a store away.
func (m *marks) giving(boot string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.next(boot) + given
}

func (m *marks) next(boot string) string {
	m.made++
	return boot + "." + strconv.Itoa(m.made)
}

// written notes the mark that the store of a module has kept last.
func (m *marks) written(module, mark string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.given[module] = mark
}

// release returns the mark with which a home ends.
func (m *marks) release(h Home) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.made++
	mark, ok := m.given[h.Module]
	if delete(m.given, h.Module); !ok {
		return h.Mark + given
	}
	return mark
}
