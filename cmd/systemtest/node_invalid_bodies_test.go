//go:build linux

package systemtest

import (
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"holon/transport/runtime/testkit/testenv"
)

// TestInvalidBodiesLeaveTheNodeServing sends 64 invalid bodies of 1 MiB at once, in each shape that has many errors or long paths.
func TestInvalidBodiesLeaveTheNodeServing(t *testing.T) {
	testenv.Slow(t)
	const clients, memoryLimit = 64, 512 << 20
	path, err := exec.LookPath("holon-nested")
	require.NoError(t, err)
	node := startBinary(t, path, t.TempDir())
	require.NoError(t, unix.Prlimit(node.PID(), unix.RLIMIT_DATA, &unix.Rlimit{Cur: memoryLimit, Max: memoryLimit}, nil))
	ada := &apiClient{t: t, url: node.URL}
	ada.register("ada@example.com")

	// fill repeats a part between a start and an end, up to the limit of a body.
	fill := func(start, part, end string) string {
		return start + strings.Repeat(part, (1<<20-len(start)-len(end))/len(part)) + end
	}
	var unknown strings.Builder
	for i := range 110_000 {
		fmt.Fprintf(&unknown, `"%x":0,`, i)
	}
	for _, shape := range []struct {
		name, path, body string
		status           int
	}{
		{"empty items", "/orders", fill(`{"currency":"EUR","items":[`, `{},`, `{}]}`), 422},
		{"empty items of five members", "/nested", fill(`{"items":[`, `{},`, `{}]}`), 422},
		{"wrong items below a long key", "/nested", fill(`{"lists":{"`+strings.Repeat("k", 20_000)+`":[`, `"",`, `""]}}`), 422},
		{"levels without a name", "/nested", fill(`{"tree":`+strings.Repeat(`{"child":`, 4900)+`{}`+strings.Repeat("}", 4901), " ", ""), 413},
		{"unknown members", "/sessions", `{` + unknown.String() + `"":0}`, 422},
		{"objects among unique strings", "/nested", fill(`{"tags":[`, `{},`, `{}]}`), 422},
	} {
		responses := make([]apiResponse, clients)
		errs := make([]error, clients)
		var senders sync.WaitGroup
		for i := range clients {
			senders.Go(func() { responses[i], errs[i] = ada.send(http.MethodPost, shape.path, shape.body) })
		}
		senders.Wait()
		for i, response := range responses {
			require.NoError(t, errs[i], shape.name)
			require.Equal(t, shape.status, response.code, "%s: %s", shape.name, response.body)
			require.Less(t, len(response.body), 32<<10, shape.name)
		}
		ada.expect(http.StatusCreated, http.MethodPost, "/orders", oneBookOrder)
		t.Logf("%s: the node's peak is %d MiB", shape.name, peakMemory(t, node)>>20)
	}
	require.Less(t, peakMemory(t, node), memoryLimit)
}
