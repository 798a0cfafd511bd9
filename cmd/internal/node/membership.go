package node

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/node/homecheck"
	"holon/cmd/internal/node/ports"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/transport/balance"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/wake"
)

// membership makes a node a member of its cluster: it opens the node port, joins, follows the cluster's changes and leaves.
type membership struct {
	network  *network
	settings *settings.Settings
	opener   *ports.Opener
	renewer  *credentials.Renewer
	host     interface {
		Withdraw(module string)
		Events() *events.Admin
	}
	calls *rpc.Dispatcher
	// fail stops the node.
	fail func(error)
	// checkOpenFiles warns if the modules that have moved here may run out of open files.
	checkOpenFiles func()
	log            *slog.Logger

	// watchers are the goroutines that follow the cluster.
	watchers sync.WaitGroup
}

// startNodePort opens the port for calls of other nodes. They are told to go elsewhere until the modules are there.
func (m *membership) startNodePort(ctx context.Context) error {
	ln, err := m.opener.OpenPort(ctx, "node", m.settings.Config.Node.Addr)
	if err != nil {
		return err
	}
	nw := m.network
	if err := nw.cluster.SetAddr(m.advertisedAddr(ln.Addr())); err != nil {
		return errors.Join(err, ln.Close())
	}
	m.calls.Serve(admin.NodeContract.Module)
	nw.mesh.Listen(ln, m.opener.FailureHandler("node"))
	return nil
}

// advertisedAddr is how other nodes reach an address of this one.
func (m *membership) advertisedAddr(at net.Addr) string {
	host, port, err := net.SplitHostPort(at.String())
	if err == nil && m.settings.Config.Advertise != "" {
		host = m.settings.Config.Advertise
	}
	if forwarded := m.settings.Config.Node.AdvertisePort; forwarded != 0 {
		port = strconv.Itoa(forwarded)
	}
	return net.JoinHostPort(host, port)
}

func (m *membership) closeNodePort(context.Context) error { return m.network.mesh.Close() }

// join begins to gossip. Who else is there is found out in the background, and for as long as the node runs.
func (m *membership) join(ctx context.Context) error {
	nw, s := m.network, m.settings
	try := func(addr string) (bool, error) {
		if err := nw.cluster.SetBind(addr); err != nil {
			return false, err
		}
		err := nw.cluster.Start(ctx)
		taken, ok := errors.AsType[*cluster.BindError](err)
		return ok && taken.Taken, err
	}
	if err := ports.TryPorts(s, m.log, "gossip.addr", s.Config.Gossip.Addr, try); err != nil {
		return err
	}
	if at, err := net.ResolveTCPAddr("tcp", nw.cluster.Addr()); err == nil {
		m.opener.Ports.Set("gossip", at)
	}
	nw.remote.Start()
	inCluster, cancel := context.WithCancel(context.WithoutCancel(ctx))
	m.watchers.Go(func() { m.watchFaults(inCluster) })
	m.watchers.Go(func() {
		defer cancel()
		m.watchView()
	})
	for _, module := range s.Program.ModuleNames() {
		m.watchers.Go(func() { m.wakeRelaysOnChange(inCluster, module) })
	}
	if at := m.opener.Ports.All()["node"]; s.Config.InsecureNetwork && !terminal.IsLoopback(at) {
		m.watchers.Go(func() { m.repeatInsecureWarning(inCluster, at) })
	}
	m.watchers.Go(m.renewer.Run)
	return nil
}

// insecureWarningInterval is the time between two warnings that everybody is believed.
const insecureWarningInterval = time.Minute

// repeatInsecureWarning says so until the cluster is left, where other machines reach the node, and who has no certificate yet.
func (m *membership) repeatInsecureWarning(ctx context.Context, at string) {
	wake.Every(ctx, insecureWarningInterval, func(context.Context) {
		m.log.Warn("anyone who reaches this node controls it (--insecure-network)", "at", at, "without certificate", m.network.cluster.UncertifiedNodes())
	})
}

