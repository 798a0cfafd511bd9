package edge

import "context"
import "holon/modules/gateway"
import "holon/modules/gateway/internal/guard"
import "holon/modules"
import "holon/modules/gateway/internal/routes"
import "time"
import "holon/transport/web"

type Diff = routes.Diff

type Handled struct {
	Module    string
	Requests  uint64
	Errors    uint64
	Took      time.Duration
	Elsewhere map[string]uint64
}

type Routes struct {
	_ [0]func() // no ==
}

func (*Routes) CheckPorts(ctx context.Context, ports *modules.Ports) error
func (*Routes) Crowds() []gateway.Crowd
func (*Routes) Find(method string, host string, path string) *gateway.RouteState
func (*Routes) Handled() (out []Handled)
func (*Routes) List() []gateway.RouteState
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
	Routes       []gateway.RouteState
	Crowds       []gateway.Crowd
	Issuers      []gateway.IssuerState
	Certificates []gateway.Certificate
}
