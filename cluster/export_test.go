package cluster

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/wake"
)

// This file exposes internals to the tests in package cluster_test.
const (
	MaxMetadataSize = maxMetadataSize
	ClaimDelay      = claimDelay
	ClaimTimeout    = claimTimeout
)

type (
	Record       = nodeRecord
	ModuleRecord = moduleRecord
	Member       = member
	HomeMessage  = moduleLocationMessage
	HomeUpdate   = moduleLocationUpdate
)

var (
	DecodeRecord = decodeRecord
	DecodeHomes  = decodeModuleLocationMessage
	HashName     = hashModuleName
	GossipName   = gossipName
)

func (r *Record) Encode() []byte      { return r.encode() }
func (m *HomeMessage) Encode() []byte { return m.encode() }

// NewRecord returns a node record with the given fields.
func NewRecord(state State, claimed bool, cluster, addr, version string, modules ...ModuleRecord) Record {
	return nodeRecord{state: state, nameClaimed: claimed, clusterID: cluster, addr: addr, version: version, modules: modules}
}

// NewModuleRecord returns a module record with the given fields.
func NewModuleRecord(name string, major uint8, state State) ModuleRecord {
	return moduleRecord{hash: hashModuleName(name), major: major, state: state}
}

// VersionedModule returns m with its own version set.
func VersionedModule(m ModuleRecord, version string) ModuleRecord {
	m.version = version
	return m
}

// NewHomeMessage returns a message with the given homes. Every second one is a pending claim.
func NewHomeMessage(cluster, from string, homes ...Home) HomeMessage {
	m := moduleLocationMessage{clusterID: cluster, from: from}
	for i, h := range homes {
		m.homes = append(m.homes, moduleLocationUpdate{Home: h, isClaim: i%2 == 1})
	}
	return m
}

// SignHome returns h with the signature of a node.
func SignHome(by *trust.PeerAuth, h Home) Home {
	h.Proof, _ = by.Sign(moduleLocationUpdate{Home: h}.signedBytes())
	h.Chain = by.Chain()
	return h
}

// Run describes one run of a node, for ViewOfRoster.
type Run struct {
	Node, Boot string
	Claimed    bool
	State      State
}

// ViewOfRoster lets play add runs to a roster and remove them, and returns the resulting view.
func ViewOfRoster(self Run, names []string, play func(put func(Run), drop func(Run))) *View {
	hashes := make(map[uint32]string)
	for _, n := range names {
		hashes[hashModuleName(n)] = n
	}
	enter := func(r Run) member {
		return member{nodeRecord: nodeRecord{state: r.State, nameClaimed: r.Claimed, addr: "h:1", modules: []moduleRecord{{hash: hashModuleName("work")}}},
			node: r.Node, boot: r.Boot, gossipAddr: "h:2"}
	}
	r := newRoster(enter(self), hashes)
	play(func(o Run) { r.put(gossipName(o.Node, o.Boot), enter(o)) }, func(o Run) { r.remove(gossipName(o.Node, o.Boot)) })
	return r.view()
}

// Feed exposes a viewFeed without a Cluster.
type Feed struct{ f *viewFeed }

func NewFeed() Feed                               { return Feed{newViewFeed(&View{})} }
func (f Feed) Publish(v *View) bool               { return f.f.publish(v) }
func (f Feed) Watch() (<-chan *View, func())      { return f.f.watch() }
func (f Feed) Close()                             { f.f.close() }
func (f Feed) Instancer(module string) *instancer { return newInstancer(module, f.f) }
func ParseSeed(text string) (string, error)       { s, err := parseSeed(text); return s.String(), err }

// SetLookup replaces name resolution. Call it before Start.
func (c *Cluster) SetLookup(f func(context.Context, string) ([]string, error)) {
	c.gossip.lookupHost = f
}

// Metrics returns the metrics, registered or not.
func (c *Cluster) Metrics() *Metrics { return c.params.Metrics }

// Refused returns the number of refusals with the given reason.
func (m *Metrics) Refused(reason string) float64 {
	r := prometheus.NewRegistry()
	r.MustRegister(m.refused)
	families, err := r.Gather()
	if err != nil {
		return -1
	}
	for _, f := range families {
		for _, c := range f.GetMetric() {
			if c.GetLabel()[0].GetValue() == reason {
				return c.GetCounter().GetValue()
			}
		}
	}
	return 0
}

// StaleTracker returns the addToView method of a new vanishedPeers.
func StaleTracker(maxStale time.Duration) func(before, v *View, now time.Time) time.Duration {
	s := vanishedPeers{gone: make(map[string]goneNode)}
	return func(before, v *View, now time.Time) time.Duration { return s.addToView(before, v, now, maxStale) }
}

// Receive handles a message as if it had arrived by gossip.
func (c *Cluster) Receive(m HomeMessage) { c.delegate.NotifyMsg(m.encode()) }

// SimulateStall makes the node behave as if its process had stalled until now.
func (c *Cluster) SimulateStall() { c.takeovers.stalls.stalled.Store(true) }

// SplitRecord returns the metadata of a record, and one message for each page of the modules that do not fit into it.
func SplitRecord(r *Record, name string) (meta []byte, messages [][]byte) {
	for _, p := range r.moduleListPages(name, 1) {
		m := moduleLocationMessage{from: name, pages: []moduleListPage{p}}
		messages = append(messages, m.encode())
	}
	return r.metadata(), messages
}

// ModulesOf returns the modules of a record.
func ModulesOf(r *Record) []ModuleRecord { return r.modules }
func ModulesOnPages(m HomeMessage) (all []ModuleRecord) {
	for _, p := range m.pages {
		all = append(all, p.modules...)
	}
	return all
}

// OversizedBroadcasts returns how many queued broadcasts are too large for any packet.
func (c *Cluster) OversizedBroadcasts() int {
	for len(c.gossip.broadcasts.GetBroadcasts(0, 1400-trust.SealOverhead)) > 0 { //nolint:revive // each call takes some
	}
	return c.gossip.broadcasts.NumQueued()
}

// WithKeys returns r with the given gossip keys.
func WithKeys(r Record, keys ...uint32) Record {
	r.keys = keys
	return r
}

// MergeHomes adds settled homes to a table with the contents of into, and returns the homes that changed the table.
func MergeHomes(into map[string]Home, from ...Home) (changed []HomeUpdate) {
	table := newModuleLocationTable(new(wake.Signal))
	table.homes = into
	for _, h := range from {
		changed = append(changed, table.merge(time.Now(), moduleLocationUpdate{Home: h})...)
	}
	return changed
}
