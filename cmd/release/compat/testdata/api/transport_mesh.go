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

func (*Node) Attach(dispatcher *rpc.Dispatcher, httpAdapter *adapter.Adapter, maxGatewayConns int) (err error)
func (*Node) Close() error
func (*Node) CloseUntrusted()
func (*Node) Drain(ctx context.Context) error
func (*Node) Follow(module string, onChange func([]Instance)) (stop func())
func (*Node) InFlight() int
func (*Node) Listen(ln net.Listener, onFailure func(error))
func (*Node) Probe(ctx context.Context, addr string, node string, boot string) bool
func (*Node) ReconnectIfMethodsAdded()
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
	Trust     *trust.PeerAuth
	Wait      time.Duration
	Log       *slog.Logger
	Metrics   prometheus.Registerer
}
