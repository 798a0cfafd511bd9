package scaffold

import (
	"fmt"
	"hash/crc32"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// layout is one way to place a program's modules: all in every replica, or split.
type layout struct {
	build
	// Name is the program's, as Kubernetes and compose allow it.
	Name          string
	Split         bool
	Gateway, Data bool
	Brokers       bool
	Workloads     []workload
	// Secrets are those of all workloads.
	Secrets []secret
	// Grace is lb_grace. StopTimeout is what a node takes beyond it, and StopSeconds what the platform allows for both.
	Grace                    time.Duration
	StopTimeout, StopSeconds int
	// Connections is the pool of one replica, NeededConnections the sum for all.
	Connections, NeededConnections int
}

// workload is a set of identical replicas: a Deployment, or a service of compose.
type workload struct {
	Name, Component, File string
	// Modules is the value of --modules, "" for all, and Peers that of --join.
	Modules, Peers          string
	Replicas                int
	Gateway, Registry, Data bool
	Secrets                 []secret
}

// secret is a file whose path a variable names.
type secret struct {
	Name, Variable string
	// Setting is the key of a module's own secret, "" for those of the node.
	Setting string
}

const (
	// grace is longer than two failed probes, and than a change of endpoints usually takes to reach every kube-proxy.
	grace = 5 * time.Second
	// pods is how many of one workload the pools are sized for: 8 replicas, and one more during an update.
	pods = 9
	// serverConnections is PostgreSQL's default, of which spareConnections stay free for operators and for pods that are stopping.
	serverConnections, spareConnections = 100, 10
)

func plan(d Deployment, b build, split bool) layout {
	l := layout{
		build: b, Name: taking("default", "postgres", "proxy").label(d.Name), Split: split, Brokers: d.Brokers, Grace: grace,
		StopTimeout: int(d.StopTimeout.Seconds()), StopSeconds: int((d.StopTimeout + grace + 10*time.Second).Seconds()),
	}
	cluster, database := secret{Name: "cluster-secret", Variable: "HOLON_CLUSTER_SECRET_FILE"}, secret{Name: "database", Variable: "HOLON_DATABASE_FILE"}
	own := moduleSecrets(d.Modules, taking(cluster.Name, database.Name, "postgres-password", "data"))
	components, pools := taking("peers"), 0
	for _, group := range d.workloadGroups(split) {
		w := workload{Name: l.Name, Component: "all", File: "deployment.yaml", Peers: l.Name + "-peers", Replicas: 3, Secrets: []secret{cluster}}
		w.Gateway, w.Registry = slices.Contains(group, "gateway"), slices.Contains(group, "registry")
		if split {
			w.Component, w.Modules, w.Replicas = components.label(groupName(group)), strings.Join(group, ","), 2
			w.Name, w.File = l.Name+"-"+w.Component, "deployment-"+w.Component+".yaml"
		}
		if w.Data = slices.ContainsFunc(d.Modules, func(m Deployed) bool { return m.Data && slices.Contains(group, m.Name) }); w.Data {
			w.Secrets = append(w.Secrets, database)
			pools++
		}
		for _, m := range d.Modules {
			if m.Required || slices.Contains(group, m.Name) {
				w.Secrets = append(w.Secrets, own[m.Name]...)
			}
		}
		l.add(w)
	}
	if pools > 0 {
		// A node that starts opens one connection beside its pool.
		l.Connections = min(max((serverConnections-spareConnections)/(pools*pods)-1, 2), 8)
		l.NeededConnections = pools * pods * (l.Connections + 1)
	}
	return l
}

func (l *layout) add(w workload) {
	l.Workloads = append(l.Workloads, w)
	l.Gateway, l.Data = l.Gateway || w.Gateway, l.Data || w.Data
	for _, s := range w.Secrets {
		if !slices.Contains(l.Secrets, s) {
			l.Secrets = append(l.Secrets, s)
		}
	}
}

// ServerConnections is the max_connections that the layout needs, 0 where PostgreSQL's default is enough.
func (l layout) ServerConnections() int {
	if need := l.NeededConnections + spareConnections; need > serverConnections {
		return need
	}
	return 0
}

// Topologies are what replicas are spread over.
func (layout) Topologies() []string {
	return []string{"kubernetes.io/hostname", "topology.kubernetes.io/zone"}
}

// workloadGroups returns the module names of each workload. The gateway's group comes first, and the others follow by name, so that the order of the --apart flags does not change the files.
func (d Deployment) workloadGroups(split bool) [][]string {
	if !split {
		return [][]string{slices.Concat(d.SplitGroups...)}
	}
	groups := slices.SortedFunc(slices.Values(d.SplitGroups), slices.Compare)
	if i := slices.IndexFunc(groups, func(group []string) bool { return groupName(group) == "gateway" }); i > 0 {
		return slices.Concat(groups[i:i+1], groups[:i], groups[i+1:])
	}
	return groups
}

// groupName returns the module after which a workload is named: the gateway if the group has it, or else the group's first module.
func groupName(group []string) string {
	if slices.Contains(group, "gateway") {
		return "gateway"
	}
	return group[0]
}

// moduleSecrets returns the secrets of each module, by its name.
func moduleSecrets(all []Deployed, names labels) map[string][]secret {
	secrets := make(map[string][]secret)
	for _, m := range all {
		for _, key := range slices.Sorted(maps.Keys(m.Secrets)) {
			secrets[m.Name] = append(secrets[m.Name], secret{Name: names.label(key), Variable: m.Secrets[key] + "_FILE", Setting: key})
		}
	}
	return secrets
}

// labels are DNS labels that are taken.
type labels map[string]bool

// taking also takes the words that YAML does not read as text.
func taking(names ...string) labels {
	taken := labels{}
	for _, name := range append(names, "y", "n", "yes", "no", "on", "off", "true", "false", "null") {
		taken[name] = true
	}
	return taken
}

// maxLabel keeps a pod's name, which has two labels and 17 characters of Kubernetes' own, within the 63 of a host name.
const maxLabel = 22

var notInLabel = regexp.MustCompile(`[^a-z0-9]+`)

// label makes a name a DNS label that begins with a letter, and takes it. One that is too long or taken ends with a checksum of the name.
func (taken labels) label(name string) string {
	label := strings.Trim(notInLabel.ReplaceAllString(strings.ToLower(name), "-"), "-")
	if label == "" || label[0] < 'a' {
		label = strings.TrimRight("app-"+label, "-")
	}
	for stem := strings.TrimRight(label[:min(len(label), maxLabel-5)], "-"); len(label) > maxLabel || taken[label]; name += "+" {
		label = fmt.Sprintf("%s-%04x", stem, crc32.ChecksumIEEE([]byte(name))&0xffff)
	}
	taken[label] = true
	return label
}
