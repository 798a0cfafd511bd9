package acme

import (
	"cmp"
	"context"
	"crypto"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"sync"
	"time"

	"holon/modules/gateway"
	"holon/transport/wake"
	"holon/transport/web"
)

const (
	// often is the time between two rounds while a certificate is missing or due, seldom otherwise.
	often, seldom = time.Second, 10 * time.Second
	// orderTimeout bounds an order.
	orderTimeout = 2 * time.Minute
	// together is how many orders are made at once.
	together = 4
	// retryHint tells an operator how to end a backoff.
	retryHint = "when you have mended the cause, holon routes reload or SIGHUP tries again at once"
)

// Params are what a keeper needs.
type Params struct {
	// Hosts are those to get certificates for; without any a keeper does nothing.
	Hosts []string
	// Directory is the issuer's address: certificates of another one are not used.
	Directory string
	Issuer    Issuer
	// File is the certificate that goes first, nil for none.
	File *web.Certificate
	// FilePath is where File was loaded from.
	FilePath string
	// DataDir is the node's data dir, which other gateways may share.
	DataDir string
	// Wait is how long a client may wait for the first certificate of a host.
	Wait time.Duration
	// Self is the node's name.
	Self string
	// Others returns the other gateways that are alive, and whether clients reach this one yet.
	Others func() (names []string, serving bool)
	// Ask asks another gateway for what it has.
	Ask func(ctx context.Context, node string, r gateway.CertificatesRequest) (gateway.CertificatesReply, error)
	// Port returns where the public port is, for people.
	Port func() string
	Log  *slog.Logger
}

// Keeper has the certificates of the public port, and gets new ones while it runs.
type Keeper struct {
	p     Params
	shelf shelf

	group  sync.WaitGroup
	cancel context.CancelFunc
	// ended is closed when nobody is to wait any more.
	ended chan struct{}
	// retry is told when an operator wants failed orders to be made again.
	retry chan struct{}

	gossip gossip

	mu      sync.Mutex
	account *account
	names   map[string]*name
}

// name is a host with its certificate, nil before the first one.
type name struct {
	host string
	pair *pair
	// came is closed when the first certificate is there.
	came chan struct{}
	// ordering says that this gateway has an order under way, for which the issuer is to see proof once there is one.
	ordering bool
	proof    *pair
	renewal  renewal
	// backoff is a copy of the one on the shelf, unless it is unsaved.
	backoff backoff
	unsaved bool
}

// New returns a keeper that has nothing before Start.
func New(p Params) *Keeper {
	k := &Keeper{p: p, shelf: newShelf(p.DataDir, p.Directory), names: make(map[string]*name)}
	k.ended, k.retry, k.gossip.asking = make(chan struct{}), make(chan struct{}, 1), make(chan struct{}, 1)
	for _, host := range p.Hosts {
		k.names[host] = &name{host: host, came: make(chan struct{})}
	}
	return k
}

// Start takes up what was there at the last stop, and begins to get what is missing.
func (k *Keeper) Start(ctx context.Context) error {
	ctx, k.cancel = context.WithCancel(context.WithoutCancel(ctx))
	if len(k.names) == 0 {
		return nil
	}
	if err := k.restore(); err != nil {
		return fmt.Errorf("read the certificates in %s: %w", k.shelf, err)
	}
	k.p.Log.Info("certificates come from an issuer", "hosts", k.p.Hosts, "issuer", k.p.Directory, "hint", wayIn(k.p.Port()))
	if kind := temporary(k.p.DataDir); kind != "" {
		k.p.Log.Warn("the certificates are in temporary storage: when it is lost and no other gateway runs, new ones are ordered", "data_dir", k.p.DataDir,
			"storage", kind, "hint", "put the data dir on a volume that lasts; Let's Encrypt issues only five certificates a week for one name")
	}
	for _, s := range k.States() {
		if s.Fault != "" && time.Until(s.NextOrder) > 0 {
			k.p.Log.Warn("the next order of a certificate waits, because the last one failed", "host", s.Hosts[0], "err", s.Fault, "next_try", s.NextOrder, "retry", retryHint)
		}
	}
	k.group.Go(func() { k.run(ctx) })
	return nil
}

