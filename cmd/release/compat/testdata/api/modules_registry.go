package registry

import "context"
import "holon/transport/contract"
import "syscall"
import "time"

type Admin interface {
	Release(context.Context) Released
	State() State
}

var Beat contract.Method[BeatRequest, Lease]

type BeatRequest struct {
	Service  string
	ID       string
	Revision string
}

type Change struct {
	Service  string
	ID       string
	Instance *Instance
}

var Changes contract.Method[ChangesRequest, ChangesReply]

type ChangesReply struct {
	Node     string
	Boot     string
	Seq      uint64
	Snapshot bool
	Changes  []Change
	Recalled []Pulse
	Learning bool
	Hears    int
	More     bool
}

type ChangesRequest struct {
	Boot   string
	Seq    uint64
	Wait   int
	Recall *Recall
}

type Check struct {
	HTTP        string
	TCP         bool
	GRPC        bool
	GRPCService string
	Every       int
	Rise        int
	Fall        int
}

var Contract contract.Contract

const DefaultTTL = 30

var Drop contract.Method[DropRequest, Dropped]

type DropRequest struct {
	Service string
	ID      string
}

type Dropped struct {
	Was bool
}

var ErrElsewhere error

const Failing = "failing"

var Fetch contract.Method[FetchRequest, FetchReply]

type FetchReply struct {
	Records  []Record
	More     bool
	Learning bool
	Hears    int
}

type FetchRequest struct {
	AfterService string
	AfterID      string
}

type Follower struct {
	Service Service
	Told    func(changes []Change, first bool)
	Failed  func(error)
}

func (*Follower) Run(ctx context.Context)

var Get contract.Method[GetRequest, Listing]

type GetRequest struct {
	Name    string
	Version string
	Healthy bool
	Tag     string
	Public  bool
}

var Graph contract.Method[GraphRequest, GraphReply]

type GraphReply struct {
	Services []Vertex
}

type GraphRequest struct {
	Public bool
}

type Health struct {
	Status string
	Reason string
	Since  time.Time
}

type Instance struct {
	ID           string
	Kind         string
	Node         string
	Version      string
	Address      string
	State        string
	Health       Health
	Dependencies []string
	Metadata     map[string]string
	Tags         []string
	TTL          int
	Since        time.Time
}

func (*Instance) Healthy() bool

const KindLease = "lease"

const KindModule = "module"

type Lease struct {
	Created  bool
	Revision string
	TTL      int
	Beat     int
}

type LeaseName struct {
	Service string
	ID      string
}

var List contract.Method[ListRequest, ListReply]

type ListReply struct {
	Services []Listing
	More     bool
	Learning bool
}

type ListRequest struct {
	Healthy bool
	Tag     string
	Service string
	After   string
	Limit   int
	Public  bool
}

type Listing struct {
	Name      string
	Instances []Instance
}

const MaxAddress = 260

const MaxCheckPath = 256

const MaxDependencies = 32

const MaxID = 128

const MaxMetadata = 16

const MaxMetadataKey = 64

const MaxMetadataValue = 256

const MaxName = 64

const MaxTTL = 3600

const MaxTag = 64

const MaxTags = 16

const MaxWait = 20000

const MinTTL = 10

type Node struct {
	Name    string
	Boot    string
	Version string
	Address string
	State   string
	Modules []string
}

var Nodes contract.Method[NodesRequest, NodesReply]

type NodesReply struct {
	Nodes []Node
}

type NodesRequest struct {
	Public bool
}

const Passing = "passing"

type PeerState struct {
	Node   string
	Behind bool
}

type Pulse struct {
	Service string
	ID      string
	Stamp   Stamp
	Left    time.Duration
}

var Put contract.Method[PutRequest, Lease]

type PutRequest struct {
	Service      string
	ID           string
	Registration Registration
}

func Reachable(_ string, address string, _ syscall.RawConn) error

type Recall struct {
	Records []Record
}

type Record struct {
	Service      string
	ID           string
	Stamp        Stamp
	Left         time.Duration
	Owner        string
	APIKey       string
	Gone         bool
	Registration Registration
	Since        time.Time
	Health       Health
	Checked      Stamp
}

type Registration struct {
	Address      string
	Version      string
	Dependencies []string
	Metadata     map[string]string
	Tags         []string
	TTL          int
	Check        Check
}

type Released struct {
	Ended   map[string]int
	Unasked map[string]string
}

func Secure(metadata map[string]string) bool

type Service interface {
	Beat(ctx context.Context, r BeatRequest) (Lease, error)
	Changes(ctx context.Context, r ChangesRequest) (ChangesReply, error)
	ChangesAt(ctx context.Context, node string, r ChangesRequest) (ChangesReply, error)
	Drop(ctx context.Context, r DropRequest) (Dropped, error)
	Get(ctx context.Context, r GetRequest) (Listing, error)
	Graph(ctx context.Context, r GraphRequest) (GraphReply, error)
	List(ctx context.Context, r ListRequest) (ListReply, error)
	Nodes(ctx context.Context, r NodesRequest) (NodesReply, error)
	Put(ctx context.Context, r PutRequest) (Lease, error)
}

type Stamp struct {
	Count uint64
	Node  string
}

type State struct {
	Leases   int
	Overdue  int
	Guard    bool
	Since    string
	Seq      uint64
	Learning bool
	Peers    []PeerState
}

var Sync contract.Method[SyncRequest, SyncReply]

type SyncReply struct {
	Wanted   []Pulse
	Dropped  bool
	Anothers bool
	Released int
}

type SyncRequest struct {
	Records []Record
	Pulses  []Pulse
	Drop    *LeaseName
	For     string
	Release bool
}

const Unknown = "unknown"

type Vertex struct {
	Name      string
	Kind      string
	Instances int
	Healthy   int
	DependsOn []string
	NeededBy  []string
}
