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
func (*Adapter) Register(module string, h http.Handler, healthPath string) error
func (*Adapter) Serve(module string)
func (*Adapter) ServeHere(w http.ResponseWriter, r *http.Request, module string) bool
func (*Adapter) ServeLocal(w http.ResponseWriter, r *http.Request, module string) bool
func (*Adapter) Serves(module string) (serving bool, healthy bool)
func (*Adapter) StartChecks(onChange func(module string, fault error))
func (*Adapter) State(module string) (serving bool, healthy bool)
func (*Adapter) Stop(ctx context.Context) error
func (*Adapter) StopChecks()
func (*Adapter) Unregister(ctx context.Context, module string) error
func (*Adapter) Wait(ctx context.Context) error
func (*Adapter) Withdraw(module string)

func Address(h http.Header, module string, instance string, remoteAddr string, host string)

func CleanRequestHeaders(h http.Header)

func ClearDeadline(w http.ResponseWriter, r *http.Request)

func Dial(dial func(ctx context.Context, network string, addr string) (net.Conn, error), timeout time.Duration) func(context.Context, string, string) (net.Conn, error)

func DropHop(h http.Header)

const Gateway = ".holon-"

const HeaderPrefix = "X-Holon-"

func Introduce(h http.Header, principal contract.Principal)

func KeepOriginal(r *http.Request, header http.Header, keepURL bool, isCall bool) *http.Request

func Measure(r *http.Request, module string) (end func(remote bool, httpStatus int, response http.Header))

func New(p Params) *Adapter

func NewPort(a *Adapter, instanceID string, maxConns int, log *slog.Logger) *Port

const Ours = "X-Holon-"

type Params struct {
	Log    *slog.Logger
	Tracer trace.TracerProvider
	Strict bool
}

type Port struct {
}

func (*Port) Close() error
func (*Port) CloseUntrusted(isTrusted func(net.Conn) bool)
func (*Port) Drain(ctx context.Context) error
func (*Port) InFlight() int
func (*Port) Review(isTrusted func(net.Conn) bool)
func (*Port) ServeConn(c net.Conn)
func (*Port) ServeHTTP(w http.ResponseWriter, r *http.Request)
func (*Port) Take(c net.Conn)

func RecordCall(r *http.Request, module string) (end func(remote bool, httpStatus int, response http.Header))

func Refusal(resp *http.Response) (reason string, ok bool)

func RefusalReason(resp *http.Response) (reason string, refused bool)

func RemoveHopByHop(h http.Header)

func RoutePattern(response http.Header) string

func SendOriginal(r *http.Request)

func SetPrincipal(h http.Header, principal contract.Principal)

func SetStreaming(h http.Header)

func SetTarget(h http.Header, module string, instance string, remoteAddr string, host string)

func SetValues(ctx context.Context, h http.Header)

func SignPrincipal(h http.Header, auth *trust.PeerAuth)

func Streams(h http.Header)

func Unhop(h http.Header)

const ViaMarker = ".holon-"

func Vouch(h http.Header, auth *trust.PeerAuth)

func Wrap(h http.Handler, middleware ...func(http.Handler) http.Handler) http.Handler
