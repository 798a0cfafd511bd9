package core

import (
	"context"
	"slices"
	"time"

	"holon/modules/registry"
	"holon/modules/registry/internal/lease"
	"holon/modules/registry/internal/replication"
	"holon/modules/registry/runtime/registryadmin"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/runtime/http/check"
	"holon/transport/status"
)

// Scope is the kind of API key scope that allows registering instances, as in registry:NAME.
const Scope = "registry"

// MayRegister reports whether a caller may register instances of a service. Admins may, and so may API keys that were issued for that
// service. The wildcard scope * is not enough, because registering an instance diverts the service's traffic to it.
func MayRegister(who contract.Principal, service string) bool {
	return who.HasScopeKind(Scope) && who.Covers(Scope, service) || who.Key == "" && who.Admin()
}

// authorize returns PermissionDenied unless the caller may register instances of the service.
func (c *Core) authorize(ctx context.Context, service string) error {
	if MayRegister(contract.PrincipalOf(ctx), service) {
		return nil
	}
	return status.New(status.PermissionDenied, "out_of_scope", "leases of %.64q are for API keys with the scope %s:%.64s, and for admins", service, Scope, service).
		With(status.DetailHint, "ask the operator for a key with that scope")
}

// callerFrom converts the context's principal to a lease.Caller.
func callerFrom(ctx context.Context) lease.Caller {
	who := contract.PrincipalOf(ctx)
	return lease.Caller{Owner: who.Subject, APIKey: who.Key, Admin: who.Key == "" && who.Admin()}
}

// Put creates or renews a lease.
func (c *Core) Put(ctx context.Context, r registry.PutRequest) (registry.Lease, error) {
	if err := c.authorize(ctx, r.Service); err != nil {
		return registry.Lease{}, err
	}
	if c.params.View.IsModule(r.Service) {
		return registry.Lease{}, status.New(status.Conflict, "is_a_module", "%s is a module of this cluster, whose instances register themselves", r.Service).
			With(status.DetailHint, "give the service another name")
	}
	return c.table.Put(callerFrom(ctx), r.Service, r.ID, r.Registration)
}

// Beat renews a lease.
func (c *Core) Beat(ctx context.Context, r registry.BeatRequest) (registry.Lease, error) {
	if err := c.authorize(ctx, r.Service); err != nil {
		return registry.Lease{}, err
	}
	return c.table.Heartbeat(callerFrom(ctx), r.Service, r.ID, r.Revision)
}

// Drop removes a lease, on whichever registry node has it.
func (c *Core) Drop(ctx context.Context, r registry.DropRequest) (registry.Dropped, error) {
	if err := c.authorize(ctx, r.Service); err != nil {
		return registry.Dropped{}, err
	}
	caller := callerFrom(ctx)
	if dropped, err := c.dropLocal(caller, r.Service, r.ID); dropped || err != nil {
		return registry.Dropped{Was: dropped}, err
	}
	// Another node may have accepted the lease and not replicated it yet. If that node is unreachable, the lease stays until it
	// expires.
	req := registry.SyncRequest{Drop: &registry.LeaseName{Service: r.Service, ID: r.ID}}
	if !caller.Admin {
		req.For = caller.Owner
	}
	var out registry.Dropped
	otherOwner := false
	for _, result := range c.replicator.Broadcast(ctx, req) {
		out.Was = out.Was || result.Reply.Dropped
		otherOwner = otherOwner || result.Reply.Anothers
	}
	if otherOwner && !out.Was {
		return out, lease.ErrOtherOwner
	}
	return out, nil
}

// dropLocal removes a lease from this node's table, and reports whether it was there. Instances of modules cannot be dropped.
func (c *Core) dropLocal(caller lease.Caller, service, id string) (bool, error) {
	if c.params.View.IsModule(service) {
		return false, nil
	}
	return c.table.Drop(caller, service, id)
}

// Sync applies the changes and commands that another registry node has sent.
func (c *Core) Sync(_ context.Context, r registry.SyncRequest) (registry.SyncReply, error) {
	c.table.Merge(r.Records)
	reply := registry.SyncReply{Wanted: c.table.MergeHeartbeats(r.Pulses)}
	if r.Drop != nil {
		var err error
		reply.Dropped, err = c.dropLocal(lease.Caller{Owner: r.For, Admin: r.For == ""}, r.Drop.Service, r.Drop.ID)
		reply.Anothers = err != nil
	}
	if r.Release {
		reply.Released = c.table.RemoveOverdue()
	}
	return reply, nil
}

// Fetch returns a page of this node's leases and tombstones to another registry node. The reply also says whether this node has just
// started and may lack leases. Without that warning, the receiver's clients would discard the instances that are missing from the
// list.
func (c *Core) Fetch(_ context.Context, r registry.FetchRequest) (registry.FetchReply, error) {
	reply := replication.ServeFetch(c.table, r)
	reply.Learning, reply.Hears = c.coverage.mayLackLeases(), c.coverage.coveredSeconds()
	return reply, nil
}

