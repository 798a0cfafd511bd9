package edge

import "context"
import "holon/modules/gateway/internal/core"
import "holon/modules/gateway/internal/guard"
import "holon/modules"
import "holon/modules/gateway/internal/proxy"
import "holon/modules/gateway/internal/routes"
import "time"
import "holon/transport/web"

type Certificate struct {
	Hosts     []string
	File      string
	Until     time.Time
	Fault     string
	NextOrder time.Time
}

type Crowd = guard.Crowd

type Diff = routes.Diff

type Handled struct {
	Module    string
	Requests  uint64
	Errors    uint64
	Took      time.Duration
	Elsewhere map[string]uint64
}

type Instance = proxy.Instance

type IssuerState = core.IssuerState

type RouteState struct {
	Name      string
	Hosts     []string
	Methods   []string
	Path      string
	Module    string
	Service   string
	Handler   bool
	GRPC      bool
	Own       bool
	Auth      string
	Scope     string
	RateLimit string
	Priority  string
	Roles     []string
	Scopes    []string
	Retried   uint64
	Ejected   uint64
	Limited   uint64
	Shed      uint64
	Instances []Instance
	Why       string
}

type Routes struct {
	_ [0]func() // no ==
}

func (*Routes) CheckPorts(ctx context.Context, ports *modules.Ports) error
func (*Routes) Crowds() []Crowd
func (*Routes) Find(method string, host string, path string) *RouteState
func (*Routes) Handled() (out []Handled)
func (*Routes) List() []RouteState
func (*Routes) Reload(to Routing) (Diff, error)
func (*Routes) Start(ctx context.Context) error
func (*Routes) Status() Status
func (*Routes) Stop()

type Routing struct {
	Routes []routes.Route
	Limits []guard.Rule
	CORS   routes.CORS
}

func (Routing) Validate() error

type Status struct {
	Traffic      []web.Traffic
	Routes       []RouteState
	Crowds       []Crowd
	Issuers      []IssuerState
	Certificates []Certificate
}
