//go:build linux

package systemtest

import (
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// TestReplicas checks that pods from the shipped deployment files scale up, scale down and update without a failed request or a lost
// order.
func TestReplicas(t *testing.T) {
	testenv.Deep(t)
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
		pl.balanceWithHAProxy(filepath.Dir(path))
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
	visitor := &apiClient{t: t, url: platformURL}
	require.Eventually(t, func() bool { // HAProxy probes by itself
		a, _ := visitor.send("GET", "/health?ready=true", "")
		return a.code == 200
	}, time.Minute, 50*time.Millisecond)
	visitor.expect(401, "GET", "/registry/nodes", "")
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

// requireOneCluster waits until each pod sees exactly the pods that run.
func (pl *platform) requireOneCluster() {
	pl.t.Helper()
	pods := pl.findPods(func(*pod) bool { return true })
	for _, p := range pods {
		require.Eventually(pl.t, func() bool { return p.countMembers(pl.t) == len(pods) }, time.Minute, 100*time.Millisecond, "%s does not see %d nodes", p.host, len(pods))
	}
}

var membersMetric = regexp.MustCompile(`(?m)^holon_cluster_members(?:\{.*\})? (\d+)$`)

// countMembers counts the nodes that a pod sees.
func (p *pod) countMembers(t *testing.T) (n int) {
	port, _, _ := strings.Cut(p.readyAt, "/")
	metrics, _ := (&apiClient{t: t, url: "http://" + p.ip + port}).send("GET", "/metrics", "") // a failed request counts as 0
	for _, found := range membersMetric.FindAllSubmatch(metrics.body, -1) {
		more, _ := strconv.Atoi(string(found[1])) // digits
		n += more
	}
	return n
}

// TestReplicasShareSlowJobs checks that three replicas of a subscriber clear a backlog of slow jobs nearly three times as fast as one.
// It deploys a team's program with the generated files. In the split layout the publisher keeps one replica.
//
// The figures in docs/performance.md are for jobs that each wait 0.5 s, with a Concurrency of 2. They are the same in both layouts. The
// replicas run in network namespaces, which needs root.
func TestReplicasShareSlowJobs(t *testing.T) {
	testenv.LongProof(t) // not parallel: it compares times
	const jobs = 120
	for layout, deployment := range map[string]string{"split": "shop-export", "all-in-one": "shop"} {
		t.Run(layout, func(t *testing.T) {
			t.Parallel()
			inOwnNetwork(t, func() {
				pl := deployWithExport(t, layout)
				service := startSlowService(t)
				pl.scale(1)
				ada := &apiClient{t: t, url: platformURL}
				ada.register("ada@example.com")
				workOff := func(replicas int) time.Duration {
					service.hold()
					for range jobs {
						ada.expect(201, "POST", "/orders", oneBookOrder)
					}
					pl.scale(replicas, deployment)
					return service.release(replicas, jobs)
				}
				one, three := workOff(1), workOff(3)
				t.Logf("%d jobs of %s: %s on one replica, %s on three, %.2f times as fast", jobs, slowJobDuration, one, three, one.Seconds()/three.Seconds())
				require.Greater(t, one.Seconds()/three.Seconds(), 2.7)
			})
		})
	}
}

func deployWithExport(t *testing.T, layout string) *platform {
	t.Helper()
	image, err := exec.LookPath("shop-with-export")
	require.NoError(t, err)
	root := minimalSourceTree(t)
	out, code := execInDir(t, root, nil, image, "new", "deploy")
	require.Zero(t, code, out)
	pl := deploy(t, image, filepath.Join(root, "deploy", "kubernetes", layout))
	for i := range pl.templates {
		pl.templates[i].env = append(pl.templates[i].env, exportURLVariable+"=http://"+slowServiceAddr)
	}
	return pl
}

const (
	slowServiceAddr = platformIP + ":9000"
	slowJobDuration = 500 * time.Millisecond
)

// slowService is an HTTP service that holds requests until release is called, and then takes slowJobDuration for each.
type slowService struct {
	t *testing.T

	mu       sync.Mutex
	released chan struct{}
	// open counts the requests in progress by host. done counts the finished ones by order.
	open, done map[string]int
}

func startSlowService(t *testing.T) *slowService {
	t.Helper()
	s := &slowService{t: t}
	listener, err := net.Listen("tcp", slowServiceAddr)
	require.NoError(t, err)
	server := &http.Server{Handler: s}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) }) // until it is closed
	t.Cleanup(func() { require.NoError(t, server.Close()); serving.Wait() })
	return s
}

func (s *slowService) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	host, order, _ := strings.Cut(r.URL.Path[1:], "/")
	s.mu.Lock()
	if s.open[host]++; s.open[host] > exportJobs.Concurrency {
		s.t.Errorf("%s runs %d jobs at once", host, s.open[host])
	}
	released := s.released
	s.mu.Unlock()
	select {
	case <-released:
		<-time.After(slowJobDuration)
	case <-r.Context().Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open[host]--
	if s.done[order]++; s.done[order] > 1 {
		s.t.Errorf("order %s was exported twice", order)
	}
}

// hold resets the counts, and makes new requests wait.
func (s *slowService) hold() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.released, s.open, s.done = make(chan struct{}), make(map[string]int), make(map[string]int)
}

// release waits until every replica runs as many jobs as it may, lets them go on, and returns how long all jobs take.
func (s *slowService) release(replicas, jobs int) time.Duration {
	s.t.Helper()
	s.await("not every replica has its jobs", s.open, replicas*exportJobs.Concurrency)
	began := time.Now()
	close(s.released)
	s.await("jobs are left", s.done, jobs)
	return time.Since(began).Round(10 * time.Millisecond)
}

func (s *slowService) await(what string, counts map[string]int, want int) {
	s.t.Helper()
	require.Eventually(s.t, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		sum := 0
		for _, n := range counts {
			sum += n
		}
		return sum >= want
	}, 90*time.Second, 10*time.Millisecond, what)
}
