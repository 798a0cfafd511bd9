package web

import "context"
import "holon/transport/contract"
import "net/http"
import "io"
import "net"
import "net/netip"
import "github.com/prometheus/client_golang/prometheus"
import "holon/transport/web/internal/routestats"
import "log/slog"
import "holon/transport/status"
import "time"
import "crypto/tls"
import "go.opentelemetry.io/otel/trace"
import "crypto/x509"

type API struct {
	_ [0]func() // no ==
}

func (*API) Counts() []Count
func (*API) Document() []byte
func (*API) Forget(p *ProxyRoute)
func (*API) GoOutside(o ProxyRouter)
func (*API) LetIn(c *CORS)
func (*API) PublicURL(r *http.Request) string
func (*API) RemoveProxyRoute(p *ProxyRoute)
func (*API) Routes() []RouteInfo
func (*API) Samples() []RouteSamples
func (*API) Scheme() string
func (*API) ServeHTTP(rw http.ResponseWriter, r *http.Request)
func (*API) ServeModule(w http.ResponseWriter, r *http.Request, module string)
func (*API) ServesDocs() bool
func (*API) SetCORS(c *CORS)
func (*API) SetProxyRouter(router ProxyRouter)
func (*API) Traffic() []Traffic

type Access uint8

func Add[In, Out any](a *API, r Route, fn func(context.Context, *In) (*Out, error))

func AddStream[In any](a *API, r Route, mediaType string, fn func(context.Context, *In) (func(*Stream), error))

type Admission interface {
	Busy() bool
	Come(hints AdmissionHints, draining <-chan struct{}) (ticket int64, admitted bool)
	Leave(ticket int64)
}

type AdmissionHints struct {
	Known bool
	Keyed bool
}

func Admit(w http.ResponseWriter, identify func() (contract.Principal, error), applyLimits func(contract.Principal) error) (contract.Principal, error)

func ArrivalTime(w http.ResponseWriter) time.Time

func Arrived(w http.ResponseWriter) time.Time

type Authenticator interface {
	Authenticate(ctx context.Context, token string) (contract.Principal, error)
}

func Bearer(header []string) (string, error)

func BodyTimedOut(r *http.Request) bool

type CORS struct {
	Origins     []string
	Methods     []string
	Headers     []string
	Expose      []string
	Credentials bool
	MaxAge      time.Duration
}

type Certificate struct {
}

func (*Certificate) Config() *tls.Config
func (*Certificate) Leaf() *x509.Certificate

func CheckRoles(principal contract.Principal, roles []string) error

type Claim = AdmissionHints

func ClearTokens(ctx context.Context)

func ClientOf(ctx context.Context) netip.Addr

func Confirm(ctx context.Context, check func(context.Context) error, onDenied func(error)) (stop func())

type Cookie struct {
	Name           string
	Domain         string
	SameSite       http.SameSite
	TrustedOrigins []string
}

type Count = routestats.Count

func Cut(w http.ResponseWriter, code string, why string)

func DefaultLimits() Limits

type Doorman = Admission

var ErrNoToken error

var ErrStreamOver error

type ErrorFormat struct {
	_ [0]func() // no ==
}

type ErrorPage func(w io.Writer, r *http.Request, p *Problem) error

func ErrorsAs[T any](body func(r *http.Request, p *Problem) T) ErrorFormat

func Explain(w http.ResponseWriter, why string)

const Failed = "failed"

const FaultScope = "insufficient_scope"

type FieldError struct {
	Location string
	Message  string
}

func (FieldError) Field() string
func (FieldError) Rule() string

type Filter struct {
	Kind    string
	Route   string
	TraceID string
	Limit   int
}

func FromBody[Req, Resp any](method func(context.Context, Req) (Resp, error)) func(context.Context, *JSON[Req]) (*JSON[Resp], error)

func FromParams[Req, Resp any](method func(context.Context, Req) (Resp, error)) func(context.Context, *Req) (*JSON[Resp], error)

type Guard interface {
	Admit(h http.Header, r *http.Request, route *RouteInfo, who contract.Principal) error
	Enter(ctx context.Context, r *http.Request, route *RouteInfo, who contract.Principal) (done func(httpStatus int), err error)
}

const HTTP2Always = "always"

const HTTP2Never = "never"

const HTTP2OverTLS = "tls"

func Identify(ctx context.Context, a Authenticator, header []string) (contract.Principal, error)

func IdentifyOptionally(ctx context.Context, timeout time.Duration) contract.Principal

func IsPreflight(r *http.Request) bool

func IsTLS(r *http.Request) bool

type JSON[T any] struct {
	Body T
}

func LateBody(r *http.Request) bool

type Limit struct {
	Name    string
	Setting string
	Now     string
	Refusal string
}

type Limits struct {
	RequestTimeout     time.Duration
	ReadHeaderTimeout  time.Duration
	IdleTimeout        time.Duration
	MaxHeaderBytes     int
	MaxHeaderFields    int
	MaxURL             int
	MaxBody            int64
	MaxConns           int
	MaxConnsPerAddress int
	IdleGrace          time.Duration
	HTTP2              string
	MaxStreams         int
	PingInterval       time.Duration
	PingTimeout        time.Duration
}

func (Limits) Describe() []Limit

func LoadCertificate(certFile string, keyFile string, log *slog.Logger) (*Certificate, error)

func MoveStreamToken(r *http.Request) bool

func New(p Params) (*API, error)

func NewRecorder(slowThreshold time.Duration) *Recorder

func NewServer(h http.Handler, l Limits, log *slog.Logger) *Server

func Note(w http.ResponseWriter, subject string)

