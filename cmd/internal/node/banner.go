package node

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/node/ports"
	"holon/cmd/internal/node/telemetry"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/runtime/db/moduledb"
)

// startupBanner has the facts that a node prints and logs once it is ready.
type startupBanner struct {
	settings *settings.Settings
	node     modules.Node
	cluster  *cluster.Cluster
	stores   []*moduledb.DB
	// backup is the status of the continuous backup. It is nil if backup.to is not set.
	backup *admin.ContinuousBackup
	// scheme is "http" or "https", for the public port. waitingFor names what the node needs from other nodes before it can serve, and
	// may be empty.
	scheme, waitingFor string
	startDuration      time.Duration
	credentials        credentials.Credentials
	// movedModules has one message for each module that holon move has brought here or taken away. The messages explain why the node's
	// modules differ from its -m flag.
	movedModules []string
}

func newBanner(s *nodeSetup, p *nodeComponents) startupBanner {
	return startupBanner{
		settings: s.settings, node: s.identity, credentials: s.credentials, movedModules: s.placement.DescribeMoves(),
		cluster: p.graph.Network.cluster, stores: p.graph.Host.Stores(), backup: p.continuousBackup.Status(),
		scheme: p.publicPort.Scheme(), waitingFor: p.state.UnmetRequirement(), startDuration: p.state.StartDuration(),
	}
}

// reportReady reports that the node is ready, and on which addresses. It always writes log entries, which programs can parse. If the
// log format is text, it first prints the banner.
func (b startupBanner) reportReady(e program.CommandEnvironment, log *slog.Logger) {
	s := b.settings
	switch {
	case e.Embedded || !telemetry.IsTextLog(e.Err, s.Config.Log):
	case program.Getenv(e.Env, settings.SplitVariable) != "":
		b.writeForSplit(e.Err)
	default:
		b.write(&terminal.SafeWriter{To: e.Err, Colours: true, Program: e.Program.Name}, telemetry.UseColour(e.Err, e.Env))
	}
	log.Info("node ready", "node", b.node.Name, "took", b.startDuration.Round(time.Millisecond).String(),
		"modules", s.Placed, slog.Group("addresses", sortedAttrs(b.node.Ports.All())...), "data_dir", b.node.DataDir, "config", s.File)
	if b.backup != nil {
		log.Info("continuous backup is on", "to", b.backup.To, "modules", b.backup.Modules, "every", s.Config.Backup.Every.String())
	}
	if outlets, inlets := b.describeBrokers(); len(outlets)+len(inlets) > 0 {
		log.Info("outlets and inlets of this node", "outlets", outlets, "inlets", inlets)
	}
	for _, text := range describeExposedPorts(b.node.Ports.All(), b.scheme, s.Config.InsecureNetwork) {
		log.Warn("reachable by others", "what", text)
	}
	for _, w := range s.Warnings {
		log.Warn("check the configuration", "warning", w)
	}
	if w := program.VersionMismatch(); w != "" {
		log.Warn("check go.mod", "warning", w)
	}
}

// sortedAttrs converts a map to log attributes, sorted by key.
func sortedAttrs(m map[string]string) []any {
	var out []any
	for _, key := range slices.Sorted(maps.Keys(m)) {
		out = append(out, slog.String(key, m[key]))
	}
	return out
}

// write prints the banner: a table of the node's addresses, data, security and cluster.
func (b startupBanner) write(w io.Writer, colour bool) {
	bold := func(s string) string {
		if !colour {
			return s
		}
		return "\x1b[1m" + s + "\x1b[0m"
	}
	addrs := b.node.Ports.All()
	fmt.Fprintf(w, "\n  %s  ready in %s\n\n", bold(b.settings.Program.Name+" "+b.node.Version), b.startDuration.Round(time.Millisecond))
	t := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	row := func(name, format string, args ...any) {
		fmt.Fprintf(t, "  %s\t%s\n", name, fmt.Sprintf(format, args...))
	}
	rows := func(name string, texts []string) {
		for _, text := range texts {
			row(name, "%s", text)
			name = ""
		}
	}
	for _, r := range b.addressRows() {
		row(r[0], "%s", r[1])
	}
	files, servers := b.describeStorage()
	rows("Database", servers)
	row("Data", "%s   (%s)", b.displayDataDir(), files)
	if b.backup != nil {
		row("Backup", "%s   (%s)", b.backup.To, b.describeBackup(len(servers) > 0))
	}
	rows("Security", b.describeSecurity(addrs))
	row("Node", "%s   (calls on %s, gossip on %s)", b.node.Name, addrs["node"], addrs["gossip"])
	if found := b.settings.ChosenAddress; found.Addr.IsValid() {
		row("Address", "%s   (%s)", found.Addr, found.Reason)
	}
	row("Modules", "%s", cmp.Or(strings.Join(b.settings.Placed, " "), "none   (holon move MODULE --to "+b.node.Name+" brings one here)"))
	rows("Moved", b.movedModules)
	outlets, inlets := b.describeBrokers()
	for _, text := range outlets {
		row("Outlet", "%s", text)
	}
	for _, text := range inlets {
		row("Inlet", "%s", text)
	}
	row("Cluster", "%s", b.describeCluster())
	if what := b.waitingFor; what != "" {
		row("Waits for", "%s   (/readyz answers 503 until then)", what)
	}
	if api := b.browsableAPI(); api != "" {
		row("Try", "curl -s %s/health", api)
	}
	_ = t.Flush() // a write error means that the terminal is closed
	fmt.Fprintf(w, "\n  Ctrl-C stops; twice stops at once.\n\n")
}