// Stop ends an order that is under way.
func (k *Keeper) Stop() {
	k.cancel()
	close(k.ended)
	k.group.Wait()
}

// Retry ends the backoff of all hosts, as far as the issuer's Retry-After allows. It does not wait for the orders.
func (k *Keeper) Retry() { wake.Notify(k.retry) }

// restore reads the shelf. What is damaged is ordered again.
func (k *Keeper) restore() error {
	var err error
	if k.account, err = k.shelf.account(); unreadable(err) {
		return err
	} else if err != nil {
		k.p.Log.Warn("the account at the issuer is lost, creating a new one", "file", k.shelf.path(accountFile), "err", err)
	}
	for host, n := range k.names {
		switch p, err := k.shelf.pair(host); {
		case unreadable(err):
			return err
		case err != nil:
			k.p.Log.Warn("a certificate is lost, requesting a new one", "file", k.shelf.path(host), "err", err)
		case p != nil:
			n.has(p)
		}
	}
	for _, old := range k.shelf.allFormer(k.p.DataDir, k.p.Self) {
		k.adopt(old)
	}
	for host, n := range k.names {
		if n.pair != nil {
			k.keepFormer(host, n.pair.text)
		}
	}
	k.refresh()
	return nil
}

// adopt copies the account from the shelf of an earlier release, if there is none yet, and each newer certificate. The originals
// stay, for a node that goes back to that release. What cannot be read there is skipped.
func (k *Keeper) adopt(old shelf) {
	if a, _ := old.account(); a != nil && k.account == nil {
		k.account = a
		k.keep(accountFile, a.text)
	}
	for host, n := range k.names {
		if p, _ := old.pair(host); p != nil && p.replaces(n.pair) {
			n.has(p)
			k.keep(host, p.text)
		}
	}
}

func unreadable(err error) bool {
	_, is := errors.AsType[*fs.PathError](err)
	return is
}

// refresh takes over what other gateways of the data dir have put on the shelf. What cannot be read changes nothing.
func (k *Keeper) refresh() {
	a, _ := k.shelf.account()
	k.mu.Lock()
	k.account = cmp.Or(k.account, a)
	k.mu.Unlock()
	for host, n := range k.names {
		p, _ := k.shelf.pair(host)
		k.mu.Lock()
		if p != nil && p.replaces(n.pair) {
			n.has(p)
			k.keepFormer(host, p.text)
			k.p.Log.Info("new certificate in use", "audit", "certificate", "host", host, "file", k.shelf.path(host), "until", p.until())
		}
		if !n.unsaved {
			n.backoff = k.shelf.backoff(host, n.pair)
		}
		k.mu.Unlock()
	}
}

// has gives a name its certificate. Who calls it has the lock, or is alone.
func (n *name) has(p *pair) {
	if n.pair == nil {
		close(n.came)
	}
	n.pair, n.renewal, n.backoff, n.unsaved = p, renewal{}, backoff{}, false
}

// delay sets and saves the backoff of a name. The caller has the lock.
func (k *Keeper) delay(n *name, b backoff) {
	err := k.shelf.writeBackoff(n.host, n.pair, b)
	if n.backoff, n.unsaved = b, err != nil; n.unsaved {
		k.p.Log.Warn("could not save the time of the next order: the next start orders at once", "file", k.shelf.backoffPath(n.host), "err", err)
	}
}

// lift does what Retry asks for.
func (k *Keeper) lift() {
	k.refresh()
	k.mu.Lock()
	defer k.mu.Unlock()
	for host, n := range k.names {
		now := time.Now()
		if !n.backoff.Next.After(now) {
			continue
		}
		k.delay(n, n.backoff.lifted(now))
		if n.backoff.Fault != "" {
			k.p.Log.Info("ordering a certificate again, as soon as the issuer allows", "host", host, "next_try", n.backoff.Next)
		}
	}
}