func NoteGRPC(w http.ResponseWriter, code uint32) (httpStatus int)

func OnDrain(ctx context.Context, f func()) (stop func() bool)

func OnLeaving(ctx context.Context, f func()) (stop func() bool)

func OnceOf(ctx context.Context) contract.Once

func OpenStream(w http.ResponseWriter, r *http.Request, mediaType string) *Stream

type Outside = ProxyRouter

type Params struct {
	Title      string
	Version    string
	About      string
	License    string
	Auth       Authenticator
	Identify   func(*http.Request) (contract.Principal, error)
	Schemes    []string
	Cookie     Cookie
	Errors     ErrorFormat
	ErrorPage  ErrorPage
	NoDocs     bool
	Lenient    bool
	Middleware []func(http.Handler) http.Handler
	Limits     Limits
	Log        *slog.Logger
	Metrics    prometheus.Registerer
	Recorder   *Recorder
	Tracer     trace.TracerProvider
	Guard      Guard
	Doorman    Admission
	Client     func(*http.Request) netip.Addr
	BaseURL    func(*http.Request) string
	Front      http.Handler
	Surfaces   []Surface
	Prefixes   []string
}

type Passage = ProxyRoute

func Preflight(r *http.Request) bool

type Problem struct {
	Type    string
	Title   string
	Status  int
	Detail  string
	Code    string
	Hint    string
	TraceID string
	Errors  []FieldError
	Details map[string]string
}

func (*Problem) ContentType(string) string
func (*Problem) Error() string
func (*Problem) GetHeaders() http.Header
func (*Problem) GetStatus() int
func (*Problem) Unwrap() error

func ProblemOf(ctx context.Context, err error) *Problem

type ProxyRoute struct {
	Name     string
	Timeout  time.Duration
	MaxBody  int64
	Streams  bool
	Upgrades bool
	GRPC     bool
	IsCall   func(*http.Request) bool
	AsSent   bool
	Vital    bool
	Token    bool
	Module   bool
	Owner    string
	CORS     *CORS
	Handler  http.Handler
}

type ProxyRouter interface {
	Find(r *http.Request) *ProxyRoute
}

const Public Access = 1

func RecheckAccess(ctx context.Context, check func(context.Context) error, onDenied func(error)) (stop func())

type Recorder struct {
	_ [0]func() // no ==
}

func (*Recorder) Await(traceID string) (result <-chan Request, stop func())
func (*Recorder) List(f Filter) []Request

func RefreshTokenOf(ctx context.Context) string

const Refused = "refused"

func Reply[T any](reply T, err error) (*JSON[T], error)

type Request struct {
	Time      time.Time
	Kind      string
	Method    string
	Route     string
	Path      string
	Status    int
	Code      string
	Why       string
	Took      time.Duration
	Waited    time.Duration
	Read      time.Duration
	TraceID   string
	RequestID string
	Subject   string
	Calls     []contract.Call
	MoreCalls int
}

const RequestIDHeader = "X-Request-Id"

type Route struct {
	Method         string
	Path           string
	ID             string
	Summary        string
	About          string
	Access         Access
	Knows          bool
	Alone          bool
	Scope          string
	NeedsClient    bool
	Keyed          bool
	Status         int
	Codes          []status.Code
	Timeout        time.Duration
	MaxBody        int64
	MaxBodySetting string
	AfterResponse  func(ctx context.Context, httpStatus int)
	Roles          []string
	NeedsToken     bool
	Yields         bool
	Lenient        bool
}

type RouteInfo struct {
	Module string
	Method string
	Path   string
	ID     string
	Access Access
	Keyed  bool
	Alone  bool
	Scope  string
	Yields bool
	Knows  bool
	Roles  string
}

type RouteSamples = routestats.RouteSamples

type Sample = routestats.Sample

func SchemeOf(ctx context.Context) string

func Secured(r *http.Request) bool

type Server struct {
}

func (*Server) Connections() int
func (*Server) EnableTLS(c *tls.Config)
func (*Server) Full() bool
func (*Server) InFlight() int
func (*Server) Lame()
func (*Server) Secure(c *tls.Config)
func (*Server) ServeHTTP(w http.ResponseWriter, r *http.Request)
func (*Server) Shutdown(ctx context.Context) error
func (*Server) Start(ln net.Listener, onFailure func(error))
func (*Server) StartDrain()

func SetAbortReason(w http.ResponseWriter, code string, why string)

func SetFailureReason(w http.ResponseWriter, why string)

func SetGRPCStatus(w http.ResponseWriter, code uint32) (httpStatus int)

func SetRoutePattern(w http.ResponseWriter, pattern string)

func SetSubject(w http.ResponseWriter, subject string)

func SetTokens(ctx context.Context, t Tokens)

const SignedIn Access = 0

const Slow = "slow"

type Stream struct {
}

func (*Stream) Wait(wakeup <-chan struct{}, timeout time.Duration) error
func (*Stream) Write(p []byte) (int, error)

type Surface struct {
	Module     string
	Routes     func(*API)
	Middleware []func(http.Handler) http.Handler
}

func TokenOf(ctx context.Context) string

func TokenOfPage(r *http.Request) bool

type Tokens struct {
	Access     string
	Refresh    string
	AccessTTL  time.Duration
	RefreshTTL time.Duration
}

type Traffic = routestats.Traffic

func WriteBodyTimeout(w http.ResponseWriter, r *http.Request)

func WriteLateBody(w http.ResponseWriter, r *http.Request)

func WriteProblem(w http.ResponseWriter, r *http.Request, err error)

func WriteRefusal(w http.ResponseWriter, r *http.Request, httpStatus int, code string, detail string)
