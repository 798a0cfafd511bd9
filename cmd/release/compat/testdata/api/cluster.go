package cluster

import "context"
import "github.com/hashicorp/memberlist"
import "github.com/prometheus/client_golang/prometheus"
import "github.com/go-kit/kit/sd"
import "log/slog"
import "time"
import "holon/transport/trust"

type BindError struct {
	Addr  string
	Taken bool
	Err   error
}

func (*BindError) Error() string
func (*BindError) Unwrap() error

type Claim struct {
	Module   string
	StoreID  string
	Settled  time.Time
	Marks    []string
	NewStore bool
	Replaces func(Home) bool
	Keep     func(context.Context, Home) error
}

type Cluster struct {
	*nodeEnv
}

func (*Cluster) Addr() string
func (*Cluster) Alone() bool
func (*Cluster) Announce(ctx context.Context) error
func (*Cluster) AwaitMembers(ctx context.Context) error
func (*Cluster) CheckHome(module string) error
func (*Cluster) ClaimHome(ctx context.Context, claim Claim) (Home, error)
func (*Cluster) Close(ctx context.Context, saveInStore func(context.Context, Home) error) error
func (*Cluster) Fault() <-chan error
func (*Cluster) HasSeeds() bool
func (*Cluster) Holds(module string) error
func (*Cluster) Homes() []Home
func (*Cluster) Instancer(module string) sd.Instancer
func (*Cluster) JoinAttempted() bool
func (*Cluster) JoinError() error
func (*Cluster) Joined() bool
func (*Cluster) Leave(ctx context.Context) (err error)
func (*Cluster) Lost() []*TakenError
func (*Cluster) LostHomes() []*TakenError
func (*Cluster) LostPeerAddrs() []string
func (*Cluster) MarkGiven(ctx context.Context, module string, saveInStore func(context.Context, Home) error) error
func (*Cluster) Meet(ctx context.Context) error
func (*Cluster) Missing() []string
func (*Cluster) Place(m Module) error
func (*Cluster) PrepareHandOver(ctx context.Context, module string, saveInStore func(context.Context, Home) error) error
func (*Cluster) PushState(ctx context.Context)
func (*Cluster) Release(ctx context.Context, module string, nextNode string)
func (*Cluster) Seeded() bool
func (*Cluster) SetAddr(addr string) error
func (*Cluster) SetBind(addr string) error
func (*Cluster) SetModule(name string, s State) error
func (*Cluster) SetState(s State)
func (*Cluster) Settle(ctx context.Context, claim Claim) (Home, error)
func (*Cluster) Spread(ctx context.Context)
func (*Cluster) Start(ctx context.Context) (err error)
func (*Cluster) Stop()
func (*Cluster) Tried() bool
func (*Cluster) UncertifiedNodes() []string
func (*Cluster) Unplace(name string)
func (*Cluster) Unproved() []string
func (*Cluster) View() *View
func (*Cluster) Watch() (<-chan *View, func())

type ClusterIDConflictError struct {
	Joined string
	Kept   string
}

func (*ClusterIDConflictError) Error() string

const DefaultPort = "7946"

type DoubleError = DuplicateNodeError

const Draining State = 2

type DuplicateNodeError struct {
	Node string
	Boot string
	Addr string
}

func (*DuplicateNodeError) Error() string

var ErrOnlySelf error

var ErrStopped error

const Failing State = 3

type ForeignError = ClusterIDConflictError

type Home struct {
	Module  string
	StoreID string
	Settled time.Time
	Node    string
	Boot    string
	Addr    string
	Epoch   uint32
	Mark    string
	Turn    uint32
	Proof   trust.Proof
	Chain   trust.Proof
}

type IDStore interface {
	Adopt(id string) (string, error)
	Get() (string, error)
}

type Instance struct {
	Node    string
	Boot    string
	Addr    string
	Version string
	State   State
}

func (Instance) String() string

func LastPeers(folder string) ([]string, error)

type Metrics struct {
}

type Module struct {
	Name    string
	Major   int
	Version string
	Shared  bool
}

type ModuleState struct {
	Name    string
	Major   int
	State   State
	Version string
	Shared  bool
}

func New(p Params) (*Cluster, error)

func NewMetrics(r prometheus.Registerer) (*Metrics, error)

type Node struct {
	Name    string
	Boot    string
	Addr    string
	Gossip  string
	Version string
	State   State
	Modules []ModuleState
}

func (*Node) Module(name string) (ModuleState, bool)

type OldStoreError struct {
	Module  string
	Known   Home
	StoreID string
}

func (*OldStoreError) Error() string

type OtherStoreError struct {
	Module  string
	Known   Home
	StoreID string
}

func (*OtherStoreError) Error() string

type Params struct {
	Node       string
	Boot       string
	Version    string
	Addr       string
	Bind       string
	Advertise  string
	Seeds      []string
	Nearby     []string
	StartAlone bool
	Modules    []Module
	Known      []string
	Folder     string
	Others     []string
	ID         IDStore
	Probe      Probe
	MaxStale   time.Duration
	Large      bool
	Keyring    *memberlist.Keyring
	Trust      *trust.PeerAuth
	Transport  memberlist.Transport
	Log        *slog.Logger
	Metrics    *Metrics
}

type Probe func(ctx context.Context, addr string, node string, boot string) (alive bool)

const Ready State = 1

func SeedAddr(text string) string

const Starting State = 0

type State uint8

func (State) String() string

type SupersededError struct {
	Node string
	Boot string
	Addr string
}

func (*SupersededError) Error() string

type TakenError struct {
	Module string
	Winner Home
	Lost   Home
}

func (*TakenError) Error() string

type View struct {
	Version uint64
	Cluster string
	Self    Node
	Nodes   []Node
	Stale   []Node
}

func (*View) Instances(module string) []Instance
func (*View) Node(name string) (Node, bool)
func (*View) Peers() int

type nodeEnv struct {
	_ [0]func() // no ==
}
