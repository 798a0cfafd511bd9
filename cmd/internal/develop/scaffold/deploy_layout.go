package scaffold

import (
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"strings"
	"time"
)

// deployLayout is the data for the templates of "holon new deploy". There are two layouts. In the all-in-one layout, every replica
// runs all modules. In the split layout, each group of modules has its own replicas.
type deployLayout struct {
	dockerBuildInfo
	// Name is the program's name, converted to a DNS label so that Kubernetes and compose accept it.
	Name string
	// ServiceName names the systemd units, and the service's binary, user and folders.
	ServiceName string
	// Project is the name of the Compose project.
	Project                 string
	Split                   bool
	HasGateway, HasDatabase bool
	Workloads               []workload
	// Secrets lists the secret files of all workloads, without duplicates.
	Secrets []SecretFile
	// LBGrace is the setting lb_grace: how long a stopping gateway keeps serving while load balancers remove it. StopTimeoutSeconds is
	// how long a node may take to stop after that. TerminationSeconds is how long the platform waits before it kills the container.
	LBGrace                                time.Duration
	StopTimeoutSeconds, TerminationSeconds int
	// PoolSize limits the PostgreSQL connections of one replica. NeededConnections is the total for all replicas during a rolling
	// update in Kubernetes. PostgresMaxConnections is the server's limit under Compose, where an update doubles the replicas.
	PoolSize, NeededConnections, PostgresMaxConnections int
	// Warnings say how the deployed program differs from the one on the developer's machine.
	Warnings []string
}

// workload is a set of identical replicas. It becomes one Kubernetes Deployment and one compose service.
type workload struct {
	Name, Component, File string
	// Modules is the value of the flag --modules, or empty to run all modules. Peers is the value of the flag --join.
	Modules, Peers          string
	Replicas                int
	HasGateway, HasDatabase bool
	Secrets                 []SecretFile
}

// SecretFile is a secret that is mounted into a container as a file. The environment variable named by Variable holds the file's path.
type SecretFile struct {
	Name, Variable string
	// SettingKey is the key of the setting that the file provides. It is empty for the cluster secret and the database address.
	SettingKey string
	// LocalFile is the file that the setting points to, which the user is told to copy. It is empty if the setting is the secret itself.
	LocalFile string
}

const (
	// lbGrace is how long a stopping gateway keeps serving requests. It must outlast two failed readiness probes. It must also outlast
	// the usual delay until every kube-proxy has removed the pod.
	lbGrace = 5 * time.Second
	// maxPodsPerWorkload is the number of pods that the connection pools are sized for: 8 replicas, and one more during a rolling
	// update.
	maxPodsPerWorkload = 9
	// defaultMaxConnections is PostgreSQL's default for max_connections. spareConnections of these connections stay free for operators
	// and for pods that are stopping.
	defaultMaxConnections, spareConnections = 100, 10
)

