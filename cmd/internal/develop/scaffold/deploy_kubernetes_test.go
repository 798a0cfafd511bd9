package scaffold

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io/fs"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// crdFilesByModule lists the custom resource definitions that the examples may use. Each key is the Go module that contains the files.
var crdFilesByModule = map[string][]string{
	"github.com/cert-manager/cert-manager@v1.21.3": {
		"deploy/crds/cert-manager.io_certificates.yaml", "deploy/crds/cert-manager.io_issuers.yaml", "deploy/crds/cert-manager.io_clusterissuers.yaml",
	},
	"github.com/kedacore/keda/v2@v2.20.2": {"config/crd/bases/keda.sh_scaledobjects.yaml"},
	"github.com/prometheus-operator/prometheus-operator@v0.92.1": {
		"example/prometheus-operator-crd/monitoring.coreos.com_podmonitors.yaml",
		"example/prometheus-operator-crd/monitoring.coreos.com_prometheusrules.yaml",
	},
}

// apiServer is a kube-apiserver with its etcd. It only validates and stores objects, because no controller or kubelet runs.
type apiServer struct {
	commandRunner
	namespaces map[string]bool
}

func startAPIServer(t *testing.T) *apiServer {
	t.Helper()
	dir, ports, token := t.TempDir(), freePorts(t, 3), rand.Text()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	der, err := x509.MarshalECPrivateKey(key)
	require.NoError(t, err)
	for name, text := range map[string]string{
		"key":    string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})),
		"tokens": token + ",test,1,system:masters\n",
		"config": fmt.Sprintf(`{"current-context": "test", "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
"clusters": [{"name": "test", "cluster": {"server": "https://127.0.0.1:%s", "certificate-authority": "apiserver.crt"}}],
"users": [{"name": "test", "user": {"token": %q}}]}`, ports[2], token),
	} {
		require.NoError(t, writeFile(filepath.Join(dir, name), text))
	}
	etcd, peer := "http://127.0.0.1:"+ports[0], "http://127.0.0.1:"+ports[1]
	startServerProcess(t, "etcd", "--data-dir", dir+"/etcd", "--listen-client-urls", etcd, "--advertise-client-urls", etcd,
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "default="+peer)
	startServerProcess(t, "kube-apiserver", "--etcd-servers", etcd, "--bind-address", "127.0.0.1", "--secure-port", ports[2], "--cert-dir", dir,
		"--advertise-address", "127.0.0.1", "--endpoint-reconciler-type", "none", "--service-cluster-ip-range", "10.96.0.0/24",
		"--token-auth-file", dir+"/tokens", "--service-account-issuer", "test",
		"--service-account-key-file", dir+"/key", "--service-account-signing-key-file", dir+"/key")
	s := &apiServer{commandRunner{env: []string{"HOME=" + dir, "KUBECONFIG=" + dir + "/config"}}, map[string]bool{}}
	crds := []string{"kubectl", "create"}
	for module, files := range crdFilesByModule {
		download := exec.CommandContext(t.Context(), "go", "mod", "download", "-json", module)
		download.Dir = dir // run outside holon's Go module, so that go.sum does not change
		out, err := download.Output()
		require.NoError(t, err, "%s", out)
		var source struct{ Dir string }
		require.NoError(t, json.Unmarshal(out, &source))
		for _, file := range files {
			crds = append(crds, "-f", filepath.Join(source.Dir, file))
		}
	}
	require.Eventually(t, func() bool {
		_, err := s.run(t, "", "kubectl", "get", "--raw", "/readyz")
		return err == nil
	}, 3*time.Minute, 500*time.Millisecond)
	out, err := s.run(t, "", crds...)
	require.Equal(t, len(crds)/2-1, strings.Count(out, " created\n"), "%v", err) // ignore warnings about these third-party files
	s.mustRun(t, "", "kubectl", "wait", "--for=condition=Established", "--timeout=2m", "crd", "--all")
	return s
}

var namespacePattern = regexp.MustCompile(`(?m)^  namespace: (\S+)$`)

