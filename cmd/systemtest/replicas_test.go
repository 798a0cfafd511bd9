//go:build linux

package systemtest

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
)

// TestReplicas starts pods from the shipped files, on an empty database: 3, then more, then 1 of each template, and updates them. No request
// fails, and every order is counted once.
func TestReplicas(t *testing.T) {
	testenv.Proof(t)
	testenv.SkipIfRace(t)
	peaks := map[string]int{"compose.yaml": 4}
	if testenv.Proving() { // not parallel: so many nodes would make those of other tests miss their deadlines
		peaks = map[string]int{"compose.yaml": 8, "compose.split.yaml": 8, "kubernetes/all-in-one": 8, "kubernetes/split": 8}
	} else {
		t.Parallel()
	}
	for file, peak := range peaks {
		t.Run(strings.ReplaceAll(file, "/", " "), func(t *testing.T) {
			t.Parallel()
			takeCore(t)
			inOwnNetwork(t, func() { scaleUnderLoad(t, deploy(t, binary, filepath.Join(shippedDeploy, file)), peak) })
		})
	}
}

// deploy returns a platform with the templates and the load balancer of a compose file, or of a folder for Kubernetes.
func deploy(t *testing.T, image, path string) *platform {
	t.Helper()
	if filepath.Ext(path) == ".yaml" {
		pl := newPlatform(t, image, composeTemplates(t, path))
		pl.balanceWithHAProxy()
		return pl
	}
	pl := newPlatform(t, image, kubernetesTemplates(t, path))
	pl.balanceAsService()
	return pl
}

func scaleUnderLoad(t *testing.T, pl *platform, peak int) {
	orders := 50
	if testenv.Proving() {
		orders = 300
	}
	pl.scale(3)
	visitor := &person{t: t, url: platformURL}
	require.Eventually(t, func() bool { // HAProxy probes by itself
		a, _ := visitor.try("GET", "/health?ready=true", "")
		return a.code == 200
	}, time.Minute, 50*time.Millisecond)
	visitor.ask(401, "GET", "/registry/nodes", "")
	load := startLoad(t, burstLoad(), platformURL)
	step := func(name string, change func()) {
		began := time.Now()
		change()
		took := time.Since(began)
		pl.requireOneCluster()
		load.awaitOrders(orders)
		t.Logf("%s took %s; responses so far: %s", name, took.Round(100*time.Millisecond), load)
	}
	step("3 replicas", func() {})
	if testenv.Proving() {
		step("the update of 3", pl.update)
	}
	step(fmt.Sprint("3 to ", peak), func() { pl.scale(peak) })
	step(fmt.Sprint(peak, " to 1"), func() { pl.scale(1) })
	step("the update of 1", pl.update)
	load.stop()
	load.requireNoFailures()
	load.awaitCounts()
	load.requireExact()
}

// requireOneCluster waits until each pod sees just the pods that run.
func (pl *platform) requireOneCluster() {
	pl.t.Helper()
	pods := pl.where(func(*pod) bool { return true })
	for _, p := range pods {
		require.Eventually(pl.t, func() bool { return p.members(pl.t) == len(pods) }, time.Minute, 100*time.Millisecond, "%s does not see %d nodes", p.host, len(pods))
	}
}

var membersMetric = regexp.MustCompile(`(?m)^holon_cluster_members(?:\{.*\})? (\d+)$`)

// members counts the nodes that a pod sees.
func (p *pod) members(t *testing.T) (n int) {
	port, _, _ := strings.Cut(p.readyAt, "/")
	metrics, _ := (&person{t: t, url: "http://" + p.ip + port}).try("GET", "/metrics", "") // what is missing is not counted
	for _, found := range membersMetric.FindAllSubmatch(metrics.raw, -1) {
		more, _ := strconv.Atoi(string(found[1])) // digits
		n += more
	}
	return n
}
