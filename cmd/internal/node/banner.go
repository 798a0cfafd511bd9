package node

import (
	"cmp"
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
	"holon/modules/storage"
)

// banner holds what a node says about itself when it is ready.
type banner struct {
	settings *settings.Settings
	node     modules.Node
	cluster  *cluster.Cluster
	stores   []*storage.DB
	// backup is nil without backup.to.
	backup *admin.ContinuousBackup
	// scheme is that of the public port, and awaited what the node still needs of others.
	scheme, awaited string
	took            time.Duration
	credentials     credentials.Credentials
	// moved says where the node's modules differ from -m.
	moved []string
}

func newBanner(s *basis, p *parts) banner {
	return banner{
		settings: s.settings, node: s.identity, credentials: s.credentials, moved: s.placement.Messages(),
		cluster: p.graph.Network.cluster, stores: p.graph.Host.Stores(), backup: p.continuous.Status(),
		scheme: p.public.Scheme(), awaited: p.state.Awaited(), took: p.state.Took(),
	}
}

// tellReady says once that the node runs and where: to people in a block, to programs, which read the log as JSON, in
// one line of it.
func (b banner) tellReady(e program.Environment, log *slog.Logger) {
	s := b.settings
	if telemetry.TextLog(e.Err, s.Config.Log) {
		b.writeBanner(&terminal.SafeWriter{To: e.Err, Colours: true, Program: e.Program.Name}, telemetry.Colour(e.Err, e.Env))
	}
	log.Info("node ready", "node", b.node.Name, "took", b.took.Round(time.Millisecond).String(),
		"modules", s.Placed, slog.Group("addresses", attrs(b.node.Ports.All())...), "data_dir", b.node.DataDir, "config", s.File)
	if b.backup != nil {
		log.Info("continuous backup is on", "to", b.backup.To, "modules", b.backup.Modules, "every", s.Config.Backup.Every.String())
	}
	if outlets, inlets := b.brokers(); len(outlets)+len(inlets) > 0 {
		log.Info("outlets and inlets of this node", "outlets", outlets, "inlets", inlets)
	}
	for _, text := range exposed(b.node.Ports.All(), b.scheme, s.Config.InsecureNetwork) {
		log.Warn("reachable by others", "what", text)
	}
	for _, w := range s.Warnings {
		log.Warn("check the configuration", "warning", w)
	}
}

// attrs are the entries of a map as a group of attributes, sorted.
func attrs(m map[string]string) []any {
	var out []any
	for _, key := range slices.Sorted(maps.Keys(m)) {
		out = append(out, slog.String(key, m[key]))
	}
	return out
}

// writeBanner tells, once, where everything is. Logs follow.
func (b banner) writeBanner(w io.Writer, colour bool) {
	bold := func(s string) string {
		if !colour {
			return s
		}
		return "\x1b[1m" + s + "\x1b[0m"
	}
	addrs := b.node.Ports.All()
	fmt.Fprintf(w, "\n  %s  ready in %s\n\n", bold(b.settings.Program.Name+" "+b.node.Version), b.took.Round(time.Millisecond))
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
	api := ports.AddressesOf(addrs, "http")
	for _, at := range api {
		row("API", "%s", terminal.URL(b.scheme, at))
	}
	for _, at := range ports.AddressesOf(addrs, ports.Redirect) {
		row("Redirect", "%s   (to HTTPS)", terminal.URL("http", at))
	}
	browsable := slices.IndexFunc(api, func(at string) bool { return !terminal.IsSocketPath(at) })
	if browsable >= 0 {
		row("API docs", "%s/docs", terminal.URL(b.scheme, api[browsable]))
	}
	if !terminal.IsSocketPath(addrs["admin"]) {
		row("Console", "%s", terminal.URL("http", addrs["admin"])+admin.ConsolePath)
	}
	row("Admin", "%s   (/status /readyz /metrics /debug/pprof/)", terminal.URL("http", addrs["admin"]))
	if at, ok := addrs["health"]; ok {
		row("Health", "%s   (/livez /readyz /metrics)", terminal.URL("http", at))
	}
	files, servers := b.dataAt()
	rows("Database", servers)
	row("Data", "%s   (%s)", b.dataDir(), files)
	if b.backup != nil {
		row("Backup", "%s   (%s)", b.backup.To, b.backedUp(len(servers) > 0))
	}
	rows("Security", b.security(addrs))
	row("Node", "%s   (calls on %s, gossip on %s)", b.node.Name, addrs["node"], addrs["gossip"])
	if found := b.settings.ChosenAddress; found.Addr.IsValid() {
		row("Address", "%s   (%s)", found.Addr, found.Reason)
	}
	row("Modules", "%s", cmp.Or(strings.Join(b.settings.Placed, " "), "none   (holon move MODULE --to "+b.node.Name+" brings one here)"))
	rows("Moved", b.moved)
	outlets, inlets := b.brokers()
	for _, text := range outlets {
		row("Outlet", "%s", text)
	}
	for _, text := range inlets {
		row("Inlet", "%s", text)
	}
	row("Cluster", "%s", b.inCluster())
	if what := b.awaited; what != "" {
		row("Waits for", "%s   (/readyz answers 503 until then)", what)
	}
	if browsable >= 0 {
		row("Try", "curl -s %s/health", terminal.URL(b.scheme, api[browsable]))
	}
	_ = t.Flush() // a terminal that is gone
	fmt.Fprintf(w, "\n  Ctrl-C stops; twice stops at once.\n\n")
}

