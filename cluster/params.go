package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"
	"uuid"

	"github.com/hashicorp/memberlist"

	"holon/transport/runtime/encoding/uuidv7"
	"holon/transport/runtime/peers/trust"
)

// Module describes a module that this node runs.
type Module struct {
	Name string
	// Major is the major version of the module's contract, from 0 to 255.
	Major int
	// Version is the module's own version, of at most 32 bytes. It is empty for most modules, which have only the node's version.
	Version string
	// Shared is true if the module's data is in PostgreSQL. Such a module is not tied to one node's disk, and may run on any number of
	// nodes.
	Shared bool
}

// IDStore saves the cluster id in the data folder, which several nodes of one machine may share.
type IDStore interface {
	// Get returns the saved cluster id, or an empty string if there is none.
	Get() (string, error)
	// Adopt saves the cluster id unless an id is already saved, and returns the saved id.
	Adopt(id string) (string, error)
}

// Probe dials a node's address and reports whether a particular process responds there. boot is the UUID that the process got at its
// start. The context ends after one second.
type Probe func(ctx context.Context, addr, node, boot string) (alive bool)

// Params are the parameters of New.
type Params struct {
	// Node is this node's name. Boot is a UUIDv7 that is new for each start of the process, so a newer process has a greater value.
	Node, Boot string
	// Version is the release that this node shows to its peers. It is truncated to 32 bytes.
	Version string
	// Addr is the host:port at which other nodes call this node. If it is empty, call SetAddr before Start.
	Addr string
	// Bind is the ip:port on which the node listens for gossip. Port 0 selects a free port. The default is 127.0.0.1:7946.
	Bind string
	// Advertise is the host or host:port to which other nodes send gossip. The default is Bind, which must then name a specific
	// interface.
	Advertise string
	// Seeds are the hosts or host:port addresses to join. The default port is 7946. Names are resolved again for each join.
	Seeds []string
	// Nearby lists further gossip addresses (ip:port) to join. Unlike the addresses in Seeds, they are tried for only an hour, and
	// failures cause no warning.
	Nearby []string
	// StartAlone lets this node serve a module from a new, empty database even if no seed responds. Otherwise the node waits, because
	// the cluster may already have data for the module.
	StartAlone bool
	// Modules are the modules that this node runs. Known lists the names of all modules in this binary.
	Modules []Module
	Known   []string
	// Folder is the directory in which the node saves its peers and the locations of the modules' data. If it is empty, they are not
	// saved.
	Folder string
	// Others lists the state folders of other nodes that have used the same data directory. This node loads their saved state too,
	// because its databases may come from those nodes, possibly as copies.
	Others []string
	// ID is the storage for the cluster id.
	ID IDStore
	// Probe checks whether a process is alive. It is used for other processes with this node's name, and for peers that announce a
	// loopback address. If Probe is nil, processes with this node's name count as gone, and loopback addresses are not checked.
	Probe Probe
	// MaxStale is how long this node keeps calling its last known peers after it has lost gossip contact with all of them at once. The
	// default is five minutes.
	MaxStale time.Duration
	// Large selects slower gossip timings, for more than 100 nodes. All nodes should use the same value.
	Large bool
	// Keyring makes memberlist encrypt gossip. It may be nil.
	Keyring *memberlist.Keyring
	// Trust authenticates other nodes and encrypts the gossip with them. If it is nil, every node is trusted.
	Trust *trust.PeerAuth
	// Transport replaces the network, for tests.
	Transport memberlist.Transport
	Log       *slog.Logger
	// Metrics receives the cluster's Prometheus metrics. It may be nil.
	Metrics *Metrics
}

const (
	defaultBind = "127.0.0.1:7946"
	// DefaultPort is the gossip port of a seed that names none.
	DefaultPort     = "7946"
	defaultMaxStale = 5 * time.Minute
)

func (p *Params) validateAndSetDefaults() error {
	if err := validateName(p.Node); err != nil {
		return fmt.Errorf("node: %w", err)
	}
	if id, err := uuid.Parse(p.Boot); err != nil || id.String() != p.Boot || uuidv7.Time(p.Boot).IsZero() {
		return fmt.Errorf("boot %q is not a UUIDv7 in its usual form", p.Boot)
	}
	if err := validateAddr(p.Addr); p.Addr != "" && err != nil {
		return fmt.Errorf("node address: %w", err)
	}
	if p.ID == nil || p.Log == nil {
		return errors.New("cluster needs an id store and a logger")
	}
	p.Bind = cmp.Or(p.Bind, defaultBind)
	if err := p.validateBind(p.Bind); err != nil {
		return err
	}
	p.MaxStale = cmp.Or(p.MaxStale, defaultMaxStale)
	if !isVisibleASCII(p.Version) {
		return fmt.Errorf("version %q has characters other than visible ASCII", p.Version)
	}
	p.Version = p.Version[:min(len(p.Version), maxVersionLen)]
	if p.Metrics == nil {
		p.Metrics = newMetrics() // unregistered, so that other code needs no nil checks
	}
	return nil
}

func (p *Params) validateBind(bind string) error {
	host, _, err := net.SplitHostPort(bind)
	if err != nil || net.ParseIP(host) == nil {
		return fmt.Errorf("gossip address %q is not ip:port", bind)
	}
	if p.Advertise == "" && net.ParseIP(host).IsUnspecified() {
		return fmt.Errorf("gossip address %s names no interface: set the address for others with --advertise", bind)
	}
	return nil
}

// moduleNamesByHash maps the hash of each known module name to that name. It fails if two names have the same hash, because gossip
// carries only the hashes.
func (p *Params) moduleNamesByHash() (map[uint32]string, error) {
	known := slices.Clone(p.Known)
	for _, m := range p.Modules {
		known = append(known, m.Name)
	}
	names := make(map[uint32]string, len(known))
	for _, name := range known {
		h := hashModuleName(name)
		if other, ok := names[h]; ok && other != name {
			return nil, fmt.Errorf("modules %q and %q have the same hash: rename one", other, name)
		}
		names[h] = name
	}
	return names, nil
}

// initialRecord returns the metadata that this node gossips about itself when it starts.
func (p *Params) initialRecord() (nodeRecord, error) {
	r := nodeRecord{addr: p.Addr, version: p.Version}
	if p.Trust != nil {
		r.keys = p.Trust.Keys()
	}
	for _, m := range p.Modules {
		placed, err := m.record()
		if err != nil {
			return nodeRecord{}, err
		}
		r.modules = append(r.modules, placed)
	}
	return r, nil
}

func (m Module) record() (moduleRecord, error) {
	if m.Major < 0 || m.Major > 255 {
		return moduleRecord{}, fmt.Errorf("module %q: major version %d is not within 0 to 255", m.Name, m.Major)
	}
	if !validVersion(m.Version) {
		return moduleRecord{}, fmt.Errorf("module %q: version %q is over %d bytes or has characters other than visible ASCII", m.Name, m.Version, maxVersionLen)
	}
	return moduleRecord{hash: hashModuleName(m.Name), major: uint8(m.Major), version: m.Version, shared: m.Shared}, nil
}

func (p *Params) hasSeeds() bool { return len(p.Seeds) > 0 }
