//go:build linux

package systemtest

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
)

// examplePath returns the absolute path of a file in configs/examples.
func examplePath(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("..", "..", "configs", "examples", name))
	require.NoError(t, err)
	return path
}

func exampleText(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(examplePath(t, name))
	require.NoError(t, err)
	return string(text)
}

// prometheusProcess is a running Prometheus server.
type prometheusProcess struct {
	*process
	addr string
}

// startPrometheus starts Prometheus with a shipped configuration file, after applying change to its text.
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
	got, err := (&apiClient{t: t, url: "http://" + p.addr}).send("GET", "/api/v1/query?query="+url.QueryEscape(q), "")
	if err != nil {
		return nil, err
	}
	if got.code != http.StatusOK {
		return nil, fmt.Errorf("status %d: %s", got.code, got.body)
	}
	var reply struct {
		Data struct {
			Result []struct {
				Metric map[string]string `json:"metric"`
				Value  []any             `json:"value"`
			} `json:"result"`
		} `json:"data"`
	}
	if err := json.Unmarshal(got.body, &reply); err != nil {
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
