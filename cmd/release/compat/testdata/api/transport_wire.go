package wire

import "bytes"
import "context"
import "holon/transport/contract"
import "net"
import "github.com/prometheus/client_golang/prometheus"
import "log/slog"
import "time"
import "go.opentelemetry.io/otel/trace"
import "holon/transport/trust"

type Conn struct {
	*framedConn
	_ [0]func() // no ==
}

func (*Conn) Call(ctx context.Context, r *Request, decode func(body []byte) error) error
func (*Conn) Close() error
func (*Conn) Done() <-chan struct{}
func (*Conn) Err() error
func (*Conn) Going() bool
func (*Conn) GoingAway() bool
func (*Conn) InFlight() int
func (*Conn) Peer() Hello
func (*Conn) Proved() *trust.Peer
func (*Conn) Suspect(stop <-chan struct{}) bool
func (*Conn) VerifiedPeer() *trust.Peer

func DefaultLimits() Limits

func Dial(ctx context.Context, p DialParams) (*Conn, error)

type DialParams struct {
	Addr    string
	Expect  Expect
	Hello   func() Hello
	Check   func(Hello) error
	Dial    func(ctx context.Context, network string, addr string) (net.Conn, error)
	Limits  Limits
	Log     *slog.Logger
	Metrics *Metrics
}

type Expect struct {
	Node string
	Boot string
}

type Handler func(ctx context.Context, r *Request, reply *bytes.Buffer) error

type Hello struct {
	Cluster string
	Node    string
	Boot    string
	Modules []Module
	Release string
}

func (Hello) String() string

type Limits struct {
	Calls       int
	Pending     int
	Handshake   time.Duration
	Quiet       time.Duration
	Answer      time.Duration
	Connections int
	Held        int64
}

func (Limits) Validate() error

type LostError struct {
	Peer string
	Err  error
}

func (*LostError) As(target any) bool
func (*LostError) Error() string
func (*LostError) Unwrap() error

const MaxMessage = 4194304

type Metrics struct {
}

type Module struct {
	Name    string
	Major   int
	Methods []string
	Digest  string
}

func NewMetrics(r prometheus.Registerer) (*Metrics, error)

func NewServer(p ServerParams) (*Server, error)

func NotBegun(err error) error

type NotSentError struct {
	Peer string
	Why  string
	Err  error
}

func (*NotSentError) As(target any) bool
func (*NotSentError) Error() string
func (*NotSentError) Unwrap() error

type Peer struct {
	Hello    Hello
	Addr     string
	Since    time.Time
	InFlight int
}

type Request struct {
	Method     string
	Caller     string
	Principal  contract.Principal
	Word       contract.Signature
	Trace      trace.SpanContext
	Idempotent bool
	Body       []byte
	Peer       *trust.Peer
	Repeatable bool
	Measured   bool
	Report     []byte
	Brief      bool
	KeyScope   string
	Fields     string
	Values     string
	Baggage    string
}

type Server struct {
	_ [0]func() // no ==
}

func (*Server) Close() error
func (*Server) Connections() []Peer
func (*Server) Drain(ctx context.Context) error
func (*Server) InFlight() int
func (*Server) Renew()
func (*Server) Review(isTrusted func(net.Conn) bool)
func (*Server) Start(ln net.Listener, onFailure func(error))

type ServerParams struct {
	Handler Handler
	Hello   func() Hello
	Secure  func(net.Conn) (net.Conn, error)
	Check   func(Hello) error
	Other   func(net.Conn)
	Limits  Limits
	Log     *slog.Logger
	Metrics *Metrics
}

const WhyDial = "dial"

const WhyDown = "down"

const WhyFull = "full"

const WhyGoing = "going"

const WhyHandshake = "handshake"

const WhyIdentity = "identity"

const WhyRefused = "refused"

type framedConn struct {
}
