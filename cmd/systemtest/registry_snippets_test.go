//go:build linux

package systemtest

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
	"holon/modules/registry"
)

// TestRegistrySnippets runs the lease clients of the documentation: each registers, with a check that the instance passes,
// repeats it at the heartbeat that it is told, also after a time without an answer, and says goodbye when it is ended.
func TestRegistrySnippets(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	dir := t.TempDir()
	node := start(t, dir)
	(&person{t: t, url: node.URL}).register("ada@example.com")
	r := &registries{t: t, dir: dir, key: leaseKey(t, dir), client: keepAlive(t)}
	shop := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/health" {
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	t.Cleanup(shop.Close)
	for tool, file := range map[string]string{"curl": "lease.sh", "python3": "lease.py"} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			needs(t, tool)
			front := countedFront(t, node.URL)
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
			require.Eventually(t, func() bool { return health() == registry.Passing }, 15*time.Second, 20*time.Millisecond)
			front.broken(1)
			require.Eventually(t, func() bool { return front.count(http.MethodPut) >= 3 && front.idle() }, 15*time.Second, 20*time.Millisecond)
			require.GreaterOrEqual(t, front.pause(), 1500*time.Millisecond, "nobody is asked all the time")
			script.Stop()
			require.Equal(t, 1, front.count(http.MethodDelete))
			require.Empty(t, health(), "it is no longer there")
			require.NotContains(t, script.FinalOutput(), r.key)
		})
	}
}

// front stands before a gateway and counts what it is asked.
type front struct {
	*httptest.Server
	mu      sync.Mutex
	asked   map[string][]time.Time
	failing int
	// busy is how many requests are under way: who is ended in the middle of one may say goodbye before it arrives.
	busy int
}

func countedFront(t *testing.T, to string) *front {
	t.Helper()
	target, err := url.Parse(to)
	require.NoError(t, err)
	f := &front{asked: make(map[string][]time.Time)}
	proxy := httputil.NewSingleHostReverseProxy(target)
	f.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.mu.Lock()
		f.asked[r.Method] = append(f.asked[r.Method], time.Now())
		f.busy++
		fail := f.failing > 0
		if fail {
			f.failing--
		}
		f.mu.Unlock()
		defer func() {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.busy--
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

// broken has the next n requests fail.
func (f *front) broken(n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failing = n
}

func (f *front) count(method string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.asked[method])
}

func (f *front) idle() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.busy == 0
}

// pause is the shortest between two PUTs.
func (f *front) pause() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	shortest, puts := time.Hour, f.asked[http.MethodPut]
	for i := 1; i < len(puts); i++ {
		shortest = min(shortest, puts[i].Sub(puts[i-1]))
	}
	return shortest
}
