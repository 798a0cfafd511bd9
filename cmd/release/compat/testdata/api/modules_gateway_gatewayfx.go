package gatewayfx

import "holon/modules/gateway/internal/auth"
import "holon/configs"
import "holon/transport/contract"
import "holon/modules/gateway/internal/edge"
import "holon/modules/gateway"
import "net/http"
import "holon/modules"
import "holon/modules/gateway/internal/routes"
import "time"
import "holon/transport/web"

type ACME struct {
	Hosts          []string
	AcceptTerms    bool
	Email          string
	Directory      string
	EABKeyID       string
	EABHMACKey     string
	EABHMACKeyFile string
}

type Certificate = gateway.Certificate

const Closed gateway.Breaker = "closed"

type Crowd = gateway.Crowd

type Diff = edge.Diff

type Instance = gateway.Instance

type Issuer = auth.Issuer

type IssuerState = gateway.IssuerState

func Module() modules.Module

type Options struct {
	Title         string
	Description   string
	License       string
	Schemes       []string
	Cookie        web.Cookie
	Authenticator any
	Identify      func(*http.Request) (contract.Principal, error)
	Needs         []string
	Errors        web.ErrorFormat
	ErrorPage     web.ErrorPage
	Lenient       bool
	Middleware    []func(http.Handler) http.Handler
}

type RateLimit struct {
	Name     string
	Requests int
	Per      time.Duration
	Burst    int
	For      []string
	By       string
}

func (*RateLimit) Defaults()

type Route = routes.Route

type RouteState = gateway.RouteState

type Routes struct {
	*edge.Routes
}

func (*Routes) HasCertificate(host string) bool
func (*Routes) HasKeys() bool
func (*Routes) Reload(s *Settings) (Diff, error)

type Settings struct {
	RequestTimeout           time.Duration
	ReadHeaderTimeout        time.Duration
	IdleTimeout              time.Duration
	MaxHeaderSize            configs.Bytes
	MaxHeaderFields          int
	MaxURL                   configs.Bytes
	MaxBody                  configs.Bytes
	MaxUpload                configs.Bytes
	MaxConnections           int
	MaxConnectionsPerAddress int
	HTTP2                    string
	MaxStreams               int
	PingInterval             time.Duration
	PingTimeout              time.Duration
	SlowRequest              time.Duration
	KeyRefresh               time.Duration
	TokenCache               int
	IssuerRefresh            time.Duration
	Issuers                  []Issuer
	Docs                     bool
	TLS                      TLS
	ACME                     ACME
	TrustedProxies           []string
	CORS                     routes.CORS
	MaxClients               int
	Shed                     string
	RateLimits               []RateLimit
	Routes                   []Route
}

func (*Settings) Validate() error
func (*Settings) Warnings() (all []string)

type Status = edge.Status

type TLS struct {
	CertFile string
	KeyFile  string
}

func With(o Options) modules.Module
