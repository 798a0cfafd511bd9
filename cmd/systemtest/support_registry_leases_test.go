//go:build linux

package systemtest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/registry"
)

// leaseHolders simulates instances of external services. Each renews its lease through any gateway that accepts the request.
type leaseHolders struct {
	*registryCluster
	interval time.Duration
	ttl      int
	all      []*leaseHolder
	// slots limits the concurrent renewals.
	slots   chan struct{}
	stopped chan struct{}
	done    sync.WaitGroup
}

// leaseHolder is one simulated instance.
type leaseHolder struct {
	service, id string
	// alwaysPuts makes the instance repeat its PUT. Otherwise it sends heartbeats while the registry has its lease.
	alwaysPuts bool
	stop       chan struct{}
	done       chan struct{}

	mu sync.Mutex
	// registeredAt is the time of the first accepted request, and stoppedAt the time when stopSome ended the instance. Both are zero
	// before.
	registeredAt, stoppedAt time.Time
	// longestGap is the longest time between two accepted renewals. lastRenewal is the time of the latest.
	longestGap  time.Duration
	lastRenewal time.Time
}

func (l *leaseHolder) key() string { return l.service + "/" + l.id }

// lifetime returns since when the instance must be listed, and since when it need not be.
func (l *leaseHolder) lifetime() (taken, left time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.registeredAt, l.stoppedAt
}

// startLeaseHolders starts three instances for each service, spread evenly over the renewal interval.
func startLeaseHolders(t *testing.T, r *registryCluster, services, ttl int, beat time.Duration) *leaseHolders {
	t.Helper()
	h := &leaseHolders{registryCluster: r, interval: beat, ttl: ttl, slots: make(chan struct{}, 48), stopped: make(chan struct{})}
	for i := range services * 3 {
		l := &leaseHolder{service: fmt.Sprintf("svc-%04d", i/3), id: fmt.Sprint(i % 3), alwaysPuts: i%2 == 0, stop: make(chan struct{}), done: make(chan struct{})}
		h.all = append(h.all, l)
	}
	for i, l := range h.all {
		phase := beat * time.Duration(i) / time.Duration(len(h.all))
		h.done.Go(func() { h.run(l, phase) })
	}
	t.Cleanup(h.stopAll)
	return h
}

// stopAll stops all instances without deregistering them.
func (h *leaseHolders) stopAll() {
	select {
	case <-h.stopped:
	default:
		close(h.stopped)
	}
	h.done.Wait()
}

func (h *leaseHolders) run(l *leaseHolder, phase time.Duration) {
	defer close(l.done)
	if !h.sleep(l, phase) {
		return
	}
	tick := time.NewTicker(h.interval)
	defer tick.Stop()
	revision := ""
	for {
		for !h.renew(l, &revision) {
			if !h.sleep(l, 50*time.Millisecond) {
				return
			}
		}
		select {
		case <-tick.C:
		case <-l.stop:
			return
		case <-h.stopped:
			return
		}
	}
}

// sleep waits for d, and reports whether the instance should go on.
func (h *leaseHolders) sleep(l *leaseHolder, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-l.stop:
	case <-h.stopped:
	}
	return false
}

// renew tries the gateways in random order, and reports whether one has accepted the renewal.
func (h *leaseHolders) renew(l *leaseHolder, revision *string) bool {
	h.slots <- struct{}{}
	defer func() { <-h.slots }()
	for _, i := range rand.Perm(len(h.urls)) {
		at := h.url(i)
		if at == "" {
			continue
		}
		code := 404
		if path := at + instancePath(l.service, l.id); !l.alwaysPuts && *revision != "" {
			code = h.send(http.MethodPost, path+"/heartbeat?revision="+*revision, "", nil)
		}
		if code == 404 { // this node does not have the lease, so register in full
			var lease registry.Lease
			code = h.send(http.MethodPut, at+instancePath(l.service, l.id), leaseBody(l.id, h.ttl), &lease)
			*revision = lease.Revision
		}
		if code == 200 {
			l.recordRenewal()
			return true
		}
	}
	return false
}

func (l *leaseHolder) recordRenewal() {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if l.registeredAt.IsZero() {
		l.registeredAt, l.lastRenewal = now, now
	}
	l.longestGap, l.lastRenewal = max(l.longestGap, now.Sub(l.lastRenewal)), now
}

// stopSome stops some instances, and deregisters them if goodbye is true.
func (h *leaseHolders) stopSome(goodbye bool, some ...*leaseHolder) {
	for _, l := range some {
		close(l.stop)
	}
	for _, l := range some {
		<-l.done
		for goodbye && !h.deregister(l) {
			<-time.After(50 * time.Millisecond) // as a client would
		}
		l.mu.Lock()
		l.stoppedAt = time.Now()
		l.mu.Unlock()
	}
}

