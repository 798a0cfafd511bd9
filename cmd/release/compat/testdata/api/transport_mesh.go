package mesh

import "holon/transport/adapter"
import "holon/transport/balance"
import "context"
import "holon/transport/contract"
import "net"
import "github.com/prometheus/client_golang/prometheus"
import "holon/transport/rpc"
import "github.com/go-kit/kit/sd"
import "log/slog"
import "time"
import "holon/transport/trust"

type Instance struct {
	balance.Instance
	Version string
}

func New(p Params) (*Node, error)

type Node struct {
	_ [0]func() // no ==
}

func (*Node) Attach(d *rpc.Dispatcher, a *adapter.Adapter, gatewayConns int) (err error)
func (*Node) Close() error
func (*Node) Drain(ctx context.Context) error
func (*Node) Follow(module string, tell func([]Instance)) (stop func())
func (*Node) InFlight() int
func (*Node) Listen(ln net.Listener, died func(error))
func (*Node) Probe(ctx context.Context, addr string, node string, boot string) bool
func (*Node) Remote() *rpc.Remote
func (*Node) Renew()
func (*Node) Review()

type Params struct {
	Name      string
	Boot      string
	Release   string
	Contracts []contract.Contract
	Cluster   func() string
	Instancer func(module string) sd.Instancer
	Version   func(module string, in balance.Instance) string
	Guards    *balance.Guards
	Trust     *trust.Door
	Wait      time.Duration
	Log       *slog.Logger
	Metrics   prometheus.Registerer
}
