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
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/wake"
)

// clusterMembership joins the cluster, reacts to changes in the cluster, and leaves it. It also opens the port for calls from other nodes.
type clusterMembership struct {
	network  *clusterNetwork
	settings *settings.Settings
	opener   *ports.Opener
	renewer  *credentials.CertificateRenewer
	host     interface {
		Withdraw(module string)
		Events() *delivery.Admin
	}
	calls *dispatch.Dispatcher
	// fail stops the node with an error.
	fail func(error)
	// checkOpenFiles logs a warning if modules that have moved to this node may run out of file descriptors.
	checkOpenFiles func()
	log            *slog.Logger

	// watchers counts the background goroutines that react to changes in the cluster. They end when the node leaves the cluster.
	watchers sync.WaitGroup
}

// startNodePort opens the port for calls from other nodes. Calls to a module are refused until that module has started, so that
// callers try another node.
func (m *clusterMembership) startNodePort(ctx context.Context) error {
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

// advertisedAddr returns the address that other nodes must use to call this node. The settings advertise and node.advertise_port
// override the listener's host and port.
func (m *clusterMembership) advertisedAddr(listenAddr net.Addr) string {
	host, port, err := net.SplitHostPort(listenAddr.String())
	if err == nil && m.settings.Config.Advertise != "" {
		host = m.settings.Config.Advertise
	}
	if forwarded := m.settings.Config.Node.AdvertisePort; forwarded != 0 {
		port = strconv.Itoa(forwarded)
	}
	return net.JoinHostPort(host, port)
}

func (m *clusterMembership) closeNodePort(context.Context) error { return m.network.mesh.Close() }

// join opens the gossip port and starts the goroutines that react to the cluster. It does not wait for peers: the search for them
// continues in the background while the node runs.
func (m *clusterMembership) join(ctx context.Context) error {
	nw, s := m.network, m.settings
	try := func(addr string) (bool, error) {
		if err := nw.cluster.SetBind(addr); err != nil {
			return false, err
		}
		err := nw.cluster.Start(ctx)
		taken, ok := errors.AsType[*cluster.BindError](err)
		return ok && taken.Taken, err
	}
	if err := ports.BindToFreePort(s, m.log, "gossip.addr", s.Config.Gossip.Addr, try); err != nil {
		return err
	}
	if at, err := net.ResolveTCPAddr("tcp", nw.cluster.Addr()); err == nil {
		m.opener.Ports.Set("gossip", at)
	}
	nw.remote.Start()
	// The context inCluster is cancelled when the node leaves the cluster. The goroutine that runs watchClusterChanges cancels it on return.
	inCluster, cancel := context.WithCancel(context.WithoutCancel(ctx))
	m.watchers.Go(func() { m.stopOnClusterConflict(inCluster) })
	m.watchers.Go(func() {
		defer cancel()
		m.watchClusterChanges()
	})
	for _, module := range s.Program.ModuleNames() {
		m.watchers.Go(func() { m.wakeRelaysOnInstanceChange(inCluster, module) })
	}
	if at := m.opener.Ports.All()["node"]; s.Config.InsecureNetwork && !terminal.IsLoopback(at) {
		m.watchers.Go(func() { m.repeatInsecureWarning(inCluster, at) })
	}
	m.watchers.Go(m.renewer.Run)
	return nil
}

// insecureWarningInterval is the time between two warnings about --insecure-network.
const insecureWarningInterval = time.Minute

// repeatInsecureWarning periodically logs that anyone who can reach addr controls this node. Each warning lists the nodes that have no
// certificate yet.
func (m *clusterMembership) repeatInsecureWarning(ctx context.Context, addr string) {
	wake.Every(ctx, insecureWarningInterval, func(context.Context) {
		m.log.Warn("anyone who reaches this node controls it (--insecure-network)", "at", addr, "without certificate", m.network.cluster.UncertifiedNodes())
	})
}

// stopOutgoingCalls shuts down the client for calls to other nodes. The modules have stopped by then, so no caller is left.
func (m *clusterMembership) stopOutgoingCalls(context.Context) error {
	m.network.remote.Stop()
	return nil
}

// leave announces that this node is leaving the cluster, and waits for the background goroutines to end. The node's databases are
// closed by then, so another node may take over their data.
//
// It is no error if the peers do not confirm. They may be stopping or unreachable, and will detect by themselves that the node is
// gone.
func (m *clusterMembership) leave(ctx context.Context) error {
	if err := m.network.cluster.Leave(ctx); err != nil {
		m.log.Info("left the cluster without confirmation from its peers", "err", err)
	}
	m.watchers.Wait()
	return nil
}

// stopOnClusterConflict stops the node when the cluster reports a fatal conflict, such as another node that has taken over a module. It runs
// until ctx ends.
func (m *clusterMembership) stopOnClusterConflict(ctx context.Context) {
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

// logMemberChanges compares two snapshots of the cluster's members, and logs the nodes that have joined, restarted or left.
func (m *clusterMembership) logMemberChanges(before, after *cluster.View) {
	for _, at := range after.Nodes {
		was, here := before.Node(at.Name)
		if at.Name != after.Self.Name && (!here || was.Boot != at.Boot) {
			m.log.Info("node joined", "node", at.Name, "addr", at.Addr, "others", after.Peers())
		}
	}
	for _, was := range before.Nodes {
		if _, here := after.Node(was.Name); here || was.Name == after.Self.Name {
			continue
		}
		how := "lost"
		if was.State == cluster.Draining {
			how = "left"
		}
		m.log.Info("node is gone", "node", was.Name, "how", how, "others", after.Peers())
	}
}

// warnIfCanaryUsesSQLite warns if a module is configured for canary releases but uses SQLite. It reports whether it has warned.
//
// In a canary release, traffic shifts away from a failing version of the module. That needs several instances, but a module on SQLite
// has only one. This method checks modules on other nodes, whose database engine is known only through gossip.
func (m *clusterMembership) warnIfCanaryUsesSQLite(v *cluster.View, module string) bool {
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

// watchClusterChanges logs which nodes join or leave the cluster, until this node leaves. A change may mean that a module has moved.
// So it also checks whether a warning about canary releases, open files or low memory is now due. It logs each such warning only once.
func (m *clusterMembership) watchClusterChanges() {
	changes, stop := m.network.cluster.Watch()
	defer stop()
	last := new(cluster.View)
	guarded, runsUserModule := slices.Clone(m.settings.Config.GuardedModules), m.settings.RunsModule("user")
	for v := range changes {
		m.logMemberChanges(last, v)
		guarded = slices.DeleteFunc(guarded, func(module string) bool { return m.warnIfCanaryUsesSQLite(v, module) })
		last = v
		m.checkOpenFiles()
		if _, here := v.Self.Module("user"); here && !runsUserModule {
			runsUserModule = true
			warnIfLowMemory(m.log, memlimit.FromCgroup, maxConcurrentHashes(m.settings))
		}
	}
}

// wakeRelaysOnInstanceChange retries the delivery of events to a module whenever the module's instances on other nodes change. It runs until
// ctx ends.
//
// It watches the load balancer's list of instances, not the cluster's member list. The member list changes slightly earlier, so a
// retry at that moment could miss the new instance.
func (m *clusterMembership) wakeRelaysOnInstanceChange(ctx context.Context, module string) {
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
