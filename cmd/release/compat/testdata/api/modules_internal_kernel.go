package kernel

import "context"
import "holon/transport/contract"
import "holon/transport/events"
import "holon/modules/internal/flow"
import "go.uber.org/fx"
import "net"
import "holon/modules/internal/release"
import "holon/modules/storage/schedule"
import "holon/modules/storage"
import "syscall"
import "time"
import "holon/transport/web"
import "crypto/x509"

type Grant struct {
	Method contract.Described
	To     []string
}

type Host struct {
	_ [0]func() // no ==
}

func (*Host) CanMove(module string) error
func (*Host) CanRestart(module string) error
func (*Host) Check(ctx context.Context) map[string]error
func (*Host) CheckStores(ctx context.Context) (release.Report, error)
func (*Host) ClaimHomes(ctx context.Context, claimHome func(context.Context, *storage.DB) error) error
func (*Host) ClaimStores(ctx context.Context) error
func (*Host) CloseStores(ctx context.Context) error
func (*Host) Events() *events.Admin
func (*Host) FailedSchedules() (failed []schedule.State)
func (*Host) Flows() flow.Admin
func (*Host) Hold(ctx context.Context, module string) (blockedAt time.Time, err error)
func (*Host) Inlets() (states []InletState)
func (*Host) OpenStores(ctx context.Context) error
func (*Host) Opening() (module string, progress string)
func (*Host) PauseRelays()
func (*Host) Placed() []string
func (*Host) Prepare(ctx context.Context, module string) error
func (*Host) Remove(module string)
func (*Host) ResumeRelays()
func (*Host) RunSchedule(name string) bool
func (*Host) Schedules(ctx context.Context) ([]schedule.State, error)
func (*Host) SettleStores(ctx context.Context, claimHome func(context.Context, *storage.DB) error) error
func (*Host) Shutdown(ctx context.Context) error
func (*Host) Start(ctx context.Context) error
func (*Host) StartConsumers(ctx context.Context) error
func (*Host) StartModules(ctx context.Context, names ...string) error
func (*Host) StartRelays(ctx context.Context) error
func (*Host) StartRouters(ctx context.Context) error
func (*Host) Stop()
func (*Host) StopConsumers()
func (*Host) StopModules(ctx context.Context, names ...string) error
func (*Host) StopRelays()
func (*Host) StopRequests() <-chan StopRequest
func (*Host) StopRouters()
func (*Host) StopTimeout() time.Duration
func (*Host) Store(module string) *storage.DB
func (*Host) StoreOpenProgress() (module string, progress string)
func (*Host) Stores() []*storage.DB
func (*Host) Withdraw(module string)

type InletState struct {
	Name     string
	Module   string
	Kind     string
	From     string
	State    string
	Since    time.Time
	Reason   string
	Stored   int64
	Repeated int64
	Parked   int64
	Ignored  int64
}

type ModuleStatus struct {
	Module string
	State  State
	Since  time.Time
	Fault  error
}

type Node struct {
	Name       string
	Version    string
	Program    string
	Boot       string
	DataDir    string
	Dir        string
	NewStores  []string
	Server     func(module string) *storage.Server
	Ports      *Ports
	HTTPAddr   string
	Roots      *x509.CertPool
	HasCrashed bool
}

type OwnPortError struct {
	Address string
	Port    string
}

func (*OwnPortError) Error() string

type Ports struct {
	_ [0]func() // no ==
}

func (*Ports) All() map[string]string
func (*Ports) Check(ctx context.Context, address string) error
func (*Ports) Control(_ string, address string, _ syscall.RawConn) error
func (*Ports) Set(purpose string, addr net.Addr)

type State string

type StatusTable struct {
	_ [0]func() // no ==
}

func (*StatusTable) All() []ModuleStatus
func (*StatusTable) AllWithFaults(ctx context.Context) []ModuleStatus
func (*StatusTable) Awaited() string
func (*StatusTable) AwaitedBy(waitingFor func() string)
func (*StatusTable) Leaving() bool
func (*StatusTable) LeavingBy(isLeaving func() bool)
func (*StatusTable) Look(ctx context.Context) []ModuleStatus
func (*StatusTable) Set(module string, state State)
func (*StatusTable) SetAwaitedFunc(waitingFor func() string)
func (*StatusTable) SetLeavingFunc(isLeaving func() bool)

type StopRequest struct {
	Module   string
	ExitCode int
}

type Surfaces struct {
	fx.In
	All []web.Surface
}
