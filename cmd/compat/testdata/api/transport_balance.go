package balance

import "sync/atomic"
import "github.com/go-kit/kit/endpoint"
import "io"
import "github.com/go-kit/kit/sd"
import "time"

type Budget struct {
}

func (*Budget) Earn()
func (*Budget) Take() bool

type Entry struct {
	_ [0]func() // no ==
}

func (*Entry) Away() bool
func (*Entry) Done(o Outcome)
func (*Entry) Endpoint() endpoint.Endpoint
func (*Entry) Instance() Instance
func (*Entry) Works()

const Failed Outcome = 1

type Group struct {
}

type Instance struct {
	ID       string
	Addr     string
	Draining bool
}

func (Instance) Boot() string
func (Instance) Node() string
func (Instance) String() string

type Load struct {
	Node   string
	Calls  uint64
	Failed uint64
}

func NewSet(p Params) *Set

type Outcome int

type Params struct {
	Factory sd.Factory
	Self    string
	Ejected func(Instance, time.Duration)
	Away    func(Instance) *atomic.Bool
	Group   *Group
}

func Parse(text string) (Instance, error)

type Set struct {
	_ [0]func() // no ==
}

func (*Set) AppendLoads(to []Load) []Load
func (*Set) Changed() <-chan struct{}
func (*Set) Endpoint() (endpoint.Endpoint, error)
func (*Set) Follow(i sd.Instancer, tell func(error)) (stop func())
func (*Set) Instances() []Instance
func (*Set) Pick(repeatable bool, leaveOut []*Entry) *Entry
func (*Set) PickAt(node string) *Entry
func (*Set) PickFor(key string, repeatable bool, leaveOut []*Entry) *Entry
func (*Set) PickWell(repeatable bool, leaveOut []*Entry) *Entry
func (*Set) States() []State
func (*Set) Update(instances []string) (gone []io.Closer, bad []error)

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

const Worked Outcome = 0
