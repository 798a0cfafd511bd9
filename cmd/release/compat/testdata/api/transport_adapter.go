package adapter

import "context"
import "holon/transport/contract"
import "net/http"
import "net"
import "log/slog"
import "time"
import "go.opentelemetry.io/otel/trace"
import "holon/transport/trust"

type Adapter struct {
	_ [0]func() // no ==
}

func (*Adapter) Empty() bool
func (*Adapter) EndStreams()
func (*Adapter) Faults() map[string]error
func (*Adapter) Hold(ctx context.Context, module string) error
func (*Adapter) Register(module string, h http.Handler, health string) error
func (*Adapter) Serve(module string)
func (*Adapter) ServeHere(w http.ResponseWriter, r *http.Request, module string) bool
func (*Adapter) Serves(module string) (live bool, well bool)
func (*Adapter) StartChecks(told func(module string, fault error))
func (*Adapter) Stop(ctx context.Context) error
func (*Adapter) StopChecks()
func (*Adapter) Unregister(ctx context.Context, module string) error
func (*Adapter) Wait(ctx context.Context) error
func (*Adapter) Withdraw(module string)

func Address(h http.Header, module string, instance string, from string, host string)

func Dial(dial func(ctx context.Context, network string, addr string) (net.Conn, error), within time.Duration) func(context.Context, string, string) (net.Conn, error)

func DropHop(h http.Header)

const Gateway = ".holon-"

func Introduce(h http.Header, who contract.Principal)

func Measure(r *http.Request, module string) (end func(remote bool, httpStatus int, response http.Header))

func New(p Params) *Adapter

func NewPort(a *Adapter, self string, conns int, log *slog.Logger) *Port

const Ours = "X-Holon-"

type Params struct {
	Log    *slog.Logger
	Tracer trace.TracerProvider
}

type Port struct {
}

func (*Port) Close() error
func (*Port) Drain(ctx context.Context) error
func (*Port) InFlight() int
func (*Port) Review(fine func(net.Conn) bool)
func (*Port) ServeHTTP(w http.ResponseWriter, r *http.Request)
func (*Port) Take(c net.Conn)

func Refusal(resp *http.Response) (why string, ok bool)

func Streams(h http.Header)

func Unhop(h http.Header)

func Vouch(h http.Header, by *trust.Door)

func Wrap(h http.Handler, middleware ...func(http.Handler) http.Handler) http.Handler
