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

// deployLayout is one way to place a program's modules: all in every replica, or split.
type deployLayout struct {
	dockerBuild
	// Name is the program's, as Kubernetes and compose allow it.
	Name                    string
	Split                   bool
	HasGateway, HasDatabase bool
	HasBrokers              bool
	Workloads               []workload
	// Secrets are those of all workloads.
	Secrets []secretFile
	// LBGrace is lb_grace. StopTimeoutSeconds is what a node takes beyond it, and TerminationSeconds what the platform allows for both.
	LBGrace                                time.Duration
	StopTimeoutSeconds, TerminationSeconds int
	// PoolSize is the pool of one replica, NeededConnections the sum for all.
	PoolSize, NeededConnections int
}

// workload is a set of identical replicas: a Deployment, or a service of compose.
type workload struct {
	Name, Component, File string
	// Modules is the value of --modules, "" for all, and Peers that of --join.
	Modules, Peers                       string
	Replicas                             int
	HasGateway, HasRegistry, HasDatabase bool
	Secrets                              []secretFile
}

// secretFile is a file whose path a variable names.
type secretFile struct {
	Name, Variable string
	// SettingKey is the key of a module's own secret, "" for those of the node.
	SettingKey string
}

const (
	// lbGrace is longer than two failed probes, and than a change of endpoints usually takes to reach every kube-proxy.
	lbGrace = 5 * time.Second
	// maxPodsPerWorkload is how many of one workload the pools are sized for: 8 replicas, and one more during an update.
	maxPodsPerWorkload = 9
	// defaultMaxConnections is PostgreSQL's default, of which spareConnections stay free for operators and for pods that are stopping.
	defaultMaxConnections, spareConnections = 100, 10
)

func planLayout(d DeployOptions, b dockerBuild, split bool) deployLayout {
	l := deployLayout{
		dockerBuild: b, Name: newDNSLabelSet("default", "postgres", "proxy").allocate(d.ProgramName), Split: split, HasBrokers: d.HasBrokers, LBGrace: lbGrace,
		StopTimeoutSeconds: int(d.StopTimeout.Seconds()), TerminationSeconds: int((d.StopTimeout + lbGrace + 10*time.Second).Seconds()),
	}
	cluster, database := secretFile{Name: "cluster-secret", Variable: "HOLON_CLUSTER_SECRET_FILE"}, secretFile{Name: "database", Variable: "HOLON_DATABASE_FILE"}
	secretsByModule := secretFilesByModule(d.Modules, newDNSLabelSet(cluster.Name, database.Name, "postgres-password", "data"))
	components, databaseWorkloads := newDNSLabelSet("peers"), 0
	for _, group := range d.workloadGroups(split) {
		w := workload{Name: l.Name, Component: "all", File: "deployment.yaml", Peers: l.Name + "-peers", Replicas: 3, Secrets: []secretFile{cluster}}
		w.HasGateway, w.HasRegistry = slices.Contains(group, "gateway"), slices.Contains(group, "registry")
		if split {
			w.Component, w.Modules, w.Replicas = components.allocate(groupName(group)), strings.Join(group, ","), 2
			w.Name, w.File = l.Name+"-"+w.Component, "deployment-"+w.Component+".yaml"
		}
		if w.HasDatabase = slices.ContainsFunc(d.Modules, func(m ModuleRequirements) bool { return m.HasDatabase && slices.Contains(group, m.Name) }); w.HasDatabase {
			w.Secrets = append(w.Secrets, database)
			databaseWorkloads++
		}
		for _, m := range d.Modules {
			if m.HasRequiredSettings || slices.Contains(group, m.Name) {
				w.Secrets = append(w.Secrets, secretsByModule[m.Name]...)
			}
		}
		l.addWorkload(w)
	}
	if databaseWorkloads > 0 {
		// A node that starts opens one connection beside its pool.
		l.PoolSize = min(max((defaultMaxConnections-spareConnections)/(databaseWorkloads*maxPodsPerWorkload)-1, 2), 8)
		l.NeededConnections = databaseWorkloads * maxPodsPerWorkload * (l.PoolSize + 1)
	}
	return l
}

func (l *deployLayout) addWorkload(w workload) {
	l.Workloads = append(l.Workloads, w)
	l.HasGateway, l.HasDatabase = l.HasGateway || w.HasGateway, l.HasDatabase || w.HasDatabase
	for _, s := range w.Secrets {
		if !slices.Contains(l.Secrets, s) {
			l.Secrets = append(l.Secrets, s)
		}
	}
}

// PostgresMaxConnections is the max_connections that the layout needs, 0 where PostgreSQL's default is enough.
func (l deployLayout) PostgresMaxConnections() int {
	if need := l.NeededConnections + spareConnections; need > defaultMaxConnections {
		return need
	}
	return 0
}

// TopologyKeys are what replicas are spread over.
func (deployLayout) TopologyKeys() []string {
	return []string{"kubernetes.io/hostname", "topology.kubernetes.io/zone"}
}

// workloadGroups returns the module names of each workload. The gateway's group comes first, and the others follow by name, so that the order of the --apart flags does not change the files.
func (d DeployOptions) workloadGroups(split bool) [][]string {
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

// secretFilesByModule returns the secrets of each module, by its name.
func secretFilesByModule(all []ModuleRequirements, names dnsLabelSet) map[string][]secretFile {
	secrets := make(map[string][]secretFile)
	for _, m := range all {
		for _, key := range slices.Sorted(maps.Keys(m.SecretVariables)) {
			secrets[m.Name] = append(secrets[m.Name], secretFile{Name: names.allocate(key), Variable: m.SecretVariables[key] + "_FILE", SettingKey: key})
		}
	}
	return secrets
}

// dnsLabelSet are DNS labels that are taken.
type dnsLabelSet map[string]bool

// newDNSLabelSet also takes the words that YAML does not read as text.
func newDNSLabelSet(reserved ...string) dnsLabelSet {
	used := dnsLabelSet{}
	for _, name := range append(reserved, "y", "n", "yes", "no", "on", "off", "true", "false", "null") {
		used[name] = true
	}
	return used
}

// maxDNSLabelLength keeps a pod's name, which has two labels and 17 characters of Kubernetes' own, within the 63 of a host name.
const maxDNSLabelLength = 22

var invalidLabelChars = regexp.MustCompile(`[^a-z0-9]+`)

// allocate makes a name a DNS label that begins with a letter, and takes it. One that is too long or taken ends with a checksum of the name.
func (used dnsLabelSet) allocate(name string) string {
	label := strings.Trim(invalidLabelChars.ReplaceAllString(strings.ToLower(name), "-"), "-")
	if label == "" || label[0] < 'a' {
		label = strings.TrimRight("app-"+label, "-")
	}
	for stem := strings.TrimRight(label[:min(len(label), maxDNSLabelLength-5)], "-"); len(label) > maxDNSLabelLength || used[label]; name += "+" {
		label = fmt.Sprintf("%s-%04x", stem, crc32.ChecksumIEEE([]byte(name))&0xffff)
	}
	used[label] = true
	return label
}