// addressRows returns the names and texts of the banner's rows for the ports that people use.
func (b startupBanner) addressRows() (rows [][2]string) {
	addrs := b.node.Ports.All()
	row := func(name, text string) { rows = append(rows, [2]string{name, text}) }
	for _, at := range ports.AddressesOfPort(addrs, "http") {
		row("API", terminal.URL(b.scheme, at))
	}
	for _, at := range ports.AddressesOfPort(addrs, ports.Redirect) {
		row("Redirect", terminal.URL("http", at)+"   (to HTTPS)")
	}
	if gateway, ok := b.settings.Sections["gateway"].(*gatewayfx.Settings); ok && gateway.Docs && b.browsableAPI() != "" {
		row("API docs", b.browsableAPI()+"/docs")
	}
	if !terminal.IsSocketPath(addrs["admin"]) {
		row("Console", terminal.URL("http", addrs["admin"])+admin.ConsolePath)
	}
	row("Admin", terminal.URL("http", addrs["admin"])+"   (/status /readyz /metrics /debug/pprof/)")
	if at, ok := addrs["health"]; ok {
		row("Health", terminal.URL("http", at)+"   (/livez /readyz /metrics)")
	}
	return rows
}

// browsableAPI returns the URL of the first API port that is no Unix socket, or "".
func (b startupBanner) browsableAPI() string {
	for _, at := range ports.AddressesOfPort(b.node.Ports.All(), "http") {
		if !terminal.IsSocketPath(at) {
			return terminal.URL(b.scheme, at)
		}
	}
	return ""
}

// writeForSplit prints one line, from which "holon dev --split" makes a banner for all its nodes.
func (b startupBanner) writeForSplit(w io.Writer) {
	addrs := b.node.Ports.All()
	part := admin.NodeBanner{Title: b.settings.Program.Name + " " + b.node.Version, Modules: b.settings.Placed}
	part.AdminURL = terminal.URL("http", addrs["admin"])
	part.Rows = append(b.addressRows(), [2]string{"Data", b.displayDataDir()})
	part.Rows = append(part.Rows, [2]string{"Security", strings.Join(b.describeSecurity(addrs), "; ")})
	for _, d := range b.stores {
		database := "SQLite"
		if server := d.Stats().Server; server != nil {
			database = "PostgreSQL at " + server.At
		}
		if !slices.Contains(part.Databases, database) {
			part.Databases = append(part.Databases, database)
		}
	}
	encoded, _ := json.Marshal(part) // strings cannot fail
	fmt.Fprintf(w, "%s%s\n", admin.NodeBannerPrefix, encoded)
}

// describeBrokers describes the node's connections to message brokers and webhooks, one line each. Outlets send events, and inlets
// receive them.
func (b startupBanner) describeBrokers() (outlets, inlets []string) {
	all := admin.ConfiguredBrokers(b.settings.Placement(), b.settings.Placed)
	var topics []string
	for i, o := range all.Outlets { // an outlet has one entry for each module, and these are adjacent
		if topics = append(topics, o.Topics...); i+1 == len(all.Outlets) || all.Outlets[i+1].Name != o.Name {
			outlets = append(outlets, fmt.Sprintf("%s to %s %s   (%s)", o.Name, o.Kind, o.To, strings.Join(topics, ", ")))
			topics = nil
		}
	}
	for _, in := range all.Inlets {
		inlets = append(inlets, fmt.Sprintf("%s from %s %s   (%s)", in.Name, in.Kind, in.From, strings.Join(in.Topics, ", ")))
	}
	return outlets, inlets
}

