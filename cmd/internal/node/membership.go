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

// membership manages a node's place in its cluster. It opens the node port, joins the cluster, reacts to the cluster's changes, and
// leaves.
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
	// fail stops the node with an error.
	fail func(error)
	// checkOpenFiles logs a warning if modules that have moved to this node may run out of file descriptors.
	checkOpenFiles func()
	log            *slog.Logger

	// watchers counts the goroutines that join starts. They end when the node leaves the cluster.
	watchers sync.WaitGroup
}

// startNodePort opens the port for calls from other nodes. Calls to a module are refused until that module has started, so that
// callers try another node.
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

// advertisedAddr returns the address at which other nodes reach the node port. It applies the settings advertise and
// node.advertise_port.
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

// join opens the gossip port and starts the goroutines that react to the cluster. It does not wait for peers: the search for them
// continues in the background while the node runs.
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
	// inCluster ends when the node has left the cluster, because watchView returns then.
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

// insecureWarningInterval is the time between two warnings about --insecure-network.
const insecureWarningInterval = time.Minute

// repeatInsecureWarning warns at intervals that the node port at the address at accepts anyone. Each warning lists the nodes that have
// no certificate yet.
func (m *membership) repeatInsecureWarning(ctx context.Context, at string) {
	wake.Every(ctx, insecureWarningInterval, func(context.Context) {
		m.log.Warn("anyone who reaches this node controls it (--insecure-network)", "at", at, "without certificate", m.network.cluster.UncertifiedNodes())
	})
}

// stopOutgoingCalls shuts down the client for calls to other nodes. The modules have stopped by then, so no caller is left.
func (m *membership) stopOutgoingCalls(context.Context) error {
	m.network.remote.Stop()
	return nil
}

// leave announces that this node leaves the cluster, and waits for the watchers. It runs after the stores are closed, so another node
// may then take over their data.
//
// A missing confirmation is no error. The peers may be stopping too or be unreachable, and they detect the absence themselves.
func (m *membership) leave(ctx context.Context) error {
	if err := m.network.cluster.Leave(ctx); err != nil {
		m.log.Info("left the cluster without confirmation from its peers", "err", err)
	}
	m.watchers.Wait()
	return nil
}

// watchFaults stops the node when the cluster reports a fatal conflict, such as another node that has taken over a module. It runs
// until ctx ends.
func (m *membership) watchFaults(ctx context.Context) {
	for {
		select {
		case err := <-m.network.cluster.Fault():
			for _, taken := range m.network.cluster.LostHomes() {
				m.host.Withdraw(taken.Module) // the orderly stop takes time, and the module must not serve meanwhile
			}
			m.fail(homecheck.ExplainClusterError(err))
		case <-ctx.Done():
			return
		}
	}
}

// logMemberChanges logs the nodes that have joined, restarted or left between two views.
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

// warnIfGuardedOnSQLite warns if a module with a canary guard runs on another node and uses SQLite there. It reports whether it has
// warned. Only the cluster's view shows this case, not this node's settings.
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

// watchView reacts to each new view of the cluster, until the node leaves. It logs changes of the members, and repeats the checks
// whose result a move can change.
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

// wakeRelaysOnChange retries the delivery of events to a module whenever its instances on other nodes change. It runs until ctx ends.
//
// It watches the list of instances from which calls choose. The cluster's view changes slightly before that list, so a retry after a
// new view could come too early.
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