// onLeaseChange updates the catalog and the health checker after a lease has changed. A nil state means that the lease was removed. It
// runs under the table's lock.
func (c *Core) onLeaseChange(k lease.Key, state *lease.State) {
	if state == nil {
		c.catalog.Set(k.Service, k.ID, nil)
		c.checker.Forget(k)
		return
	}
	r := state.Registration
	i := &registry.Instance{
		ID: k.ID, Kind: registry.KindLease, Version: r.Version, Address: r.Address, State: "ready", Health: state.Health,
		Dependencies: r.Dependencies, Metadata: r.Metadata, Tags: r.Tags, TTL: r.TTL, Since: state.Since,
	}
	if i.Dependencies == nil {
		i.Dependencies = []string{}
	}
	if state.Overdue {
		i.State = "overdue"
	}
	c.catalog.Set(k.Service, k.ID, i)
	if r.Check == (registry.Check{}) {
		c.checker.Forget(k)
		return
	}
	c.checker.Watch(k, state.Stamp, healthCheckTarget(r), check.Health(state.Health))
}

// healthCheckTarget converts a registration's health check to a check.Target.
func healthCheckTarget(r registry.Registration) check.Target {
	return check.Target{
		Address: r.Address, TLS: registry.Secure(r.Metadata), HTTP: r.Check.HTTP, GRPC: r.Check.GRPC, GRPCService: r.Check.GRPCService,
		Every: time.Duration(r.Check.Every) * time.Second, Rise: r.Check.Rise, Fall: r.Check.Fall,
	}
}

// logExpirySuspension logs that the registry has begun to keep expired leases because most heartbeats stopped, or that it has ceased to
// keep them.
func (c *Core) logExpirySuspension(g lease.ExpiryGuardState) {
	if g.Holding {
		c.params.Log.Error("REGISTRY GUARD HOLDS: most instances of these owners have stopped sending heartbeats. The registry keeps them until the heartbeats are back; "+
			"to remove those that are really gone: holon registry release", "owners", g.Owners[:min(len(g.Owners), maxLoggedNames)], "overdue", g.Overdue, "leases", g.Total)
		return
	}
	c.params.Log.Warn("registry guard has ended: overdue instances are removed again", "overdue", g.Overdue, "leases", g.Total)
}

// logExpired logs the leases that expired because they were not renewed.
func (c *Core) logExpired(keys []lease.Key) {
	c.params.Log.Warn("removed instances whose leases were not renewed", "instances", instanceNamesForLog(keys), "all", len(keys))
}

// instanceNamesForLog returns the names of at most maxLoggedNames instances, for a log message.
func instanceNamesForLog(keys []lease.Key) (names []string) {
	for _, k := range keys[:min(len(keys), maxLoggedNames)] {
		names = append(names, k.Service+"/"+k.ID)
	}
	slices.Sort(names) // Leases that expire together arrive in random order.
	return names
}

// maxLoggedNames is how many instances or owners one log message lists.
const maxLoggedNames = 10

// Release removes, on all registry nodes, the expired leases that were kept because most heartbeats stopped at once.
func (c *Core) Release(ctx context.Context) registryadmin.Released {
	out := registryadmin.Released{Ended: map[string]int{c.params.Node: c.table.RemoveOverdue()}, Unasked: make(map[string]string)}
	for _, result := range c.replicator.Broadcast(ctx, registry.SyncRequest{Release: true}) {
		if result.Err != nil {
			out.Unasked[result.Node] = result.Err.Error()
			continue
		}
		out.Ended[result.Node] = result.Reply.Released
	}
	return out
}

const (
	// revocationInterval is how often the node checks that the API keys and accounts behind its leases still exist.
	revocationInterval = 2 * time.Second
	// revocationTimeout limits each call that checks whether the API keys and accounts behind the leases still exist.
	revocationTimeout = 3 * time.Second
)

// removeRevokedLeases removes the leases of API keys and accounts that no longer exist. Each registry node queries the user module
// itself, so that no node depends on a notification from another.
func (c *Core) removeRevokedLeases(ctx context.Context) {
	for batch := range slices.Chunk(c.table.Holders(), user.MaxGone) {
		var req user.GoneRequest
		for _, l := range batch {
			switch {
			case l.APIKey != "":
				req.APIKeys = append(req.APIKeys, l.APIKey)
			case l.Owner != "" && !(contract.Principal{Subject: l.Owner}).External():
				req.Users = append(req.Users, l.Owner)
			}
		}
		if len(req.APIKeys)+len(req.Users) == 0 {
			continue
		}
		callCtx, cancel := context.WithTimeout(ctx, revocationTimeout)
		reply, err := c.params.FindRevoked(callCtx, req)
		cancel()
		if err != nil { // The leases stay while the user module is unavailable.
			c.params.Log.Debug("API keys of leases not checked", "err", err)
			return
		}
		revoked := make(map[lease.Caller]bool)
		for _, l := range batch {
			if l.APIKey != "" && slices.Contains(reply.APIKeys, l.APIKey) || l.APIKey == "" && slices.Contains(reply.Users, l.Owner) {
				revoked[l] = true
			}
		}
		if ended := c.table.DropRevoked(revoked); len(ended) > 0 {
			c.params.Log.Warn("removed instances, because their API key has ended, or its owner is deleted or suspended", "instances", instanceNamesForLog(ended), "all", len(ended))
		}
	}
}
