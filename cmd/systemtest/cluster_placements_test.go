package systemtest

import (
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/web"
)

// TestPlacements checks that one scenario gives the same responses and events in all 15 ways to group the four modules on nodes.
func TestPlacements(t *testing.T) {
	testenv.Slow(t)
	all := groupings(testedProgram.ModuleNames())
	require.Len(t, all, 15)
	var mu sync.Mutex
	results := make(map[string]scenarioResult)
	began := time.Now()
	slots := make(chan struct{}, maxConcurrentPlacements)
	var wg sync.WaitGroup
	for _, groups := range all {
		wg.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			t.Run(placementName(groups), func(t *testing.T) {
				s := runScenario(t, groups)
				mu.Lock()
				defer mu.Unlock()
				results[placementName(groups)] = s
			})
		})
	}
	wg.Wait()
	t.Logf("%d placements in %s", len(all), time.Since(began).Round(time.Millisecond))
	requireSameResults(t, results)
}

// manyModules returns more modules than fit into a node's gossip metadata.
func manyModules() (all []modules.Module) {
	for i := range 100 {
		name := fmt.Sprintf("one-module-of-many-with-a-long-name-%03d", i)
		all = append(all, modules.New(contract.Contract{Module: name, Major: 1}, modules.Handler(modules.HTTP{
			Version: "1.4.2", Prefix: "/" + name + "/", Access: web.Public,
			Handler: func() http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, name) })
			},
		})))
	}
	return all
}

// TestManyModules checks that a gateway reaches each of 100 modules on another node.
func TestManyModules(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	path, err := exec.LookPath("holon-of-many")
	require.NoError(t, err)
	nodes := startGroups(t, path, []string{"gateway,order,registry,user", strings.Join(kernel.Names(kernel.OpenAll(manyModules()...)), ",")})
	client := &apiClient{t: t, url: nodes[0].URL}
	for _, name := range kernel.Names(kernel.OpenAll(manyModules()...)) {
		require.Eventually(t, func() bool {
			a, err := client.send("GET", "/"+name+"/", "")
			return err == nil && a.code == http.StatusOK && string(a.body) == name
		}, time.Minute, 20*time.Millisecond, name)
	}
}
