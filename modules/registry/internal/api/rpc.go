// Package api connects the registry's core to holon's transports. It is internal machinery.
//
// rpc.go has the handlers and the client for calls. web.go, leases.go and prometheus.go have the HTTP routes, which run on the gateway
// and use that client. access.go has the checks of who may read the registry, and of the addresses that may be registered.
package api

import (
	"context"

	"holon/modules"
	"holon/modules/registry"
	"holon/modules/registry/internal/core"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/dispatch"
)

// Methods returns the RPC handlers for the registry's methods on one node.
func Methods(c *core.Core, n modules.Node, policy ReadPolicy) []rpc.Handler {
	put := func(ctx context.Context, r registry.PutRequest) (registry.Lease, error) {
		if err := rejectOwnPort(ctx, n.Ports, r); err != nil {
			return registry.Lease{}, err
		}
		return c.Put(ctx, r)
	}
	return []rpc.Handler{
		rpc.Handle(registry.List, checkReadAccessAtRegistry(policy, func(r registry.ListRequest) bool { return r.Public }, c.List)),
		rpc.Handle(registry.Get, checkReadAccessAtRegistry(policy, func(r registry.GetRequest) bool { return r.Public }, c.Get)),
		rpc.Handle(registry.Nodes, checkReadAccessAtRegistry(policy, func(r registry.NodesRequest) bool { return r.Public }, c.Nodes)),
		rpc.Handle(registry.Graph, checkReadAccessAtRegistry(policy, func(r registry.GraphRequest) bool { return r.Public }, c.Graph)),
		rpc.Handle(registry.Put, put), rpc.Handle(registry.Beat, c.Beat),
		rpc.Handle(registry.Drop, c.Drop), rpc.Handle(registry.Changes, c.Changes), rpc.Handle(registry.Sync, c.Sync),
		rpc.Handle(registry.Fetch, c.Fetch),
	}
}

// Client implements registry.Service with calls to the registry module.
type Client struct {
	list      func(context.Context, registry.ListRequest) (registry.ListReply, error)
	get       func(context.Context, registry.GetRequest) (registry.Listing, error)
	nodes     func(context.Context, registry.NodesRequest) (registry.NodesReply, error)
	graph     func(context.Context, registry.GraphRequest) (registry.GraphReply, error)
	put       func(context.Context, registry.PutRequest) (registry.Lease, error)
	beat      func(context.Context, registry.BeatRequest) (registry.Lease, error)
	drop      func(context.Context, registry.DropRequest) (registry.Dropped, error)
	changes   func(context.Context, registry.ChangesRequest) (registry.ChangesReply, error)
	changesAt func(context.Context, string, registry.ChangesRequest) (registry.ChangesReply, error)
}

// NewClient returns a client that makes its calls over the given link.
func NewClient(l rpc.Link) registry.Service {
	return &Client{
		list: rpc.Bind(l, registry.List), get: rpc.Bind(l, registry.Get), nodes: rpc.Bind(l, registry.Nodes),
		graph: rpc.Bind(l, registry.Graph), put: rpc.Bind(l, registry.Put), beat: rpc.Bind(l, registry.Beat),
		drop: rpc.Bind(l, registry.Drop), changes: rpc.Bind(l, registry.Changes), changesAt: dispatch.BindAt(l, registry.Changes),
	}
}

// List returns a page of services, by a call to the registry module.
func (c *Client) List(ctx context.Context, r registry.ListRequest) (registry.ListReply, error) {
	return c.list(ctx, r)
}

// Get returns the instances of one service, by a call to the registry module.
func (c *Client) Get(ctx context.Context, r registry.GetRequest) (registry.Listing, error) {
	return c.get(ctx, r)
}

// Nodes returns the cluster's nodes, by a call to the registry module.
func (c *Client) Nodes(ctx context.Context, r registry.NodesRequest) (registry.NodesReply, error) {
	return c.nodes(ctx, r)
}

// Graph returns the dependencies between services, by a call to the registry module.
func (c *Client) Graph(ctx context.Context, r registry.GraphRequest) (registry.GraphReply, error) {
	return c.graph(ctx, r)
}

// Put creates or renews an instance's lease, by a call to the registry module.
func (c *Client) Put(ctx context.Context, r registry.PutRequest) (registry.Lease, error) {
	return c.put(ctx, r)
}

// Beat sends a heartbeat to the registry module, to renew an instance's lease.
func (c *Client) Beat(ctx context.Context, r registry.BeatRequest) (registry.Lease, error) {
	return c.beat(ctx, r)
}

// Drop removes an instance's lease, by a call to the registry module.
func (c *Client) Drop(ctx context.Context, r registry.DropRequest) (registry.Dropped, error) {
	return c.drop(ctx, r)
}

// Changes polls any registry node for instances that were added, changed or removed.
func (c *Client) Changes(ctx context.Context, r registry.ChangesRequest) (registry.ChangesReply, error) {
	return c.changes(ctx, r)
}

// ChangesAt polls the named registry node for instances that were added, changed or removed.
func (c *Client) ChangesAt(ctx context.Context, node string, r registry.ChangesRequest) (registry.ChangesReply, error) {
	return c.changesAt(ctx, node, r)
}