// keep puts something on the shelf. A keeper without goes on: it lacks it only after the next start.
func (k *Keeper) keep(what string, text []byte) {
	if err := k.shelf.write(what, text); err != nil {
		k.p.Log.Warn("could not save a certificate: the next start requests a new one", "file", k.shelf.path(what), "err", err)
	}
	k.keepFormer(what, text)
}

// keepFormer updates the shelf that this node has from an earlier release, if it has one. So the node can go back to that release
// without an order.
func (k *Keeper) keepFormer(what string, text []byte) {
	old := k.shelf.former(k.p.DataDir, k.p.Self)
	if err := old.update(what, text); err != nil {
		k.p.Log.Warn("could not save the copy of a certificate that earlier releases read", "file", old.path(what), "err", err)
	}
}

func (k *Keeper) run(ctx context.Context) {
	for {
		wait := seldom
		if soon := k.round(ctx); soon || k.lacks() {
			wait = often
		}
		select {
		case <-time.After(wait):
		case <-k.retry:
			k.lift()
		case <-ctx.Done():
			return
		}
	}
}

// round hears what others have, and orders what is then missing where that is this gateway's to do. It reports whether
// something is left to do.
func (k *Keeper) round(ctx context.Context) (soon bool) {
	others, serving := k.p.Others()
	if !serving {
		return true // the issuer would knock in vain, and a node may be ready a moment before it knows of the others
	}
	if k.lacks() {
		k.refresh()
	}
	endTurn := k.gossip.turn()
	heard := k.ask(ctx, others)
	endTurn()
	if !heard.enough {
		return false
	}
	if len(k.hosts(heard, (*name).due)) > 0 {
		if unlock, ok := k.shelf.lock(); ok {
			k.refresh() // the last holder of the lock may have ordered them
			each(ctx, k.hosts(heard, (*name).due), k.order)
			unlock()
		}
	}
	each(ctx, k.hosts(heard, (*name).pollDue), k.poll)
	return len(k.hosts(heard, (*name).due)) > 0
}

// each calls do for a few hosts at a time, until the context ends.
func each(ctx context.Context, hosts []string, do func(context.Context, string)) {
	for some := range slices.Chunk(hosts, together) {
		if ctx.Err() != nil {
			return
		}
		var calls sync.WaitGroup
		for _, host := range some {
			calls.Go(func() { do(ctx, host) })
		}
		calls.Wait()
	}
}

// lacks reports whether a host has no certificate at all.
func (k *Keeper) lacks() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, n := range k.names {
		if n.pair == nil && !k.covered(n.host) {
			return true
		}
	}
	return false
}

