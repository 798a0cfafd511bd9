package modules

import "holon/modules/broker"
import "context"
import "holon/transport/contract"
import "github.com/go-kit/kit/endpoint"
import "holon/transport/events"
import "io/fs"
import "go.uber.org/fx"
import "net/http"
import "github.com/ThreeDotsLabs/watermill/message"
import "net"
import "holon/modules/storage/schedule"
import "log/slog"
import "holon/modules/storage"
import "syscall"
import "time"
import "holon/transport/web"
import "crypto/x509"

func Adopt(schema string) fx.Option

type Board = StatusTable

func CallMiddleware(constructor any) fx.Option

func Contracts(all []Module) []contract.Contract

func Database(migrations fs.FS) fx.Option

var ErrSilent error

var ErrStorageTimeout error

func EventMiddleware(constructor any) fx.Option

func Fitted(all []Module) []Module

func FromHTTP(h HTTP) Module

type Grant struct {
	Method contract.Described
	To     []string
}

type HTTP struct {
	Name          string
	About         string
	Version       string
	Prefix        string
	Strip         bool
	Health        string
	Access        web.Access
	ForwardToken  bool
	Timeout       time.Duration
	MaxBody       int64
	Streams       bool
	Upgrades      bool
	PassHeaders   []string
	RawPaths      bool
	KeepRedirects bool
	Needs         []string
	Handler       any
}

type Host struct {
	_ [0]func() // no ==
}

func (*Host) CanMove(module string) error
func (*Host) CanRestart(module string) error
func (*Host) Check(ctx context.Context) map[string]error
func (*Host) ClaimHomes(ctx context.Context, claimHome func(context.Context, *storage.DB) error) error
func (*Host) ClaimStores(ctx context.Context) error
func (*Host) CloseStores(ctx context.Context) error
func (*Host) Events() *events.Admin
func (*Host) FailedSchedules() (failed []schedule.State)
func (*Host) Hold(ctx context.Context, module string) (blockedAt time.Time, err error)
func (*Host) Inlets() (states []InletState)
func (*Host) OpenStores(ctx context.Context) error
func (*Host) Opening() (module string, progress string)
func (*Host) PauseRelays()
func (*Host) Placed() []string
func (*Host) Prepare(ctx context.Context, module string) error
func (*Host) Remove(module string)
func (*Host) ResumeRelays()
func (*Host) RunSchedule(name string) bool
func (*Host) Schedules(ctx context.Context) ([]schedule.State, error)
func (*Host) SettleStores(ctx context.Context, claimHome func(context.Context, *storage.DB) error) error
func (*Host) Shutdown(ctx context.Context) error
func (*Host) Start(ctx context.Context) error
func (*Host) StartConsumers(ctx context.Context) error
func (*Host) StartModules(ctx context.Context, names ...string) error
func (*Host) StartRelays(ctx context.Context) error
func (*Host) StartRouters(ctx context.Context) error
func (*Host) Stop()
func (*Host) StopConsumers()
func (*Host) StopModules(ctx context.Context, names ...string) error
func (*Host) StopRelays()
func (*Host) StopRequests() <-chan StopRequest
func (*Host) StopRouters()
func (*Host) StopTimeout() time.Duration
func (*Host) Store(module string) *storage.DB
func (*Host) StoreOpenProgress() (module string, progress string)
func (*Host) Stores() []*storage.DB
func (*Host) Withdraw(module string)

type InletState struct {
	Name     string
	Module   string
	Kind     string
	From     string
	State    string
	Since    time.Time
	Reason   string
	Stored   int64
	Repeated int64
	Parked   int64
	Ignored  int64
}

func Job[E any](topic contract.Topic[E], run any) Option

func Methods(constructor any) fx.Option

type Middleware struct {
	Calls  []endpoint.Middleware
	Events []message.HandlerMiddleware
	Routes []func(http.Handler) http.Handler
}

func (Middleware) Wrap(all ...Module) []Module

type Module struct {
	Name            string
	About           string
	Contract        contract.Contract
	Needs           []string
	Uses            []string
	Grants          []Grant
	Allows          []Grant
	Subscribers     []contract.Subscriber
	Watches         []contract.AnyTopic
	SurfaceWatches  []contract.AnyTopic
	Public          []contract.AnyTopic
	Inbound         []contract.AnyTopic
	InboundAdapters map[string]broker.Adapter
	Settings        func() any
	Client          any
	BaseClient      any
	Surface         any
	HTTP            *HTTP
	Offer           fx.Option
	StopTimeout     time.Duration
}

func (Module) Allow(method contract.Described, to ...string) Module
func (Module) Grant(method contract.Described, to ...string) Module
func (Module) With(parts ...any) Module

type ModuleStatus struct {
	Module string
	State  State
	Since  time.Time
	Fault  error
}

func Names(all []Module) []string

func New(c contract.Contract, parts ...any) Module

func NewBoard() *StatusTable

func NewStatusTable() *StatusTable

type Node struct {
	Name      string
	Version   string
	Program   string
	Boot      string
	DataDir   string
	Dir       string
	NewStores []string
	Server    func(module string) *storage.Server
	Ports     *Ports
	HTTPAddr  string
	Roots     *x509.CertPool
}

func On[E any](topic contract.Topic[E], handle any) Option

type Option func(Module) Module

type OwnPortError struct {
	Address string
	Port    string
}

func (*OwnPortError) Error() string

func Part(all []Module, name string, caller contract.Caller, needs []string, options ...fx.Option) (fx.Option, error)

type Placement struct {
	All      []Module
	Placed   []string
	Settings map[string]any
	Strict   bool
	Delivery events.Settings
	Outlets  []broker.Outlet
	Inlets   []broker.Inlet
}

func (Placement) Options() (fx.Option, error)
func (Placement) OutletSubscribers() []contract.Subscriber
func (Placement) Wire(log *slog.Logger, node ...fx.Option) error

type Ports struct {
	_ [0]func() // no ==
}

func (*Ports) All() map[string]string
func (*Ports) Check(ctx context.Context, address string) error
func (*Ports) Control(_ string, address string, _ syscall.RawConn) error
func (*Ports) Set(purpose string, addr net.Addr)

func Presents(constructor any) fx.Option

func ProvideState(constructor any) fx.Option

const Ready State = "ready"

func ResolveNeeds(all []Module) []Module

func Routes(addRoutes any) Option

func Run(constructor any) fx.Option

type Runner interface {
	Start(ctx context.Context) error
	Stop()
}

func Schedules(constructor any) fx.Option

func Serve(newClient any, methods any) Option

type Standing = ModuleStatus

const Starting State = "starting"

type State string

type StatusTable struct {
	_ [0]func() // no ==
}

func (*StatusTable) All() []ModuleStatus
func (*StatusTable) AllWithFaults(ctx context.Context) []ModuleStatus
func (*StatusTable) Awaited() string
func (*StatusTable) AwaitedBy(waitingFor func() string)
func (*StatusTable) Leaving() bool
func (*StatusTable) LeavingBy(isLeaving func() bool)
func (*StatusTable) Look(ctx context.Context) []ModuleStatus
func (*StatusTable) Set(module string, state State)
func (*StatusTable) SetAwaitedFunc(waitingFor func() string)
func (*StatusTable) SetLeavingFunc(isLeaving func() bool)

type StopRequest struct {
	Module   string
	ExitCode int
}

const Stopping State = "stopping"

func Storage(migrations func() (fs.FS, error)) fx.Option

func Subscriptions(constructor any) fx.Option

type Surfaces struct {
	fx.In
	All []web.Surface
}

func Watches(constructor any) fx.Option
