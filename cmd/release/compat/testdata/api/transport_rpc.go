package rpc

import "holon/transport/balance"
import "bytes"
import "context"
import "holon/transport/contract"
import "github.com/go-kit/kit/endpoint"
import "github.com/prometheus/client_golang/prometheus"
import "github.com/go-kit/kit/sd"
import "holon/transport/shape"
import "log/slog"
import "time"
import "go.opentelemetry.io/otel/trace"
import "holon/transport/trust"
import "holon/transport/wire"

func Bind[Req, Resp any](l Link, m contract.Method[Req, Resp]) func(context.Context, Req) (Resp, error)

func BindAt[Req, Resp any](l Link, m contract.Method[Req, Resp]) func(ctx context.Context, node string, req Req) (Resp, error)

func BindBackground[Req, Resp any](l Link, m contract.Method[Req, Resp]) func(context.Context, Req) (Resp, error)

type Call struct {
	Method string
	Caller contract.Caller
}

func CallOf(ctx context.Context) Call

type Dispatcher struct {
	_ [0]func() // no ==
}

func (*Dispatcher) Answer(ctx context.Context, r *wire.Request, reply *bytes.Buffer) error
func (*Dispatcher) For(caller contract.Caller) Link
func (*Dispatcher) Forward(send func(ctx context.Context, method string, request []byte) (reply []byte, err error))
func (*Dispatcher) HandleRaw(name string, h wire.Handler) error
func (*Dispatcher) HandleRequest(ctx context.Context, r *wire.Request, reply *bytes.Buffer) error
func (*Dispatcher) Hold(ctx context.Context, module string) error
func (*Dispatcher) Loads() []Load
func (*Dispatcher) Offered(contracts []contract.Contract) []wire.Module
func (*Dispatcher) Register(c contract.Contract, handlers ...Handler) error
func (*Dispatcher) SendRaw(ctx context.Context, caller contract.Caller, name string, body []byte, decodeReply func(reply []byte) error) error
func (*Dispatcher) SendRawAt(ctx context.Context, node string, caller contract.Caller, name string, body []byte) error
func (*Dispatcher) SendRawFor(ctx context.Context, key string, caller contract.Caller, name string, body []byte, decodeReply func(reply []byte) error) error
func (*Dispatcher) Serve(module string)
func (*Dispatcher) SetHistory(c contract.Contract, h shape.History)
func (*Dispatcher) Traffic() []Traffic
func (*Dispatcher) Unregister(ctx context.Context, module string) error
func (*Dispatcher) Withdraw(module string)

var ErrUnknownMethod error

func Handle[Req, Resp any](m contract.Method[Req, Resp], fn func(context.Context, Req) (Resp, error)) Handler

func HandleEndpoint[Req, Resp, In, Out any](m contract.Method[Req, Resp], e endpoint.Endpoint, decode func(Req) In, encode func(Out) Resp) Handler

type Handler struct {
	_ [0]func() // no ==
}

func (Handler) Info() contract.Info
func (Handler) WithoutMiddleware() Handler
func (Handler) Wrap(middleware ...endpoint.Middleware) Handler

type Link struct {
}

func (Link) CallEncoded(ctx context.Context, method string, request []byte) (reply []byte, err error)
func (Link) ForAnyUser() Link
func (Link) Withdrawn() <-chan struct{}

type Load struct {
	Module string
	Node   string
	Calls  uint64
	Failed uint64
}

func New(p Params) (*Dispatcher, error)

func NewRemote(p RemoteParams) (*Remote, error)

type Params struct {
	Strict  bool
	Lenient bool
	Log     *slog.Logger
	Remote  *Remote
	Tracer  trace.TracerProvider
	Grants  map[string][]contract.Caller
	Allows  map[string][]contract.Caller
	Metrics prometheus.Registerer
}

func PeerOf(ctx context.Context) *trust.Peer

type Remote struct {
	_ [0]func() // no ==
}

func (*Remote) Instances(module string) (_ []balance.Instance, changed <-chan struct{})
func (*Remote) Start()
func (*Remote) States(module string) []State
func (*Remote) Stop()

type RemoteParams struct {
	Self      string
	Instancer func(module string) sd.Instancer
	Modules   []contract.Contract
	Guards    *balance.Guards
	Version   func(module string, in balance.Instance) string
	Patience  time.Duration
	Dial      func(context.Context, balance.Instance) (*wire.Conn, error)
	Log       *slog.Logger
	Metrics   prometheus.Registerer
}

type State struct {
	balance.State
	Connected bool
	Major     int
	Methods   []string
	Failed    error
}

type Traffic struct {
	Caller  contract.Caller
	Module  string
	Remote  bool
	Calls   uint64
	Failed  uint64
	Took    time.Duration
	Waiting int
}
