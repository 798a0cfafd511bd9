package core

import (
	"context"
	"slices"
	"time"

	"holon/modules/registry"
	"holon/modules/registry/internal/lease"
	"holon/modules/registry/internal/spread"
	"holon/modules/user"
	"holon/transport/check"
	"holon/transport/contract"
	"holon/transport/status"
)

// Scope is the kind of scope that lets an API key lease names.
const Scope = "registry"

// MayLease reports whether a principal may lease a name.
func MayLease(who contract.Principal, service string) bool {
	return who.Holds(Scope) && who.Covers(Scope, service) || who.Key == "" && who.Admin()
}

// may says whether the principal may lease a name: an API key that was issued for it, or an admin. A key for everything that its owner may
// do is none: who leases a name gets its traffic.
func (c *Core) may(ctx context.Context, service string) error {
	if MayLease(contract.PrincipalOf(ctx), service) {
		return nil
	}
	return status.New(status.PermissionDenied, "out_of_scope", "leases of %.64q are for API keys with the scope %s:%.64s, and for admins", service, Scope, service).
		With(status.DetailHint, "holon apikey create --scope registry:NAME makes one")
}

// lessee is the principal as the table knows it.
func lessee(ctx context.Context) lease.Lessee {
	who := contract.PrincipalOf(ctx)
	return lease.Lessee{Owner: who.Subject, Key: who.Key, Admin: who.Key == "" && who.Admin()}
}

// Put takes or renews a lease.
func (c *Core) Put(ctx context.Context, r registry.PutRequest) (registry.Lease, error) {
	if err := c.may(ctx, r.Service); err != nil {
		return registry.Lease{}, err
	}
	if c.params.View.Module(r.Service) {
		return registry.Lease{}, status.New(status.Conflict, "is_a_module", "%s is a module of this cluster, whose instances register themselves", r.Service).
			With(status.DetailHint, "give the service another name")
	}
	return c.table.Put(lessee(ctx), r.Service, r.ID, r.Registration)
}

// Beat renews a lease.
func (c *Core) Beat(ctx context.Context, r registry.BeatRequest) (registry.Lease, error) {
	if err := c.may(ctx, r.Service); err != nil {
		return registry.Lease{}, err
	}
	return c.table.Beat(lessee(ctx), r.Service, r.ID, r.Revision)
}

// Drop ends a lease.
func (c *Core) Drop(ctx context.Context, r registry.DropRequest) (registry.Dropped, error) {
	if err := c.may(ctx, r.Service); err != nil {
		return registry.Dropped{}, err
	}
	who := lessee(ctx)
	if was, err := c.drop(who, r.Service, r.ID); was || err != nil {
		return registry.Dropped{Was: was}, err
	}
	// Whoever took it has perhaps not told yet. Where one cannot be asked, the lease lives on until its time is over.
	ask := registry.SyncRequest{Drop: &registry.LeaseName{Service: r.Service, ID: r.ID}}
	if !who.Admin {
		ask.For = who.Owner
	}
	var out registry.Dropped
	anothers := false
	for _, a := range c.spreader.Ask(ctx, ask) {
		out.Was = out.Was || a.Reply.Dropped
		anothers = anothers || a.Reply.Anothers
	}
	if anothers && !out.Was {
		return out, lease.ErrAnothers
	}
	return out, nil
}

// drop ends a lease that this node knows of, and reports whether it did. Instances of modules are nobody's to end.
func (c *Core) drop(by lease.Lessee, service, id string) (bool, error) {
	if c.params.View.Module(service) {
		return false, nil
	}
	return c.table.Drop(by, service, id)
}

// Sync takes what another registry node tells.
func (c *Core) Sync(_ context.Context, r registry.SyncRequest) (registry.SyncReply, error) {
	c.table.Merge(r.Records)
	reply := registry.SyncReply{Wanted: c.table.Hear(r.Pulses)}
	if r.Drop != nil {
		var err error
		reply.Dropped, err = c.drop(lease.Lessee{Owner: r.For, Admin: r.For == ""}, r.Drop.Service, r.Drop.ID)
		reply.Anothers = err != nil
	}
	if r.Release {
		reply.Released = c.table.Release()
	}
	return reply, nil
}

// Fetch tells another registry node all there is. One that is learning does not know that: whoever took its word would have
// those who follow forget the rest. What it does know, it tells the other unasked.
func (c *Core) Fetch(_ context.Context, r registry.FetchRequest) (registry.FetchReply, error) {
	reply := spread.Fetch(c.table, r)
	reply.Learning, reply.Hears = c.hearing.isLearning(), c.hearing.hears()
	return reply, nil
}

