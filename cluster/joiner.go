package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"holon/transport/wake"
)

const (
	// rejoinEvery is how often the cluster is joined anew, ±20 %, for ever: that heals partitions.
	rejoinEvery = 10 * time.Second
	// searchEvery is how often a node with seeds looks for addresses that it has not joined, during its first searchFor. Replicas that
	// start together appear in DNS one by one.
	searchEvery, searchFor = time.Second, time.Minute
)

// soon are the pauses before the first attempts that follow one that came to nothing.
var soon = [...]time.Duration{200 * time.Millisecond, 500 * time.Millisecond, time.Second, 2 * time.Second, 5 * time.Second}

const (
	// allLost is how many of those that were there before are asked at the start: as many as are remembered. firstLost is how many are
	// asked at once before a peer has answered, laterLost how many afterwards.
	allLost, firstLost, laterLost = maxLost, 3, 1
	// maxUnknown is how many addresses of one seed that are not members are tried at once, maxMembers how many members in a round.
	maxUnknown, maxMembers = 32, 2
)

// outcome is what a round of joins has found out about the seeds. Of several seeds the lowest counts.
type outcome int

const (
	untried   outcome = iota
	others            // a seed has an address that is not this node's
	noRecords         // a seed's name did not resolve
	onlySelf          // all addresses are this node's own, or there are no seeds
)

// joiner searches for peers for as long as the node runs: it joins the seeds, and nodes that were lost.
type joiner struct {
	*nodeEnv
	gossip    *gossip
	contact   *peerContact
	admission *admission
	lost      *lost
	seeds     []seed

	mu   sync.Mutex
	last outcome
	// dialing are the addresses with a join under way. joined are those that have answered since the last full round.
	dialing, joined map[string]bool
}

// keepJoined starts rounds of joins. A round that waits for DNS or for a dead address does not put off the next one.
func (c *joiner) keepJoined(ctx context.Context) {
	var nextFull time.Time
	for n := 0; ; n++ {
		again := c.again.Next()
		r := &round{c: c, first: n == 0, full: !time.Now().Before(nextFull) || !c.contact.joined() || c.roster.own().cluster == "", outcome: onlySelf}
		if r.full {
			nextFull = time.Now().Add(rejoinEvery * 8 / 10)
		}
		c.life.group.Go(func() { r.run(ctx) })
		select {
		case <-time.After(c.rest(n)):
		case <-again:
			nextFull = time.Time{}
		case <-ctx.Done():
			return
		}
		c.admission.found()
	}
}

// rest returns the pause after attempt n.
func (c *joiner) rest(n int) time.Duration {
	every := rejoinEvery
	switch {
	case c.contact.joined() && c.roster.own().cluster == "":
		every = foundAfter / 4 // nobody has an id yet
	case n < len(soon) && !c.contact.joined():
		every = soon[n]
	}
	if c.p.seeded() && time.Since(c.gossip.startedAt) < searchFor {
		every = min(every, searchEvery)
	}
	return wake.Jitter(every)
}

var errDialing = errors.New("a join is under way")

// dial joins an address, unless that is under way or has succeeded since the last full round.
func (c *joiner) dial(addr string) error {
	c.mu.Lock()
	busy, done := c.dialing[addr], c.joined[addr]
	if !busy && !done {
		c.dialing[addr] = true
	}
	c.mu.Unlock()
	switch {
	case done:
		return nil
	case busy:
		return errDialing
	}
	err := c.gossip.join(addr)
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.dialing, addr)
	if err == nil {
		c.joined[addr] = true
	}
	return err
}

