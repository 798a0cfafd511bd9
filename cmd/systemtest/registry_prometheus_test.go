//go:build linux

package systemtest

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/modules/modulestest/testenv"
)

// TestRegistryPrometheus runs a real Prometheus with the example for it: it scrapes an instance that registers, under the
// names that the file gives it, and holon itself, and no longer scrapes who has said goodbye. The registry is closed to anonymous readers.
func TestRegistryPrometheus(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	needs(t, "prometheus", "promtool")
	t.Parallel()
	shipped := filepath.Join("..", "..", "configs", "examples", "prometheus.yaml")
	out, err := exec.Command("promtool", "check", "config", shipped).CombinedOutput()
	require.NoError(t, err, "%s", out)

	dir := t.TempDir()
	closed, key := filepath.Join(t.TempDir(), "holon.yaml"), filepath.Join(t.TempDir(), "holon.key")
	require.NoError(t, os.WriteFile(closed, []byte("registry: {anonymous_read: false}"), 0o600))
	node := start(t, dir, "--config", closed)
	(&person{t: t, url: node.URL}).register("ada@example.com")
	shop := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/own/metrics" {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		_, _ = io.WriteString(w, "shop_sales 42\n")
	}))
	t.Cleanup(shop.Close)
	api := &person{t: t, url: node.URL, token: leaseKey(t, dir)}
	path := instancePath("shop", "till-1")
	api.ask(200, "PUT", path, fmt.Sprintf(`{"address":%q,"version":"2.1.0","ttl_seconds":300,"metadata":{"metrics_path":"/own/metrics"}}`,
		strings.TrimPrefix(shop.URL, "http://")))

	made, err := exec.Command(binary, "apikey", "create", "--owner", "ada@example.com", "--name", "prometheus", "--scope", "route:list-targets",
		"--data-dir", dir).Output()
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(key, made, 0o600))
	prometheus := startPrometheus(t, shipped, strings.NewReplacer("http://127.0.0.1:8080", node.URL, "127.0.0.1:7948", node.Admin,
		"interval: 15s", "interval: 1s", "#authorization", "authorization", "/etc/prometheus/holon.key", key))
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
	api.ask(204, "DELETE", path, "")
	asked(`shop_sales`)
}

// prometheusProcess is a real one.
type prometheusProcess struct {
	*process
	addr string
}

// startPrometheus runs one with a configuration that is changed to what the test has.
func startPrometheus(t *testing.T, shipped string, change *strings.Replacer) *prometheusProcess {
	t.Helper()
	text, err := os.ReadFile(shipped)
	require.NoError(t, err)
	dir := t.TempDir()
	file := filepath.Join(dir, "prometheus.yaml")
	require.NoError(t, os.WriteFile(file, []byte(change.Replace(string(text))), 0o600))
	addr := nodetest.ReserveAddr(t)
	c := exec.Command("prometheus", "--config.file="+file, "--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+addr)
	return &prometheusProcess{spawn(t, c), addr}
}

// query returns the series of a query, each as its labels by name and its value.
func (p *prometheusProcess) query(t *testing.T, q string) (all []string, err error) {
	got, err := (&person{t: t, url: "http://" + p.addr}).try("GET", "/api/v1/query?query="+url.QueryEscape(q), "")
	if err != nil {
		return nil, err
	}
	if got.code != http.StatusOK {
		return nil, fmt.Errorf("status %d: %s", got.code, got.raw)
	}
	var reply struct {
		Data struct {
			Result []struct {
				Metric map[string]string `json:"metric"`
				Value  []any             `json:"value"`
			} `json:"result"`
		} `json:"data"`
	}
	if err := json.Unmarshal(got.raw, &reply); err != nil {
		return nil, err
	}
	for _, r := range reply.Data.Result {
		delete(r.Metric, "__name__")
		series := ""
		for _, name := range slices.Sorted(maps.Keys(r.Metric)) {
			series += name + "=" + r.Metric[name] + " "
		}
		all = append(all, series+fmt.Sprint(r.Value[1]))
	}
	return all, nil
}
