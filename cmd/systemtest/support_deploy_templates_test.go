package systemtest

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"
)

// shippedDeploy has the files that holon new deploy writes for this program.
const shippedDeploy = "../../configs/examples/deploy"

// podTemplate describes identical replicas, as read from a deployment file.
type podTemplate struct {
	name      string
	args, env []string
	// secrets has the name of the secret that is mounted at each path.
	secrets map[string]string
	// writable are the folders that a replica may write to.
	writable []string
	// names are the DNS names of the replicas, ready or not. public is true if the load balancer sends them requests.
	names  []string
	public bool
	// readyAt is the port and path of the readiness probe. It runs once per period, and a pod is unready after threshold failures.
	readyAt       string
	period, grace time.Duration
	threshold     int
}

// imageVariables returns the variables that the Dockerfile in dir sets.
func imageVariables(t *testing.T, dir string) []string {
	t.Helper()
	return strings.Fields(strings.Join(dockerfileSteps(t, dir, "ENV"), " "))
}

// kubernetesObject has the fields of a Deployment and of a Service that decide how pods run.
type kubernetesObject struct {
	Kind     string
	Metadata struct{ Name string }
	Spec     struct {
		Selector                 map[string]any
		ClusterIP                string `yaml:"clusterIP"`
		PublishNotReadyAddresses bool   `yaml:"publishNotReadyAddresses"`
		Strategy                 struct {
			RollingUpdate map[string]int `yaml:"rollingUpdate"`
		}
		Template struct {
			Metadata struct{ Labels map[string]string }
			Spec     struct {
				Grace      int `yaml:"terminationGracePeriodSeconds"`
				Containers []kubernetesContainer
				Volumes    []struct {
					Name     string
					EmptyDir *struct{} `yaml:"emptyDir"`
				}
			}
		}
	}
}

type kubernetesContainer struct {
	Args  []string
	Env   []struct{ Name, Value string }
	Ports []struct {
		Name   string
		Number string `yaml:"containerPort"`
	}
	Readiness struct {
		Get       struct{ Path, Port string } `yaml:"httpGet"`
		Period    int                         `yaml:"periodSeconds"`
		Threshold int                         `yaml:"failureThreshold"`
	} `yaml:"readinessProbe"`
	Mounts []struct {
		Name string
		Path string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`
}

// kubernetesTemplates reads the Deployments in a folder, and the Services that select them.
func kubernetesTemplates(t *testing.T, dir string) (all []podTemplate) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.yaml"))
	require.NoError(t, err)
	byKind := make(map[string][]kubernetesObject)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		for document := range strings.SplitSeq(string(text), "\n---\n") {
			var o kubernetesObject
			require.NoError(t, yaml.Unmarshal([]byte(document), &o), file)
			byKind[o.Kind] = append(byKind[o.Kind], o)
		}
	}
	for _, d := range byKind["Deployment"] {
		require.Equal(t, map[string]int{"maxUnavailable": 0, "maxSurge": 1}, d.Spec.Strategy.RollingUpdate, "the platform of these tests updates so")
		p := deploymentTemplate(d)
		p.env = append(imageVariables(t, filepath.Join(dir, "..", "..")), p.env...)
		for _, s := range byKind["Service"] {
			selects := true
			for label, value := range s.Spec.Selector {
				selects = selects && d.Spec.Template.Metadata.Labels[label] == value
			}
			p.public = p.public || selects && s.Spec.ClusterIP == ""
			if selects && s.Spec.ClusterIP == "None" && s.Spec.PublishNotReadyAddresses {
				p.names = append(p.names, s.Metadata.Name)
			}
		}
		all = append(all, p)
	}
	require.NotEmpty(t, all, dir)
	return all
}

func deploymentTemplate(d kubernetesObject) podTemplate {
	pod := d.Spec.Template.Spec
	c := pod.Containers[0]
	p := podTemplate{name: d.Metadata.Name, args: c.Args, secrets: make(map[string]string), threshold: c.Readiness.Threshold,
		period: time.Duration(c.Readiness.Period) * time.Second, grace: time.Duration(pod.Grace) * time.Second}
	for _, e := range c.Env {
		p.env = append(p.env, e.Name+"="+e.Value)
	}
	for _, port := range c.Ports {
		if port.Name == c.Readiness.Get.Port {
			p.readyAt = ":" + port.Number + c.Readiness.Get.Path
		}
	}
	for _, m := range c.Mounts {
		for _, v := range pod.Volumes {
			if v.Name == m.Name && v.EmptyDir != nil {
				p.writable = append(p.writable, m.Path)
			} else if v.Name == m.Name {
				p.secrets[m.Path+"/value"] = m.Name
			}
		}
	}
	return p
}

// composeTemplates reads the services of a compose file that run the program. HAProxy's configuration says how they are probed.
func composeTemplates(t *testing.T, file string) (all []podTemplate) {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	var compose struct {
		Services map[string]struct {
			Command, Secrets, Volumes []string
			Environment               map[string]string
			Grace                     time.Duration `yaml:"stop_grace_period"`
			Networks                  struct{ Default struct{ Aliases []string } }
		}
	}
	require.NoError(t, yaml.Unmarshal(text, &compose))
	proxy, err := os.ReadFile(filepath.Join(filepath.Dir(file), "haproxy.cfg"))
	require.NoError(t, err)
	probe := regexp.MustCompile(`(?s)httpchk GET (\S+).*check port (\d+)`).FindStringSubmatch(string(proxy))
	require.NotNil(t, probe)
	for name, s := range compose.Services {
		if !slices.Contains(s.Command, "run") {
			continue
		}
		p := podTemplate{name: name, args: s.Command, secrets: make(map[string]string), names: append(s.Networks.Default.Aliases, name),
			readyAt: ":" + probe[2] + probe[1], period: time.Second, threshold: 2, grace: s.Grace, env: imageVariables(t, filepath.Dir(file))}
		for variable, value := range s.Environment {
			if value != "" { // Compose takes such a variable from the shell
				p.env = append(p.env, variable+"="+value)
			}
		}
		for _, secret := range s.Secrets {
			p.secrets["/run/secrets/"+secret] = secret
		}
		for _, mount := range s.Volumes {
			p.writable = append(p.writable, strings.Split(mount, ":")[0])
		}
		all = append(all, p)
	}
	require.NotEmpty(t, all, file)
	return all
}