func (c *joiner) resolveSeed(ctx context.Context, s seed) ([]string, error) {
	if ip := net.ParseIP(s.host); ip != nil {
		return []string{net.JoinHostPort(ip.String(), s.port)}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	ips, err := c.gossip.lookup(ctx, s.host)
	if err != nil {
		return nil, fmt.Errorf("look up seed %s: %w", s, err)
	}
	addrs := make([]string, len(ips))
	for i, ip := range ips {
		addrs[i] = net.JoinHostPort(ip, s.port)
	}
	return addrs, nil
}

func (s *joiner) outcome() outcome {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}

// tried reports whether all that this node knew of at its start were asked.
func (c *joiner) tried() bool { return c.outcome() != untried }

// givenUp reports whether a node that has not joined has waited long enough for a peer.
func (c *joiner) givenUp(since time.Time) bool {
	return c.tried() && (!c.p.seeded() || c.p.StartAlone || time.Since(since) >= patience)
}

// round is one attempt to join. It resolves all seeds and dials their addresses at once, so that one that does not answer costs no time.
type round struct {
	c *joiner
	// A full round also asks some members and some lost nodes. Any other asks only addresses that are new.
	first, full bool
	group       sync.WaitGroup

	mu      sync.Mutex
	members int
	outcome outcome
	// seedErr and lostErr say why a seed and a lost node were not joined.
	seedErr, lostErr error
}

func (r *round) run(ctx context.Context) {
	c := r.c
	if r.full {
		c.mu.Lock()
		clear(c.joined)
		c.mu.Unlock()
		r.askLost()
	}
	for _, i := range rand.Perm(len(c.seeds)) {
		r.group.Go(func() { r.askSeed(ctx, c.seeds[i]) })
	}
	r.group.Wait()
	if ctx.Err() != nil {
		return
	}
	r.report()
	c.mu.Lock()
	news := c.last != r.outcome && (r.first || c.last != untried)
	if news {
		c.last = r.outcome
	}
	c.mu.Unlock()
	if news {
		c.changed.Send()
	}
}

func (r *round) askLost() {
	some := firstLost
	switch {
	case r.first:
		some = allLost
	case r.c.contact.joined():
		some = laterLost
	}
	for _, addr := range r.c.lost.pick(some, time.Now()) {
		r.group.Go(func() {
			if err := r.c.dial(addr); err != nil && !errors.Is(err, errDialing) {
				r.mu.Lock()
				defer r.mu.Unlock()
				r.lostErr = err
			}
		})
	}
}

func (r *round) askSeed(ctx context.Context, s seed) {
	addrs, err := r.c.resolveSeed(ctx, s)
	if err != nil {
		r.note(noRecords, err)
		return
	}
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	members, unknown := r.c.roster.present(), 0
	for _, addr := range addrs {
		switch {
		case addr == r.c.gossip.addr:
			r.note(onlySelf, ErrOnlySelf)
			continue
		case slices.Contains(members, addr) && r.c.contact.joined():
			if r.note(others, nil); !r.mayAskMember() {
				continue
			}
		default:
			if unknown++; unknown > maxUnknown {
				continue
			}
		}
		r.group.Go(func() {
			err := r.c.dial(addr)
			if errors.Is(err, ErrOnlySelf) || err != nil && slices.Contains(addrs, r.c.gossip.addr) && r.c.gossip.otherFamily(addr) {
				r.note(onlySelf, ErrOnlySelf)
				return
			}
			r.note(others, err)
		})
	}
}

func (r *round) mayAskMember() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.members++
	return r.full && r.members <= maxMembers
}

// note keeps the lowest outcome and its error, which says most.
func (r *round) note(o outcome, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if errors.Is(err, errDialing) {
		err = nil // the round that dials reports it
	}
	if o < r.outcome || o == r.outcome && err != nil {
		r.outcome, r.seedErr = o, err
	}
}

// report keeps and logs why the round came to nothing.
func (r *round) report() {
	c, err := r.c, r.seedErr
	if !c.p.seeded() {
		err = r.lostErr
	}
	if err == nil {
		return
	}
	c.contact.setJoinError(err)
	switch {
	case c.contact.joined():
	case errors.Is(err, ErrOnlySelf) && c.p.seeded():
		c.lines.Info("alone", "the seeds lead to this node only, still looking for others")
	case c.p.seeded() || errors.Is(err, errElsewhere):
		c.lines.Warn("join", "no peer answers yet, still trying", "err", err.Error())
	default: // it was split once, and may be meant to be by itself again
		c.lines.Debug("join", "no peer of the last run answers, still trying for an hour", "err", err.Error())
	}
}
