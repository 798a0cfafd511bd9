//go:build linux

package systemtest

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/registry"
)

// registryCluster is several nodes with the gateway and the registry, and one with user, all in one data dir.
type registryCluster struct {
	t    *testing.T
	dir  string
	user *process
	// nodes is only for the goroutine that starts and kills them. urls is safe for any goroutine, and has "" for a node that is down.
	nodes  []*process
	urls   []atomic.Pointer[string]
	key    string
	client *http.Client
	// prepare changes the command of a node before it runs.
	prepare func(i int, c *exec.Cmd)
}

// startRegistries starts n registry nodes, and creates an API key that may lease any service.
func startRegistries(t *testing.T, n int) *registryCluster {
	t.Helper()
	return startRegistriesWith(t, n, func(int, *exec.Cmd) {})
}

func startRegistriesWith(t *testing.T, n int, change func(i int, c *exec.Cmd)) *registryCluster {
	t.Helper()
	r := &registryCluster{t: t, dir: t.TempDir(), nodes: make([]*process, n), urls: make([]atomic.Pointer[string], n), client: keepAliveClient(t), prepare: change}
	r.user = start(t, r.dir, "--name", "user", "-m", "user")
	for i := range n {
		r.start(i)
	}
	ada := &apiClient{t: t, url: r.url(0)}
	ada.register("ada@example.com")
	r.key = createLeaseKey(t, r.dir)
	return r
}

// keepAliveClient returns a client for many concurrent requests, until the test ends.
func keepAliveClient(t *testing.T) *http.Client {
	c := &http.Client{Timeout: time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: 64, IdleConnTimeout: time.Minute}}
	t.Cleanup(c.CloseIdleConnections)
	return c
}

// start starts node i on free ports, and waits until it has started.
func (r *registryCluster) start(i int) {
	r.t.Helper()
	r.nodes[i] = launchWith(r.t, r.dir, func(c *exec.Cmd) { r.prepare(i, c) }, "--name", fmt.Sprintf("r%d", i+1), "-m", "gateway,registry",
		"--join", r.user.GossipAddr())
	r.nodes[i].AwaitStarted()
	r.urls[i].Store(&r.nodes[i].URL)
}

// kill kills node i with SIGKILL.
func (r *registryCluster) kill(i int) {
	r.urls[i].Store(new(string))
	r.nodes[i].Kill()
}

// url returns the public URL of node i, or "" while it is down.
func (r *registryCluster) url(i int) string {
	if at := r.urls[i].Load(); at != nil {
		return *at
	}
	return ""
}

// send sends a request with the API key, and returns the status, or 0 if there is no valid response.
func (r *registryCluster) send(method, url, body string, into any) int {
	q, err := http.NewRequestWithContext(r.t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		return 0
	}
	if body != "" {
		q.Header.Set("Content-Type", "application/json")
	}
	q.Header.Set("Authorization", "Bearer "+r.key)
	resp, err := r.client.Do(q)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body)
	if err != nil || into != nil && resp.StatusCode < 300 && json.Unmarshal(raw, into) != nil {
		return 0
	}
	return resp.StatusCode
}

// lease registers an instance through node i, and requires that to succeed.
func (r *registryCluster) lease(i int, service, id string, ttl int) {
	r.t.Helper()
	require.Equal(r.t, 200, r.send(http.MethodPut, r.url(i)+instancePath(service, id), leaseBody(id, ttl), nil), "%s/%s", service, id)
}

// deregister ends a lease through node i.
func (r *registryCluster) deregister(i int, service, id string) {
	r.t.Helper()
	require.Equal(r.t, 204, r.send(http.MethodDelete, r.url(i)+instancePath(service, id), "", nil), "%s/%s", service, id)
}

func instancePath(service, id string) string {
	return "/registry/services/" + service + "/instances/" + id
}

// leaseBody returns the body that registers an instance. Nothing listens at its address.
func leaseBody(id string, ttl int) string {
	return fmt.Sprintf(`{"address":"127.0.0.1:9","version":"1.2.0","ttl_seconds":%d,"metadata":{"rack":%q}}`, ttl, id)
}

// leases returns all leases that a node lists, keyed by service/id.
func (r *registryCluster) leases(at string) (map[string]registry.Instance, error) {
	out := make(map[string]registry.Instance)
	for cursor, more := "", true; more; more = cursor != "" {
		var page struct {
			Services   []registry.Listing `json:"services"`
			NextCursor string             `json:"next_cursor"`
		}
		if code := r.send(http.MethodGet, at+"/registry/services?limit=200&cursor="+url.QueryEscape(cursor), "", &page); code != 200 {
			return nil, fmt.Errorf("GET /registry/services of %s: %d", at, code)
		}
		for _, s := range page.Services {
			for _, i := range s.Instances {
				if i.Kind == registry.KindLease {
					out[s.Name+"/"+i.ID] = i
				}
			}
		}
		cursor = page.NextCursor
	}
	return out, nil
}

// mustLeases returns the leases of node i, which must respond.
func (r *registryCluster) mustLeases(i int) map[string]registry.Instance {
	r.t.Helper()
	all, err := r.leases(r.url(i))
	require.NoError(r.t, err)
	return all
}

// resourceUsage is the CPU time, memory and traffic that a node has used.
type resourceUsage struct {
	cpu time.Duration
	// rss and peak are in KiB. wire is the bytes sent and received for calls between nodes, without gossip.
	rss, peak int
	wire      float64
}

func (u resourceUsage) String() string {
	return fmt.Sprintf("CPU %s, RSS %d MiB (at most %d MiB), %.1f MiB on the wire", u.cpu.Round(10*time.Millisecond), u.rss>>10, u.peak>>10, u.wire/(1<<20))
}

// add adds the usage of an earlier run of the node.
func (u resourceUsage) add(before resourceUsage) resourceUsage {
	return resourceUsage{u.cpu + before.cpu, u.rss, max(u.peak, before.peak), u.wire + before.wire}
}

// readUsage returns the usage of a running node. A value that cannot be read is 0.
func readUsage(p *process) (u resourceUsage) {
	proc := fmt.Sprintf("/proc/%d/", p.PID())
	raw, _ := os.ReadFile(proc + "stat")
	_, behind, _ := strings.Cut(string(raw), ") ")
	if f := strings.Fields(behind); len(f) > 13 {
		user, _ := strconv.Atoi(f[11])
		system, _ := strconv.Atoi(f[12])
		u.cpu = time.Duration(user+system) * (time.Second / 100) // USER_HZ is 100 on all that Go runs on
	}
	raw, _ = os.ReadFile(proc + "status")
	for line := range strings.Lines(string(raw)) {
		if f := strings.Fields(line); len(f) > 1 && f[0] == "VmRSS:" {
			u.rss, _ = strconv.Atoi(f[1])
		} else if len(f) > 1 && f[0] == "VmHWM:" {
			u.peak, _ = strconv.Atoi(f[1])
		}
	}
	u.wire = metricSum("http://"+p.Admin, "holon_wire_bytes_total")
	return u
}

// metricSum adds up a family of a node's metrics.
func metricSum(admin, family string) (sum float64) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, admin+"/metrics", nil)
	if err != nil {
		return 0
	}
	resp, err := http.DefaultClient.Do(q)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		if name, _, _ := strings.Cut(lines.Text(), "{"); name == family {
			f := strings.Fields(lines.Text())
			v, _ := strconv.ParseFloat(f[len(f)-1], 64)
			sum += v
		}
	}
	return sum
}