// brokers describes each outlet and inlet of the node in a line.
func (b banner) brokers() (outlets, inlets []string) {
	all := admin.ConfiguredBrokers(b.settings.Placement(), b.settings.Placed)
	var topics []string
	for i, o := range all.Outlets { // it has an entry for each module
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

// inCluster says what is known of other nodes.
func (b banner) inCluster() string {
	w := b.cluster
	v := w.View()
	id, s := cmp.Or(b.settings.Config.Cluster, v.Cluster), b.settings
	switch {
	case v.Peers() > 0:
		return fmt.Sprintf("%.8s, with %s", id, terminal.Plural(v.Peers(), "other node", "other nodes"))
	case len(s.Config.Join) > 0:
		return "none reached yet; trying " + strings.Join(s.Config.Join, ", ")
	case b.credentials.FromClusterSecret:
		return fmt.Sprintf("%.8s, alone   (others: holon run --join %s, with the same cluster_secret)", id, w.Addr())
	case !terminal.IsLoopback(w.Addr()) && !s.Config.InsecureNetwork: // others need proof to join
		return fmt.Sprintf("%.8s, alone   (others: holon token create -m MODULES prints what to type there)", id)
	default:
		return fmt.Sprintf("%.8s, alone   (others: holon run -m MODULES --join %s)", id, w.Addr())
	}
}

// dataAt says what the data dir holds, and which modules' data is on a server.
func (b banner) dataAt() (files string, servers []string) {
	at := make(map[string][]string)
	for _, d := range b.stores {
		if s := d.Stats().Server; s != nil {
			at[s.At] = append(at[s.At], d.Module())
		}
	}
	for _, where := range slices.Sorted(maps.Keys(at)) {
		servers = append(servers, fmt.Sprintf("%s   (PostgreSQL, data of %s)", where, strings.Join(at[where], ", ")))
	}
	if len(servers) > 0 && !slices.ContainsFunc(b.stores, func(d *storage.DB) bool { return !d.Shared() }) {
		return "this node's own files", servers
	}
	return "SQLite, every answer on disk first", servers
}

// backedUp says what the continuous backup gets.
func (b banner) backedUp(onServer bool) string {
	what := "continuous; this node keeps no data in files"
	if len(b.backup.Modules) > 0 {
		what = fmt.Sprintf("continuous, the changes of %s every %s", strings.Join(b.backup.Modules, ", "), b.settings.Config.Backup.Every)
	}
	if onServer {
		what += "; NOT the data on PostgreSQL"
	}
	return what
}

// dataDir is the folder as a person would type it.
func (b banner) dataDir() string {
	dir := b.node.DataDir
	if filepath.IsAbs(dir) || strings.HasPrefix(dir, ".") {
		return dir
	}
	return "./" + dir
}

// security says what is open to whom, and how nodes know each other, in lines.
func (b banner) security(addrs map[string]string) []string {
	trusted, scheme := b.credentials.Status(b.settings.Config.InsecureNetwork), b.scheme
	open := exposed(addrs, scheme, trusted != nil && trusted.Insecure)
	between := !terminal.IsLoopback(addrs["node"]) || !terminal.IsLoopback(addrs["gossip"])
	lines := []string{strings.Join(open, "; ")}
	switch {
	case len(open) > 0 && !between:
		lines[0] += "; the rest is loopback only"
	case len(open) == 0 && scheme == "https":
		lines[0] = "loopback only, the API with TLS"
	case len(open) == 0:
		lines[0] = "loopback only, plain HTTP"
	}
	if !between || trusted == nil || trusted.Insecure {
		return lines
	}
	if len(open) == 0 {
		lines = nil // the API is loopback only, as its line says
	}
	if trusted.Secret {
		return append(lines, "nodes identify themselves (mutual TLS) by cluster_secret; whoever has it controls the cluster")
	}
	lines = append(lines, "nodes identify themselves (mutual TLS); this node's certificate is valid until "+trusted.ExpiresAt.Format("2 January 2006"))
	if trusted.Authority {
		lines = append(lines, "keep a copy of "+credentials.AuthorityPath(b.dataDir())+": it signs the certificates of this cluster")
	}
	return lines
}

// exposed says what other machines reach.
func exposed(addrs map[string]string, scheme string, insecure bool) (open []string) {
	how := " is plain HTTP and open to everyone: put TLS in front"
	if scheme == "https" {
		how = " is open to everyone, with TLS"
	}
	for _, at := range ports.AddressesOf(addrs, "http") {
		if !terminal.IsLoopback(at) {
			open = append(open, "the API on "+at+how)
		}
	}
	for _, at := range ports.AddressesOf(addrs, "health") {
		if !terminal.IsLoopback(at) {
			open = append(open, "health and metrics on "+at+" are open to everyone")
		}
	}
	if at := addrs["node"]; insecure && !terminal.IsLoopback(at) {
		open = append(open, "anyone who reaches "+at+" controls this node (--insecure-network)")
	}
	return open
}
