package balance

import "sync/atomic"
import "context"
import "github.com/go-kit/kit/endpoint"
import "io"
import "github.com/prometheus/client_golang/prometheus"
import "github.com/go-kit/kit/sd"
import "log/slog"
import "time"

type Attempt struct {
	*Entry
}

func (Attempt) Answered()
func (Attempt) Done(outcome Outcome)
func (Attempt) Erred()
func (Attempt) MarkErrorResponse()
func (Attempt) MarkHealthy()
func (Attempt) MarkResponding()
func (Attempt) Works()

const Broken Outcome = 5

type Budget struct {
}

func (*Budget) Earn()
func (*Budget) Take() bool

type Entry struct {
	_ [0]func() // no ==
}

func (*Entry) Away() bool
func (*Entry) Done(outcome Outcome)
func (*Entry) Endpoint() endpoint.Endpoint
func (*Entry) Instance() Instance
func (*Entry) MarkHealthy()
func (*Entry) Unreachable() bool
func (*Entry) Works()

var ErrWaitTimeout error

const Erred Outcome = 3

const Failed Outcome = 1

type Group struct {
}

type Guard struct {
	_ [0]func() // no ==
}

func (*Guard) Follow(key any, listVersions func() []Share)
func (*Guard) Pick(shares []Share, repeatable bool, exclude []*Entry) Attempt
func (*Guard) Pulled(version string) bool

type GuardState struct {
	Kind     string
	Name     string
	Versions []VersionState
}

type Guards struct {
	_ [0]func() // no ==
}

func (*Guards) Collect(to chan<- prometheus.Metric)
func (*Guards) Describe(to chan<- *prometheus.Desc)
func (*Guards) Module(name string) *Guard
func (*Guards) Retry(routeOrModule string, version string) ([]Pull, error)
func (*Guards) Routes(routeNames []string) map[string]*Guard
func (*Guards) States() []GuardState

const HangThreshold time.Duration = 1000000000

type Instance struct {
	ID       string
	Addr     string
	Draining bool
}

func (Instance) Boot() string
func (Instance) Node() string
func (Instance) String() string

const KindModule = "module"

const KindRoute = "route"

const Late Outcome = 4

type Load struct {
	Node   string
	Calls  uint64
	Failed uint64
}

const MaxWait time.Duration = 4000000000

func NewGuards(log *slog.Logger, modules ...string) *Guards

func NewSet(p Params) *Set

type Outcome int

type Params struct {
	Factory sd.Factory
	Self    string
	Ejected func(Instance, time.Duration)
	Away    func(Instance) *atomic.Bool
	Version func(Instance) string
	Group   *Group
}

func Parse(text string) (Instance, error)

type Pull struct {
	Kind    string
	Name    string
	Version string
	At      time.Time
	Why     string
}

const RetryInterval time.Duration = 50000000

type Set struct {
	_ [0]func() // no ==
}

func (*Set) AppendLoads(to []Load) []Load
func (*Set) Changed() <-chan struct{}
func (*Set) Endpoint() (endpoint.Endpoint, error)
func (*Set) Follow(instancer sd.Instancer, onError func(error)) (stop func())
func (*Set) Instances() []Instance
func (*Set) Pick(repeatable bool, exclude []*Entry) *Entry
func (*Set) PickAt(node string) *Entry
func (*Set) PickFor(key string, repeatable bool, exclude []*Entry) *Entry
func (*Set) PickHealthy(repeatable bool, exclude []*Entry) *Entry
func (*Set) PickWell(repeatable bool, exclude []*Entry) *Entry
func (*Set) Shares() (shares []Share)
func (*Set) States() []State
func (*Set) Update(instances []string) (closers []io.Closer, errs []error)

type Share struct {
	Version string
	Weight  int
	Set     *Set
}

type State struct {
	Instance Instance
	InFlight int
	Failures int
	Calls    uint64
	Failed   uint64
	Until    time.Time
	Away     bool
}

const Unknown Outcome = 2

const Unreached Outcome = 6

type VersionState struct {
	Version  string
	Requests uint64
	Failures uint64
	Pulled   time.Time
	Why      string
}

func Wait(ctx context.Context, deadline time.Time, retryAfter time.Duration, changed <-chan struct{}, localChanged <-chan struct{}) error

const Worked Outcome = 0