// stopOutgoingCalls ends the calls to other nodes, which nobody here makes any more.
func (m *membership) stopOutgoingCalls(context.Context) error {
	m.network.remote.Stop()
	return nil
}

// leave ends this node's part in the cluster: with the data closed, another may have it. Where nobody takes notice, because
// all go at once or none can be heard, they find out by themselves.
func (m *membership) leave(ctx context.Context) error {
	if err := m.network.cluster.Leave(ctx); err != nil {
		m.log.Info("left the cluster without confirmation from its peers", "err", err)
	}
	m.watchers.Wait()
	return nil
}

// watchFaults stops the node when the cluster says that it must not go on, until the cluster is left.
func (m *membership) watchFaults(ctx context.Context) {
	for {
		select {
		case err := <-m.network.cluster.Fault():
			for _, taken := range m.network.cluster.LostHomes() {
				m.host.Withdraw(taken.Module) // the node stops in order, and must not answer for it meanwhile
			}
			m.fail(homecheck.ExplainClusterError(err))
		case <-ctx.Done():
			return
		}
	}
}

// logMemberChanges logs who has come and gone.
func (m *membership) logMemberChanges(before, v *cluster.View) {
	for _, at := range v.Nodes {
		was, here := before.Node(at.Name)
		if at.Name != v.Self.Name && (!here || was.Boot != at.Boot) {
			m.log.Info("node joined", "node", at.Name, "addr", at.Addr, "others", v.Peers())
		}
	}
	for _, was := range before.Nodes {
		if _, here := v.Node(was.Name); here || was.Name == v.Self.Name {
			continue
		}
		how := "lost"
		if was.State == cluster.Draining {
			how = "left"
		}
		m.log.Info("node is gone", "node", was.Name, "how", how, "others", v.Peers())
	}
}

// warnIfGuardedOnSQLite warns if a guarded module runs on another node with its data in files, and reports whether it has warned. The settings of
// this node cannot tell that.
func (m *membership) warnIfGuardedOnSQLite(v *cluster.View, module string) bool {
	for _, home := range m.network.cluster.Homes() {
		at, _ := v.Node(home.Node)
		if state, runs := at.Module(module); home.Module == module && runs && !state.Shared && at.Name != v.Self.Name {
			m.log.Warn("a guard has no effect, because its module keeps its data in files, which only one node can serve",
				"name", module, "node", at.Name, "hint", "keep the data on a database server (--database), or take the module out of guarded_modules")
			return true
		}
	}
	return false
}

// watchView logs the changes of the cluster, and warns of what they bring.
func (m *membership) watchView() {
	changes, stop := m.network.cluster.Watch()
	defer stop()
	last := new(cluster.View)
	guarded, runsUserModule := slices.Clone(m.settings.Config.GuardedModules), m.settings.Runs("user")
	for v := range changes {
		m.logMemberChanges(last, v)
		guarded = slices.DeleteFunc(guarded, func(module string) bool { return m.warnIfGuardedOnSQLite(v, module) })
		last = v
		m.checkOpenFiles()
		if _, here := v.Self.Module("user"); here && !runsUserModule {
			runsUserModule = true
			warnIfLowMemory(m.log, memlimit.FromCgroup, maxConcurrentHashes(m.settings))
		}
	}
}

// wakeRelaysOnChange delivers the events that wait for a module whenever its instances on other nodes change, until the cluster is left. It follows
// the instances that calls choose from: the view changes a moment earlier.
func (m *membership) wakeRelaysOnChange(ctx context.Context, module string) {
	_, changed := m.network.remote.Instances(module)
	m.host.Events().Wake(module)
	for {
		select {
		case <-changed:
			var now []balance.Instance
			if now, changed = m.network.remote.Instances(module); len(now) > 0 {
				m.host.Events().Wake(module)
			}
		case <-ctx.Done():
			return
		}
	}
}
