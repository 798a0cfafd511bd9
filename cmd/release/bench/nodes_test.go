package bench

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
)

// startNodes starts a cluster in which each node runs all modules of a program. The nodes are called n1, n2 and so on.
func startNodes(t testing.TB, p nodetest.Program, dir string, count int, args ...string) []*nodetest.Node {
	return p.StartCluster(t, dir, slices.Repeat([]string{"all"}, count), append(args, "--log-format", "json")...)
}

// getAdminPage returns the response body for a path on a node's admin port.
func getAdminPage(n *nodetest.Node, path string) ([]byte, error) {
	r, err := http.NewRequest(http.MethodGet, "http://"+n.Admin+path, nil)
	if err != nil {
		return nil, err
	}
	r.Close = true
	r.Header.Set("Accept-Encoding", "identity")
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET %s: %s", path, response.Status)
	}
	return io.ReadAll(response.Body)
}

// scrapeMetrics sums each metric over the nodes. The result has an entry for each series with its labels, and one for the name alone.
func scrapeMetrics(t testing.TB, nodes []*nodetest.Node) figures {
	sums := make(figures)
	for _, n := range nodes {
		if n.Admin == "" { // the peer program has no admin port
			continue
		}
		page, err := getAdminPage(n, "/metrics")
		require.NoError(t, err)
		for line := range strings.Lines(string(page)) {
			if strings.HasPrefix(line, "#") {
				continue
			}
			blank := strings.LastIndexByte(line, ' ')
			value, err := strconv.ParseFloat(strings.TrimSpace(line[blank:]), 64)
			require.NoError(t, err, line)
			sums[line[:blank]] += value
			if name, _, labelled := strings.Cut(line, "{"); labelled {
				sums[name] += value
			}
		}
	}
	return sums
}
