package modules

import "holon/modules/broker"
import "context"
import "holon/transport/contract"
import "github.com/go-kit/kit/endpoint"
import "holon/transport/events"
import "holon/modules/internal/flow"
import "io/fs"
import "go.uber.org/fx"
import "net/http"
import "holon/modules/internal/kernel"
import "github.com/ThreeDotsLabs/watermill/message"
import "holon/modules/internal/release"
import "log/slog"
import "database/sql"
import "holon/modules/storage/steps"
import "time"
import "holon/transport/web"

func About(text string) Option

func Adopt(schema string) fx.Option

type Board = StatusTable

func CallMiddleware(constructor any) fx.Option

func Contracts(all []Module) []contract.Contract

func Database(migrations fs.FS) fx.Option

func Declarations(all []Module) *release.Declarations

var ErrSilent error

var ErrStorageTimeout error

func EventMiddleware(constructor any) fx.Option

func Feed[E any](topics ...contract.Topic[E]) Option

func Fitted(all []Module) []Module

func Flow[In any](f steps.Flow[In], run any, signals ...FlowSignal) Option

type FlowAdmin = flow.Admin

type FlowSignal struct {
	_ [0]func() // no ==
}

func Forget(forget any) Option

func FromHTTP(h HTTP) Module

type Grant = kernel.Grant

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
	AsSent        bool
	GRPC          []string
	Needs         []string
	Handler       any
}

func (*HTTP) Prefixes() (all []string)

func Handler(h HTTP) Option

type Host = kernel.Host

func Inbound(topics ...contract.AnyTopic) Option

func InboundAdapter(name string, adapt broker.Adapter) Option

type InletState = kernel.InletState

func Isolation(level sql.IsolationLevel) fx.Option

func Job[E any](topic contract.Topic[E], run any) Option

func Methods(constructor any) fx.Option

type Middleware struct {
	Calls  []endpoint.Middleware
	Events []message.HandlerMiddleware
	Routes []func(http.Handler) http.Handler
}

func (Middleware) Wrap(all ...Module) []Module

func Missed(missed any) fx.Option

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
	Commands        []any
}

func (Module) Allow(method contract.Described, to ...string) Module
func (Module) Grant(method contract.Described, to ...string) Module
func (Module) With(parts ...any) Module

type ModuleStatus = kernel.ModuleStatus

func Names(all []Module) []string

func Needs(names ...string) Option

func New(c contract.Contract, parts ...any) Module

func NewBoard() *StatusTable

func NewStatusTable() *StatusTable

type Node = kernel.Node

func On[E any](topic contract.Topic[E], handle any) Option

func OnParked[E any](topic contract.Topic[E], handle any) Option

type Option func(Module) Module

type OwnPortError = kernel.OwnPortError

func Part(all []Module, name string, caller contract.Caller, needs []string, options ...fx.Option) (fx.Option, error)

type Placement struct {
	All      []Module
	Placed   []string
	Settings map[string]any
	Strict   bool
	Testing  bool
	Lenient  bool
	Accept   []string
	Delivery events.Settings
	Outlets  []broker.Outlet
	Inlets   []broker.Inlet
}

func (Placement) Options() (fx.Option, error)
func (Placement) OutletSubscribers() []contract.Subscriber
func (Placement) Wire(log *slog.Logger, node ...fx.Option) error

type Ports = kernel.Ports

func Presents(constructor any) fx.Option

func ProvideState(constructor any) fx.Option

func Public(topics ...contract.AnyTopic) Option

const Ready kernel.State = "ready"

type ReleaseModuleReport = release.ModuleReport

type ReleaseReport = release.Report

func RenamedFrom(name string) Option

func ReplyTable(name string) fx.Option

func ResolveNeeds(all []Module) []Module

func RouteMiddleware(constructor any) Option

func Routes(addRoutes any) Option

func Run(constructor any) fx.Option

type Runner interface {
	Start(ctx context.Context) error
	Stop()
}

func Schedules(constructor any) fx.Option

func Serve(newClient any, methods any) Option

func Settings[S any](defaults func() *S) Option

func Signal[E any](topic contract.Topic[E], runKey func(E) string) FlowSignal

type Standing = ModuleStatus

const Starting kernel.State = "starting"

type State = kernel.State

type StatusTable = kernel.StatusTable

type StopRequest = kernel.StopRequest

func StopTimeout(limit time.Duration) Option

const Stopping kernel.State = "stopping"

func Storage(migrations func() (fs.FS, error)) fx.Option

func Subscribe(s contract.Subscriber, handlers ...Option) Option

func Subscriptions(constructor any) fx.Option

type Surfaces = kernel.Surfaces

func TakeHandler(from string, topic contract.AnyTopic) Option

func TakeTables(from string, tables ...string) Option

func Uses[S any](module string) Option

func Watch[E any](topic contract.Topic[E], watch any) Option

func Watches(constructor any) fx.Option