// describeCluster returns the number of peers. For a node that is alone, it returns how to add another node.
func (b startupBanner) describeCluster() string {
	c := b.cluster
	v := c.View()
	id, s := cmp.Or(b.settings.Config.Cluster, v.Cluster), b.settings
	switch {
	case v.Peers() > 0:
		return fmt.Sprintf("%.8s, with %s", id, terminal.Plural(v.Peers(), "other node", "other nodes"))
	case len(s.Config.Join) > 0:
		return "none reached yet; trying " + strings.Join(s.Config.Join, ", ")
	case b.credentials.FromClusterSecret:
		return fmt.Sprintf("%.8s, alone   (others: holon run --join %s, with the same cluster_secret)", id, c.Addr())
	case !terminal.IsLoopback(c.Addr()) && !s.Config.InsecureNetwork: // other nodes need a certificate to join
		return fmt.Sprintf("%.8s, alone   (others: holon token create -m MODULES prints what to type there)", id)
	default:
		return fmt.Sprintf("%.8s, alone   (others: holon run -m MODULES --join %s)", id, c.Addr())
	}
}

// describeStorage returns a description of the data dir's contents, and one line for each PostgreSQL database with its modules.
func (b startupBanner) describeStorage() (files string, servers []string) {
	at := make(map[string][]string)
	for _, d := range b.stores {
		if s := d.Stats().Server; s != nil {
			at[s.At] = append(at[s.At], d.Module())
		}
	}
	for _, where := range slices.Sorted(maps.Keys(at)) {
		servers = append(servers, fmt.Sprintf("%s   (PostgreSQL, data of %s)", where, strings.Join(at[where], ", ")))
	}
	if len(servers) > 0 && !slices.ContainsFunc(b.stores, func(d *moduledb.DB) bool { return !d.Shared() }) {
		return "this node's own files", servers
	}
	return "SQLite, synced to disk before each response", servers
}

// describeBackup describes which data the continuous backup covers. usesPostgres is true if some of the node's data is in PostgreSQL,
// which the backup omits.
func (b startupBanner) describeBackup(usesPostgres bool) string {
	what := "continuous; this node keeps no data in files"
	if len(b.backup.Modules) > 0 {
		what = fmt.Sprintf("continuous, the changes of %s every %s", strings.Join(b.backup.Modules, ", "), b.settings.Config.Backup.Every)
	}
	if usesPostgres {
		what += "; NOT the data on PostgreSQL"
	}
	return what
}

// displayDataDir returns the data dir with "./" before a relative path, so that it is recognizable as a path.
func (b startupBanner) displayDataDir() string {
	dir := b.node.DataDir
	if filepath.IsAbs(dir) || strings.HasPrefix(dir, ".") {
		return dir
	}
	return "./" + dir
}

// describeSecurity returns the banner's lines about security. They list the ports that other machines can reach, and how nodes
// authenticate each other.
func (b startupBanner) describeSecurity(addrs map[string]string) []string {
	trust, scheme := b.credentials.Status(b.settings.Config.InsecureNetwork), b.scheme
	open := describeExposedPorts(addrs, scheme, trust != nil && trust.Insecure)
	nodePortsExposed := !terminal.IsLoopback(addrs["node"]) || !terminal.IsLoopback(addrs["gossip"])
	texts := []string{strings.Join(open, "; ")}
	switch {
	case len(open) > 0 && !nodePortsExposed:
		texts[0] += "; the rest is loopback only"
	case len(open) == 0 && scheme == "https":
		texts[0] = "loopback only, the API with TLS"
	case len(open) == 0:
		texts[0] = "loopback only, plain HTTP"
	}
	if !nodePortsExposed || trust == nil || trust.Insecure {
		return texts
	}
	if len(open) == 0 {
		texts = nil // drop "loopback only", which is not true of the node ports
	}
	if trust.Secret {
		return append(texts, "nodes identify themselves (mutual TLS) by cluster_secret; whoever has it controls the cluster")
	}
	texts = append(texts, "nodes identify themselves (mutual TLS); this node's certificate is valid until "+trust.ExpiresAt.Format("2 January 2006"))
	if trust.Authority {
		texts = append(texts, "keep a copy of "+credentials.AuthorityPath(b.displayDataDir())+": it signs the certificates of this cluster")
	}
	return texts
}

// describeExposedPorts returns a warning for each of this node's addresses that is open to anyone on the network.
func describeExposedPorts(addrs map[string]string, scheme string, insecure bool) (open []string) {
	how := " is plain HTTP and open to everyone: put TLS in front"
	if scheme == "https" {
		how = " is open to everyone, with TLS"
	}
	for _, at := range ports.AddressesOfPort(addrs, "http") {
		if !terminal.IsLoopback(at) {
			open = append(open, "the API on "+at+how)
		}
	}
	for _, at := range ports.AddressesOfPort(addrs, "health") {
		if !terminal.IsLoopback(at) {
			open = append(open, "health and metrics on "+at+" are open to everyone")
		}
	}
	if at := addrs["node"]; insecure && !terminal.IsLoopback(at) {
		open = append(open, "anyone who reaches "+at+" controls this node (--insecure-network)")
	}
	return open
}