func (h *leaseHolders) deregister(l *leaseHolder) bool {
	for _, i := range rand.Perm(len(h.urls)) {
		if at := h.url(i); at != "" && h.send(http.MethodDelete, at+instancePath(l.service, l.id), "", nil) == 204 {
			return true
		}
	}
	return false
}

// leaseObserver polls each registry node, and compares its list with the instances that are alive.
type leaseObserver struct {
	*leaseHolders
	every   time.Duration
	stopped chan struct{}
	done    sync.WaitGroup

	mu sync.Mutex
	// missing is the longest time that a node did not list a live instance. lingering is the longest time that it listed a stopped
	// one.
	missing, lingering           time.Duration
	missingLease, lingeringLease string
	polls                        int
	pollErrors                   []string
}

func startObserver(t *testing.T, h *leaseHolders, every time.Duration) *leaseObserver {
	t.Helper()
	o := &leaseObserver{leaseHolders: h, every: every, stopped: make(chan struct{})}
	for i := range h.urls {
		o.done.Go(func() { o.watch(i) })
	}
	t.Cleanup(o.stop)
	return o
}

func (o *leaseObserver) stop() {
	select {
	case <-o.stopped:
	default:
		close(o.stopped)
	}
	o.done.Wait()
}

func (o *leaseObserver) watch(node int) {
	tick := time.NewTicker(o.every)
	defer tick.Stop()
	misses, last := make(map[string]time.Time), ""
	for {
		at := o.url(node)
		if at != last { // a node that was started again has missed nothing yet
			misses, last = make(map[string]time.Time), at
		}
		if at != "" {
			o.poll(node, at, misses)
		}
		select {
		case <-tick.C:
		case <-o.stopped:
			return
		}
	}
}

func (o *leaseObserver) poll(node int, at string, misses map[string]time.Time) {
	began := time.Now()
	left := make(map[string]time.Time)
	var living []*leaseHolder
	for _, l := range o.all {
		if since, until := l.lifetime(); !until.IsZero() {
			left[l.key()] = until
		} else if !since.IsZero() {
			living = append(living, l)
		}
	}
	there, err := o.leases(at)
	o.mu.Lock()
	defer o.mu.Unlock()
	if err != nil {
		if o.url(node) == at { // otherwise the node was killed meanwhile
			o.pollErrors = append(o.pollErrors, err.Error())
		}
		return
	}
	o.polls++
	for key, until := range left {
		if _, is := there[key]; is && began.Sub(until) > o.lingering {
			o.lingering, o.lingeringLease = began.Sub(until), fmt.Sprintf("%s on r%d", key, node+1)
		}
	}
	for _, l := range living {
		_, is := there[l.key()]
		if _, until := l.lifetime(); is || !until.IsZero() {
			delete(misses, l.key())
			continue
		}
		if misses[l.key()].IsZero() {
			misses[l.key()] = began
		}
		if d := began.Sub(misses[l.key()]); d > o.missing {
			o.missing, o.missingLease = d, fmt.Sprintf("%s on r%d", l.key(), node+1)
		}
	}
}

// awaitAgreement waits until all nodes list exactly the live instances, and returns how long that took.
func (o *leaseObserver) awaitAgreement(timeout time.Duration) time.Duration {
	o.t.Helper()
	var living []string
	for _, l := range o.all {
		if _, until := l.lifetime(); until.IsZero() {
			living = append(living, l.key())
		}
	}
	slices.Sort(living)
	began := time.Now()
	for why := o.describeDifference(living); why != ""; why = o.describeDifference(living) {
		require.Less(o.t, time.Since(began), timeout, why)
		<-time.After(20 * time.Millisecond)
	}
	return time.Since(began)
}

// describeDifference returns how the nodes' lists differ from each other or from the live instances, or "" if they do not.
func (o *leaseObserver) describeDifference(living []string) string {
	first, err := o.leases(o.url(0))
	if err != nil {
		return err.Error()
	}
	if got := slices.Sorted(maps.Keys(first)); !slices.Equal(got, living) {
		return fmt.Sprintf("r1 lists %d, and %d live: %v", len(got), len(living), slices.DeleteFunc(append(got, living...), func(key string) bool {
			_, is := first[key]
			return is && slices.Contains(living, key)
		}))
	}
	for i := 1; i < len(o.urls); i++ {
		other, err := o.leases(o.url(i))
		if err != nil {
			return err.Error()
		}
		if !reflect.DeepEqual(first, other) {
			return fmt.Sprintf("r1 lists %v and r%d lists %v", first, i+1, other)
		}
	}
	return ""
}