// hosts are those that this gateway orders for and that something is due for now, in the order of the settings.
func (k *Keeper) hosts(h heard, due func(*name, time.Time) bool) (hosts []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, host := range k.p.Hosts {
		if due(k.names[host], time.Now()) && !k.covered(host) && !h.leaves(host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// due reports whether a certificate is to be ordered.
func (n *name) due(now time.Time) bool {
	return !now.Before(n.backoff.Next) && (n.pair == nil || !now.Before(n.renewal.due(n.pair.Leaf)))
}

// pollDue reports whether the issuer is to be asked for the window. Nobody may ask about an expired certificate.
func (n *name) pollDue(now time.Time) bool {
	return n.pair != nil && now.Before(n.pair.until()) && !now.Before(n.renewal.poll)
}

// poll asks the issuer when the certificate of a host is to be renewed.
func (k *Keeper) poll(ctx context.Context, host string) {
	within, done := context.WithTimeout(ctx, windowTimeout)
	defer done()
	n := k.names[host]
	p, _ := k.now(n)
	w, err := k.p.Issuer.Window(within, p.Leaf)
	k.mu.Lock()
	defer k.mu.Unlock()
	if n.pair != p || ctx.Err() != nil {
		return
	}
	before := n.renewal.due(p.Leaf)
	n.renewal.update(time.Now(), w)
	switch due := n.renewal.due(p.Leaf); {
	case err != nil:
		k.p.Log.Warn("the issuer did not say when to renew a certificate", "host", host, "err", err, "renewal", due, "next_try", n.renewal.poll)
	case !due.Equal(before):
		k.p.Log.Info("the issuer has set the time to renew a certificate", "host", host, "renewal", due, "explanation", w.Explanation)
	}
}

// covered reports whether the file's certificate is for a host.
func (k *Keeper) covered(host string) bool {
	return k.p.File != nil && k.p.File.Leaf().VerifyHostname(host) == nil
}

func (k *Keeper) order(ctx context.Context, host string) {
	within, done := context.WithTimeout(ctx, orderTimeout)
	defer done()
	n := k.names[host]
	k.mu.Lock()
	n.ordering = true
	before := n.backoff
	k.delay(n, before.begun(time.Now()))
	k.mu.Unlock()
	p, err := k.ordered(within, host)
	k.mu.Lock()
	defer k.mu.Unlock()
	n.ordering, n.proof = false, nil
	switch {
	case err == nil:
		n.has(p)
		k.keep(host, p.text)
		k.delay(n, succeeded(time.Now(), p.until()))
		k.p.Log.Info("new certificate in use", "audit", "certificate", "host", host, "issuer", k.p.Directory, "until", p.until())
	case ctx.Err() == nil:
		k.delay(n, before.failed(time.Now(), err))
		attrs := []any{"host", host, "err", err, "next_try", n.backoff.Next, "retry", retryHint}
		if hint := advice(err, k.p.Port()); hint != "" {
			attrs = append(attrs, "hint", hint)
		}
		if n.pair != nil {
			attrs = append(attrs, "old_one_ends", n.pair.until())
		}
		k.p.Log.Warn("no new certificate", attrs...)
	}
}

// ordered gets a certificate and looks whether it is what was asked for.
func (k *Keeper) ordered(ctx context.Context, host string) (*pair, error) {
	a, err := k.accountKey()
	if err != nil {
		return nil, fmt.Errorf("make a key for the account: %w", err)
	}
	c, err := k.p.Issuer.Order(ctx, a, host, func(proof tls.Certificate) error {
		p, err := newPair(proof)
		k.mu.Lock()
		defer k.mu.Unlock()
		k.names[host].proof = p
		return err
	})
	if err != nil {
		return nil, err
	}
	p, err := newPair(c)
	if err == nil {
		err = p.Leaf.VerifyHostname(host)
	}
	if err != nil {
		return nil, fmt.Errorf("the issuer sent an unusable answer: %w", err)
	}
	return p, nil
}

// accountKey returns the key of the account at the issuer, a new one where there is none.
func (k *Keeper) accountKey() (crypto.Signer, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.account == nil {
		a, err := newAccount()
		if err != nil {
			return nil, err
		}
		k.account = a
		k.keep(accountFile, a.text)
	}
	return k.account.key, nil
}

// States returns the status of the certificate file, if there is one, and then of each host that the file does not cover, in the order
// of the settings.
func (k *Keeper) States() (all []gateway.Certificate) {
	if k.p.File != nil {
		leaf := k.p.File.Leaf()
		all = append(all, gateway.Certificate{Hosts: leaf.DNSNames, File: k.p.FilePath, Until: leaf.NotAfter})
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, host := range k.p.Hosts {
		n := k.names[host]
		if k.covered(host) {
			continue
		}
		s := gateway.Certificate{Hosts: []string{host}}
		if n.pair != nil {
			s.Until = n.pair.until()
		}
		if n.backoff.Fault != "" {
			s.Fault, s.NextOrder = n.backoff.Fault, n.backoff.Next
		}
		all = append(all, s)
	}
	return all
}
