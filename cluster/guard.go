package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

// reassertEvery bounds how often this node says again that a home is its own.
const reassertEvery = time.Second

// guardEvery bounds how long a change of this node's keys goes untold.
const guardEvery = time.Second

// guardHomes watches over the homes of this node and reports one that is lost, each once.
func (c *Cluster) guardHomes(ctx context.Context) {
	said := make(map[string]time.Time)
	for {
		changed := c.changed.Next()
		c.homes.sweep(time.Now(), c.roster.alive)
		c.renewKey()
		for _, mine := range c.own() {
			c.guard(mine, said)
		}
		if c.pause(ctx, changed, guardEvery) != nil {
			return
		}
	}
}

func (c *Cluster) guard(mine Home, said map[string]time.Time) {
	known, has, _, _ := c.homes.look(mine.Module)
	if has && known.sameRun(mine) {
		return
	}
	winner, lost := c.outranked(mine)
	switch {
	case lost:
		c.lose(mine, winner)
	case time.Since(said[mine.Module]) >= reassertEvery:
		// The other is gone, or has to yield and must be told.
		said[mine.Module] = time.Now()
		if has && known.StoreID == mine.StoreID {
			mine.Epoch, mine.Turn = known.Epoch, known.Turn+1
			if known.Settled.Before(mine.Settled) {
				mine.Settled = known.Settled
			}
		} else if c.overrules(mine, known) {
			mine.Epoch = max(mine.Epoch, known.Epoch+1)
		}
		c.reassert(mine)
	}
}

// reassert declares a home again, unless this node has released it meanwhile.
func (c *Cluster) reassert(mine Home) {
	c.declaring.Lock()
	defer c.declaring.Unlock()
	if now, held := c.held(mine.Module); held && now.Mark == mine.Mark {
		c.declare(claimed{Home: mine})
	}
}

// outranked returns the home that is known in the place of one of this node's, when that has to yield.
func (c *Cluster) outranked(mine Home) (winner Home, lost bool) {
	known, has, _, _ := c.homes.look(mine.Module)
	switch {
	case !has || known.sameRun(mine):
		return Home{}, false
	case known.Node == mine.Node && known.Boot > mine.Boot:
		// A newer run of this node with a copy of its data: it has claimed the name, or it would have no home.
		// News of homes may come before news of nodes, so it is asked itself.
		return known, c.roster.has(known.Node, known.Boot) || c.probe(context.Background(), known.run()) == alive
	case known.StoreID != mine.StoreID:
		// Whether its node is alive is not known yet when a partition has just healed. If it is not, the next claim will tell.
		return known, known.older(mine) < 0 && !c.overrules(mine, known)
	default:
		// Two copies of one store, so both are of one age: the older run stays, unless it has given the store away.
		return known, !known.isGiven() && known.Boot < mine.Boot && c.roster.alive(known.Node, known.Boot)
	}
}

// overrules reports whether a home of this node stays although another store has replaced it. That is so when another node has restored a
// backup without knowing of this one, and this one has served since before: it has the newer data. Both homes may be provisional, so
// the times at which the stores were settled decide: an epoch grows when its home overrules, and the two would outbid each other forever.
func (c *Cluster) overrules(mine, other Home) bool {
	servedBefore := c.search.began.Before(other.Settled) && mine.Settled.Before(other.Settled)
	return other.isProvisional() && other.Node != mine.Node && servedBefore && !c.tenure.stoodStill(time.Now())
}

// own returns the homes that this node has.
func (c *Cluster) own() []Home {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.settled))
}

// Close ends this node's part as the home of its modules, when nothing will be written any more and the stores are still
// open. Each store keeps a last mark, which a copy that was made while the node ran has not. A store that cannot keep it
// stays as it is, and is told in the error.
func (c *Cluster) Close(ctx context.Context, keep func(context.Context, Home) error) error {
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
		c.declare(claimed{Home: known})
	}
	return errors.Join(errs...)
}

// lose ends this node's part as the home of a module at once: Holds says so before anybody stops the node.
func (c *Cluster) lose(mine, winner Home) {
	err := &TakenError{Module: mine.Module, Winner: winner, Lost: mine}
	c.mu.Lock()
	now, held := c.settled[mine.Module]
	if held = held && now.Mark == mine.Mark; held { // Holds must not find it gone from there and not lost yet
		c.tenure.lose(mine.Module, err)
		delete(c.settled, mine.Module)
	}
	c.mu.Unlock()
	if held {
		c.fail(err)
	}
}