// dryRun validates objects with a server-side dry run. It first creates their namespaces with Pod Security "restricted", so that a
// Deployment that violates this policy causes an error.
func (s *apiServer) dryRun(t *testing.T, objects string) error {
	for _, found := range append(namespacePattern.FindAllStringSubmatch(objects, -1), []string{"", "elsewhere"}) {
		if name := found[1]; !s.namespaces[name] {
			s.namespaces[name] = true
			s.mustRun(t, "apiVersion: v1\nkind: Namespace\nmetadata: {name: "+name+", labels: {pod-security.kubernetes.io/warn: restricted}}\n",
				"kubectl", "apply", "-f", "-")
		}
	}
	args := []string{"kubectl", "apply", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "-f", "-"}
	if !namespacePattern.MatchString(objects) {
		args = append(args, "-n", "elsewhere")
	}
	_, err := s.run(t, objects, args...)
	return err
}

// findKustomizations returns the folders in a tree that kubectl apply -k accepts.
func findKustomizations(t *testing.T, below string) (folders []string) {
	t.Helper()
	require.NoError(t, filepath.WalkDir(below, func(file string, d fs.DirEntry, err error) error {
		if err == nil && d.Name() == "kustomization.yaml" && !strings.Contains(readText(t, file), "\nkind: Component\n") {
			folders = append(folders, filepath.Dir(file))
		}
		return err
	}))
	require.GreaterOrEqual(t, len(folders), 2)
	return folders
}

// TestKubernetesAcceptsTheFiles validates the shipped manifests and those of the test programs with a real API server.
func TestKubernetesAcceptsTheFiles(t *testing.T) {
	requireTools(t, "etcd", "kube-apiserver", "kubectl")
	t.Parallel()
	s := startAPIServer(t)
	accepts := func(t *testing.T, below string) {
		for _, folder := range findKustomizations(t, below) {
			t.Log(folder)
			require.NoError(t, s.dryRun(t, s.mustRun(t, "", "kubectl", "kustomize", folder)), folder)
		}
	}
	accepts(t, examplesDir)
	require.NoError(t, s.dryRun(t, readText(t, examplesDir, "kubernetes.yaml")))
	t.Run("other programs", func(t *testing.T) {
		testenv.Deep(t)
		for name, modules := range testPrograms() {
			root := writeTestDeployment(t, name)
			accepts(t, root)
			if name == "shop" || slices.ContainsFunc(modules, func(m ModuleRequirements) bool { return m.HasRequiredSettings }) {
				s.runReadmeCommands(t, root)
			}
			if name == "shop" {
				s.applyDocsExamples(t, root)
			}
		}
	})

	good := s.mustRun(t, "", "kubectl", "kustomize", examplesDir+"/deploy/kubernetes/all-in-one")
	require.Contains(t, good, "pod-security.kubernetes.io/enforce: restricted")
	const scaler = "---\napiVersion: keda.sh/v1alpha1\nkind: ScaledObject\nmetadata: {name: x, namespace: holon}\nspec: {scaleTargetRef: {name: x}}\n"
	for wantError, broken := range map[string]string{
		`unknown field`:           strings.Replace(good, "readinessProbe:", "readynessProbe:", 1),
		`Not found: "data"`:       strings.Replace(good, "emptyDir: {}\n        name: data", "emptyDir: {}\n        name: other", 1),
		`violate PodSecurity`:     strings.Replace(good, "runAsNonRoot: true", "runAsNonRoot: false", 1),
		`spec.triggers: Required`: good + scaler,
	} {
		require.ErrorContains(t, s.dryRun(t, broken), wantError)
	}
}

// runReadmeCommands runs the kubectl commands of a generated README. It then checks that these commands created every secret that a
// pod mounts.
func (s *apiServer) runReadmeCommands(t *testing.T, root string) {
	t.Helper()
	readme, here := readText(t, root, "deploy/README.md"), commandRunner{root, s.env}
	for _, file := range regexp.MustCompile(`> (deploy/secrets/\S+)`).FindAllStringSubmatch(readme, -1) {
		require.NoError(t, writeFile(filepath.Join(root, file[1]), "text"))
	}
	var namespace string
	for _, command := range readmeCommands(readme, "kubectl ") {
		if words := strings.Fields(command); strings.Contains(command, " rollout status ") {
			namespace = words[2] // do not run this command, which would wait for a kubelet
		} else {
			here.mustRun(t, "", words...)
		}
	}
	mounted := s.mustRun(t, "", "kubectl", "-n", namespace, "get", "deployments", "-o", "jsonpath={..secretName}")
	made := s.mustRun(t, "", "kubectl", "-n", namespace, "get", "secrets", "-o", "jsonpath={.items[?(@.data.value)].metadata.name}")
	require.NotEmpty(t, made)
	require.ElementsMatch(t, strings.Fields(mounted), strings.Fields(made))
}