// newDeployLayout computes the Deployments, secrets and connection pool size for the templates. If split is true, each group of modules
// gets its own Deployment. Otherwise one Deployment runs all modules.
func newDeployLayout(d DeployOptions, b dockerBuildInfo, split bool) deployLayout {
	l := deployLayout{
		dockerBuildInfo: b, Name: newDNSLabelSet("default", "postgres", "proxy").allocate(d.ProgramName), Split: split, LBGrace: lbGrace,
		StopTimeoutSeconds: int(d.StopTimeout.Seconds()), TerminationSeconds: int((d.StopTimeout + lbGrace + 10*time.Second).Seconds()),
		Warnings: d.Warnings, ServiceName: serviceName(d.ProgramName),
	}
	l.Project = l.Name
	cluster := SecretFile{Name: "cluster-secret", Variable: "HOLON_CLUSTER_SECRET_FILE"}
	database := SecretFile{Name: "database", Variable: "HOLON_DATABASE_FILE"}
	secretsByModule := secretFilesByModule(d.Modules, newDNSLabelSet(cluster.Name, database.Name, "postgres-password", "data"))
	components := newDNSLabelSet("peers")
	databaseWorkloads := 0
	for _, group := range d.modulesPerWorkload(split) {
		w := workload{Name: l.Name, Component: "all", File: "deployment.yaml", Peers: l.Name + "-peers", Replicas: 3, Secrets: []SecretFile{cluster}}
		w.HasGateway = slices.Contains(group, "gateway")
		if split {
			w.Component = components.allocate(moduleGroupName(group))
			w.Modules = strings.Join(group, ",")
			w.Replicas = 2
			w.Name = l.Name + "-" + w.Component
			w.File = "deployment-" + w.Component + ".yaml"
		}
		if w.HasDatabase = slices.ContainsFunc(d.Modules, func(m ModuleRequirements) bool { return m.HasDatabase && slices.Contains(group, m.Name) }); w.HasDatabase {
			w.Secrets = append(w.Secrets, database)
			databaseWorkloads++
		}
		for _, m := range d.Modules {
			if m.HasRequiredSettings || m.HasSurface && w.HasGateway || slices.Contains(group, m.Name) {
				w.Secrets = append(w.Secrets, secretsByModule[m.Name]...)
			}
		}
		l.addWorkload(w)
	}
	if databaseWorkloads > 0 {
		// A starting node opens one connection in addition to its pool.
		l.PoolSize = min(max((defaultMaxConnections-spareConnections)/(databaseWorkloads*maxPodsPerWorkload)-1, 2), 8)
		l.NeededConnections = databaseWorkloads * maxPodsPerWorkload * (l.PoolSize + 1)
		l.PostgresMaxConnections = databaseWorkloads*2*(maxPodsPerWorkload-1)*(l.PoolSize+1) + spareConnections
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

// ComposeFile returns the name of the layout's compose file, without its extension.
func (l deployLayout) ComposeFile() string {
	if l.Split {
		return "compose.split"
	}
	return "compose"
}

// UsesDefaultConfigFile reports whether the service's configuration file is /etc/holon/holon.yaml, which every program reads by default.
// Other services name their own file, so that several programs can share a machine.
func (l deployLayout) UsesDefaultConfigFile() bool { return l.ServiceName == "holon" }

// userNamePattern matches the names that systemd accepts for a dynamic user.
var userNamePattern = regexp.MustCompile(`^[a-zA-Z_][\w-]{0,30}$`)

// serviceName returns the program's name if systemd accepts it for a user and a unit, and otherwise a similar name.
func serviceName(program string) string {
	if userNamePattern.MatchString(program) {
		return program
	}
	return newDNSLabelSet().allocate(program)
}

// SpareConnections returns the number of PostgreSQL's connections that update.sh leaves free.
func (deployLayout) SpareConnections() int { return spareConnections }

// TopologyKeys returns the node labels by which Kubernetes spreads the replicas over machines and zones.
func (deployLayout) TopologyKeys() []string {
	return []string{"kubernetes.io/hostname", "topology.kubernetes.io/zone"}
}

// modulesPerWorkload returns the module names for each Deployment or compose service. The gateway's group comes first, and the other
// groups are sorted by name. So the order of the --apart flags does not change the files.
func (d DeployOptions) modulesPerWorkload(split bool) [][]string {
	if !split {
		return [][]string{slices.Concat(d.SplitGroups...)}
	}
	groups := slices.SortedFunc(slices.Values(d.SplitGroups), slices.Compare)
	if i := slices.IndexFunc(groups, func(group []string) bool { return moduleGroupName(group) == "gateway" }); i > 0 {
		return slices.Concat(groups[i:i+1], groups[:i], groups[i+1:])
	}
	return groups
}

// moduleGroupName returns the name for a group of modules: "gateway" if the group contains the gateway, and otherwise the name of its first
// module.
func moduleGroupName(group []string) string {
	if slices.Contains(group, "gateway") {
		return "gateway"
	}
	return group[0]
}

// secretFilesByModule returns the files to mount for each module's secret settings, keyed by module name. Each file gets a name that
// is not yet in the given set, and that name is added to the set.
func secretFilesByModule(modules []ModuleRequirements, usedNames dnsLabelSet) map[string][]SecretFile {
	secrets := make(map[string][]SecretFile)
	for _, m := range modules {
		for _, file := range m.Secrets {
			file.Name = usedNames.allocate(file.SettingKey)
			secrets[m.Name] = append(secrets[m.Name], file)
		}
	}
	return secrets
}

// dnsLabelSet holds the DNS labels that are already in use, so that each Kubernetes or compose object gets a unique name.
type dnsLabelSet map[string]bool

// newDNSLabelSet returns a set in which the reserved labels are already in use. It also reserves the words that YAML would parse as a
// boolean or as null.
func newDNSLabelSet(reserved ...string) dnsLabelSet {
	used := dnsLabelSet{}
	for _, name := range append(reserved, "y", "n", "yes", "no", "on", "off", "true", "false", "null") {
		used[name] = true
	}
	return used
}

// maxDNSLabelLength keeps a pod's name within the 63 characters of a host name. A pod's name consists of two labels and a suffix of 17
// characters that Kubernetes adds.
const maxDNSLabelLength = 22

var invalidLabelChars = regexp.MustCompile(`[^a-z0-9]+`)

// allocate converts name to an unused DNS label that begins with a letter, and adds the label to the set. If the label is too long or
// already in use, allocate shortens it and appends a checksum of name.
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