// changed shows what has become of a lease.
func (c *Core) changed(k lease.Key, now *lease.State) {
	if now == nil {
		c.catalog.Set(k.Service, k.ID, nil)
		c.checker.Forget(k)
		return
	}
	r := now.Registration
	i := &registry.Instance{
		ID: k.ID, Kind: registry.KindLease, Version: r.Version, Address: r.Address, State: "ready", Health: now.Health,
		Dependencies: r.Dependencies, Metadata: r.Metadata, Tags: r.Tags, TTL: r.TTL, Since: now.Since,
	}
	if i.Dependencies == nil {
		i.Dependencies = []string{}
	}
	if now.Overdue {
		i.State = "overdue"
	}
	c.catalog.Set(k.Service, k.ID, i)
	if r.Check == (registry.Check{}) {
		c.checker.Forget(k)
		return
	}
	c.checker.Watch(k, now.Stamp, target(r), check.Health(now.Health))
}

// target is how an instance is asked that has a check.
func target(r registry.Registration) check.Target {
	return check.Target{
		Address: r.Address, TLS: registry.Secure(r.Metadata), HTTP: r.Check.HTTP, GRPC: r.Check.GRPC, GRPCService: r.Check.GRPCService,
		Every: time.Duration(r.Check.Every) * time.Second, Rise: r.Check.Rise, Fall: r.Check.Fall,
	}
}

// told says loudly what the guard does.
func (c *Core) told(g lease.GuardState) {
	if g.Holding {
		c.params.Log.Error("REGISTRY GUARD HOLDS: most instances of these owners have stopped sending heartbeats. The registry keeps them until the heartbeats are back; "+
			"to remove those that are really gone: holon registry release", "owners", g.Owners[:min(len(g.Owners), maxNamed)], "overdue", g.Overdue, "leases", g.Total)
		return
	}
	c.params.Log.Warn("registry guard has ended: overdue instances are removed again", "overdue", g.Overdue, "leases", g.Total)
}

// ended says which leases have ended because nobody renewed them.
func (c *Core) ended(keys []lease.Key) {
	c.params.Log.Warn("removed instances whose leases were not renewed", "instances", named(keys), "all", len(keys))
}

// named are instances as a line of the log has them.
func named(keys []lease.Key) (names []string) {
	for _, k := range keys[:min(len(keys), maxNamed)] {
		names = append(names, k.Service+"/"+k.ID)
	}
	slices.Sort(names) // those that end together come in any order
	return names
}

// maxNamed is how many instances or owners a line of the log names.
const maxNamed = 10

// Release ends the leases that the guards keep, on all registry nodes.
func (c *Core) Release(ctx context.Context) registry.Released {
	out := registry.Released{Ended: map[string]int{c.params.Node: c.table.Release()}, Unasked: make(map[string]string)}
	for _, a := range c.spreader.Ask(ctx, registry.SyncRequest{Release: true}) {
		if a.Err != nil {
			out.Unasked[a.Node] = a.Err.Error()
			continue
		}
		out.Ended[a.Node] = a.Reply.Released
	}
	return out
}

const (
	// askEvery is the time between two questions whether those who have leases may still have them.
	askEvery = 2 * time.Second
	// askPatience bounds such a question.
	askPatience = 3 * time.Second
)

// dismissGone ends the leases of API keys and accounts that are there no more. Each registry node asks for itself, so none depends
// on being told by another.
func (c *Core) dismissGone(ctx context.Context) {
	for some := range slices.Chunk(c.table.Lessees(), user.MaxGone) {
		var ask user.GoneRequest
		for _, l := range some {
			switch {
			case l.Key != "":
				ask.APIKeys = append(ask.APIKeys, l.Key)
			case l.Owner != "" && !(contract.Principal{Subject: l.Owner}).External():
				ask.Users = append(ask.Users, l.Owner)
			}
		}
		if len(ask.APIKeys)+len(ask.Users) == 0 {
			continue
		}
		call, cancel := context.WithTimeout(ctx, askPatience)
		reply, err := c.params.Gone(call, ask)
		cancel()
		if err != nil { // while nobody can tell, what was so is so
			c.params.Log.Debug("API keys of leases not checked", "err", err)
			return
		}
		gone := make(map[lease.Lessee]bool)
		for _, l := range some {
			if l.Key != "" && slices.Contains(reply.APIKeys, l.Key) || l.Key == "" && slices.Contains(reply.Users, l.Owner) {
				gone[l] = true
			}
		}
		if ended := c.table.Dismiss(gone); len(ended) > 0 {
			c.params.Log.Warn("removed instances, because their API key or its owner no longer exists", "instances", named(ended), "all", len(ended))
		}
	}
}
