//go:build linux

package systemtest

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/registry"
	"holon/transport/runtime/testkit/testenv"
)

// TestRegistryPrometheus checks that a real Prometheus with the shipped example scrapes holon and a registered instance, until that
// deregisters.
func TestRegistryPrometheus(t *testing.T) {
	testenv.Deep(t)
	requireTools(t, "prometheus", "promtool")
	t.Parallel()
	shipped := filepath.Join("..", "..", "configs", "examples", "prometheus.yaml")
	out, err := exec.Command("promtool", "check", "config", shipped).CombinedOutput()
	require.NoError(t, err, "%s", out)

	dir := t.TempDir()
	key := filepath.Join(t.TempDir(), "holon.key")
	node := start(t, dir)
	(&apiClient{t: t, url: node.URL}).register("ada@example.com")
	shop := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/own/metrics" {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		_, _ = io.WriteString(w, "shop_sales 42\n")
	}))
	t.Cleanup(shop.Close)
	api := &apiClient{t: t, url: node.URL, token: createLeaseKey(t, dir)}
	path := instancePath("shop", "till-1")
	api.expect(200, "PUT", path, fmt.Sprintf(`{"address":%q,"version":"2.1.0","ttl_seconds":300,"metadata":{"metrics_path":"/own/metrics"}}`,
		strings.TrimPrefix(shop.URL, "http://")))

	made, err := exec.Command(binary, "apikey", "create", "--owner", "ada@example.com", "--name", "prometheus", "--scope", "route:list-targets",
		"--data-dir", dir).Output()
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(key, made, 0o600))
	prometheus := startPrometheus(t, shipped, strings.NewReplacer("http://127.0.0.1:8080", node.URL, "127.0.0.1:7948", node.Admin,
		"interval: 15s", "interval: 1s", "/etc/prometheus/holon.key", key))
	asked := func(query string, want ...string) {
		t.Helper()
		began := time.Now()
		for all, err := prometheus.query(t, query); err != nil || !slices.Equal(all, want); all, err = prometheus.query(t, query) {
			require.Less(t, time.Since(began), time.Minute, "%s: %v %v\n%s", query, all, err, prometheus.process)
			<-time.After(50 * time.Millisecond)
		}
	}
	asked(`shop_sales`, `instance=till-1 job=shop version=2.1.0 42`)
	asked(`up{job="shop"}`, `instance=till-1 job=shop version=2.1.0 1`)
	asked(`up{job="holon"}`, "instance="+node.Admin+" job=holon 1")
	api.expect(204, "DELETE", path, "")
	asked(`shop_sales`)
}

// TestRegistrySnippets checks that the example lease scripts register, renew at the given interval even after a failure, and
// deregister when they are stopped.
func TestRegistrySnippets(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	node := start(t, dir)
	(&apiClient{t: t, url: node.URL}).register("ada@example.com")
	r := &registryCluster{t: t, dir: dir, key: createLeaseKey(t, dir), client: keepAliveClient(t)}
	shop := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/health" {
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	t.Cleanup(shop.Close)
	for tool, file := range map[string]string{"curl": "lease.sh", "python3": "lease.py"} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			requireTools(t, tool)
			front := startCountingProxy(t, node.URL)
			path, err := filepath.Abs(filepath.Join("..", "..", "configs", "examples", file))
			require.NoError(t, err)
			c := exec.Command(path, tool, "one", shop.Listener.Addr().String())
			c.Env = append(os.Environ(), "GATEWAY="+front.URL, "API_KEY="+r.key, "TTL=10", "CHECK=/health")
			script := spawn(t, c)

			health := func() string {
				all, err := r.leases(node.URL)
				if err != nil {
					return err.Error()
				}
				return all[tool+"/one"].Health.Status
			}
			require.Eventually(t, func() bool { return health() == registry.Passing }, time.Minute, 20*time.Millisecond)
			front.failNext(1)
			require.Eventually(t, func() bool { return front.count(http.MethodPut) >= 3 && front.idle() }, 15*time.Second, 20*time.Millisecond)
			require.GreaterOrEqual(t, front.shortestPutInterval(), 1500*time.Millisecond, "nobody is asked all the time")
			script.Stop()
			require.Equal(t, 1, front.count(http.MethodDelete))
			require.Empty(t, health(), "it is no longer there")
			require.NotContains(t, script.FinalOutput(), r.key)
		})
	}
}

// countingProxy is a proxy in front of a gateway that records the time of each request, by method.
type countingProxy struct {
	*httptest.Server
	mu           sync.Mutex
	requestTimes map[string][]time.Time
	failing      int
	// inFlight counts the requests in progress. A script that is stopped during one may deregister before that request arrives.
	inFlight int
}

func startCountingProxy(t *testing.T, to string) *countingProxy {
	t.Helper()
	target, err := url.Parse(to)
	require.NoError(t, err)
	f := &countingProxy{requestTimes: make(map[string][]time.Time)}
	proxy := httputil.NewSingleHostReverseProxy(target)
	f.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.mu.Lock()
		f.requestTimes[r.Method] = append(f.requestTimes[r.Method], time.Now())
		f.inFlight++
		fail := f.failing > 0
		if fail {
			f.failing--
		}
		f.mu.Unlock()
		defer func() {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.inFlight--
		}()
		if fail {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(f.Close)
	return f
}

// failNext makes the next n requests fail with 503.
func (f *countingProxy) failNext(n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failing = n
}

func (f *countingProxy) count(method string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.requestTimes[method])
}

func (f *countingProxy) idle() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.inFlight == 0
}

// shortestPutInterval returns the shortest time between two PUTs.
func (f *countingProxy) shortestPutInterval() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	shortest, puts := time.Hour, f.requestTimes[http.MethodPut]
	for i := 1; i < len(puts); i++ {
		shortest = min(shortest, puts[i].Sub(puts[i-1]))
	}
	return shortest
}
