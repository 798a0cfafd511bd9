package systemtest

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/testkit/testenv"
)

// documentedFile returns a file that a page in docs shows.
func documentedFile(name, path string) (string, error) {
	page, err := os.ReadFile(filepath.Join("..", "..", "docs", name))
	if err != nil {
		return "", err
	}
	_, text, found := strings.Cut(string(page), "```go\n// "+path+"\n")
	if !found {
		return "", fmt.Errorf("docs/%s does not show %s", name, path)
	}
	text, _, _ = strings.Cut(text, "```")
	return text, nil
}

// buildMarket builds cmd/holon with the unmodified application in testdata/market as another module, wired as docs/http.md shows.
// Unlike on that page, the module requires a sign-in, so that the application gets the caller's identity.
var buildMarket = sync.OnceValues(func() (string, error) {
	module, err := documentedFile("http.md", "modules/market/marketfx/module.go")
	if err != nil {
		return "", err
	}
	if module = strings.Replace(module, "web.Public", "web.SignedIn", 1); !strings.Contains(module, "web.SignedIn") {
		return "", fmt.Errorf("the market module of docs/http.md is not public")
	}
	test, err := documentedFile("reference/test-helpers.md", "modules/market/market_test.go")
	if err != nil {
		return "", err
	}
	list, err := os.ReadFile("../holon/modules.go")
	if err != nil {
		return "", err
	}
	with := strings.Replace(string(list), "\t\torderfx.Module(),\n", "\t\tmarketfx.Module(),\n\t\torderfx.Module(),\n", 1)
	with = strings.Replace(with, "\t\"holon/modules/order/orderfx\"\n", "\t\"holon/modules/market/marketfx\"\n\t\"holon/modules/order/orderfx\"\n", 1)
	root, err := filepath.Abs(filepath.Join("..", ".."))
	if err != nil {
		return "", err
	}
	replace := map[string]string{filepath.Join(root, "modules", "market", "market.go"): filepath.Join(root, "cmd", "systemtest", "testdata", "market", "market.go")}
	for path, text := range map[string]string{
		filepath.Join("modules", "market", "marketfx", "module.go"): module, filepath.Join("modules", "market", "market_test.go"): test,
		filepath.Join("cmd", "holon", "modules.go"): with,
	} {
		put := filepath.Join(buildDir, strings.ReplaceAll(path, string(filepath.Separator), "_"))
		if err := os.WriteFile(put, []byte(text), 0o600); err != nil {
			return "", err
		}
		replace[filepath.Join(root, path)] = put
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	put := filepath.Join(buildDir, "overlay.json")
	if err := os.WriteFile(put, overlay, 0o600); err != nil {
		return "", err
	}
	return goBuild("../holon", "holon-market", "-overlay", put)
})

// marketBinary returns the binary with the market module.
func marketBinary(t *testing.T) string {
	t.Helper()
	if _, err := os.Stat(filepath.Join("..", "..", "modules", "market")); err == nil {
		t.Skip("there is a module of that name")
	}
	path, err := buildMarket()
	require.NoError(t, err)
	return path
}

// TestModuleTestAsShown checks that the module test which docs/reference/test-helpers.md shows passes.
func TestModuleTestAsShown(t *testing.T) {
	testenv.Deep(t)
	marketBinary(t)
	run := filepath.Join(t.TempDir(), "market.test")
	out, err := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-overlay", filepath.Join(buildDir, "overlay.json"), "-o", run, "holon/modules/market").CombinedOutput()
	require.NoError(t, err, "%s", out)
	out, err = exec.CommandContext(t.Context(), run, "-test.v").CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "--- PASS: TestItems")
}

// runMarketCommand runs a command of the binary with the market module, and returns its exit code and output.
func runMarketCommand(t *testing.T, args ...string) (int, string) {
	t.Helper()
	path, err := buildMarket()
	require.NoError(t, err)
	c := exec.Command(path, args...)
	c.Env = nodetest.CleanEnv()
	out, _ := c.CombinedOutput()
	return c.ProcessState.ExitCode(), string(out)
}

// TestHandlerModulePlacements checks that an unmodified HTTP application gives the same responses beside the gateway and on its own
// node. It uses three groupings of holon's modules, and all of them under make prove.
func TestHandlerModulePlacements(t *testing.T) {
	testenv.Deep(t)
	program := marketBinary(t)
	var mu sync.Mutex
	results := make(map[string][]string)
	slots := make(chan struct{}, 3)
	var wg sync.WaitGroup
	all := groupings([]string{"gateway", "order", "registry", "user"})
	if !testenv.Proving() { // all together, all apart, and a gateway that joins last
		all = [][][]string{all[len(all)-1], all[0], {{"order"}, {"registry"}, {"gateway", "user"}}}
	}
	for _, groups := range all {
		for _, own := range []bool{false, true} {
			gateway := slices.IndexFunc(groups, func(g []string) bool { return slices.Contains(g, "gateway") })
			var with []string
			for _, g := range groups {
				with = append(with, strings.Join(g, ","))
			}
			if own {
				with = append(with, "market")
			} else {
				with[gateway] += ",market"
			}
			name := strings.Join(with, " ")
			wg.Go(func() {
				slots <- struct{}{}
				defer func() { <-slots }()
				t.Run(name, func(t *testing.T) {
					nodes := startGroups(t, program, with)
					s := recordMarketResponses(t, nodes[gateway].URL)
					for _, node := range nodes {
						node.Kill()
					}
					mu.Lock()
					defer mu.Unlock()
					results[name] = s
				})
			})
		}
	}
	wg.Wait()
	require.Len(t, results, 2*len(all))
	want := results["gateway,order,registry,user,market"]
	require.NotEmpty(t, want)
	for name, s := range results {
		require.Equal(t, want, s, name)
	}
}

var traceIDs = regexp.MustCompile(`"(trace_id|instance)":"[^"]*"`)

// recordMarketResponses requests every route of the market, and returns the responses without the parts that vary.
func recordMarketResponses(t *testing.T, base string) (responses []string) {
	t.Helper()
	ada := &apiClient{t: t, url: base}
	id := ada.register("ada@example.com")
	for _, ask := range []struct {
		method, path, body string
		headers            []string
	}{
		{"GET", "/market/items", "", nil},
		{"PUT", "/market/items/nail", `{"stock":10}`, nil},
		{"PUT", "/market/items/rope", `{"stock":`, nil},
		{"PUT", "/market/items/screw%20long", `{"stock":3}`, nil},
		{"GET", "/market/items/nail", "", nil},
		{"GET", "/market/items/none", "", nil},
		{"POST", "/market/orders", "name=nail&count=4", []string{"Content-Type", "application/x-www-form-urlencoded"}},
		{"POST", "/market/orders", "name=nail&count=7", []string{"Content-Type", "application/x-www-form-urlencoded"}},
		{"GET", "/market/items", "", nil},
		{"DELETE", "/market/items/nail", "", nil},
		{"GET", "/market/whoami?x=1", "", []string{"X-Holon-Subject", "root"}},
		{"GET", "/market/countdown", "", nil},
		{"GET", "/market/old", "", nil},
		{"GET", "/market/panic", "", nil},
		{"GET", "/market/nothing", "", nil},
		{"GET", "/market", "", nil},
		{"GET", "/healthz", "", nil},
		{"GET", "/market/items", "", []string{"Authorization", ""}},
	} {
		r, err := http.NewRequestWithContext(t.Context(), ask.method, base+ask.path, strings.NewReader(ask.body))
		require.NoError(t, err)
		r.Header.Set("Authorization", "Bearer "+ada.token)
		for i := 0; i < len(ask.headers); i += 2 {
			r.Header.Set(ask.headers[i], ask.headers[i+1])
		}
		resp, err := http.DefaultTransport.RoundTrip(r)
		require.NoError(t, err)
		raw, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		for _, name := range []string{"Date", "X-Request-Id"} {
			resp.Header.Del(name)
		}
		text := traceIDs.ReplaceAllString(strings.ReplaceAll(string(raw), id, "ada"), "…")
		text = strings.ReplaceAll(text, strings.TrimPrefix(base, "http://"), "HOST")
		responses = append(responses, fmt.Sprint(ask.method, " ", ask.path, " ", resp.StatusCode, " ", resp.Header, " ", text))
	}
	return responses
}

// TestHandlerModuleRollingStop checks that no request fails while the nodes of an HTTP application are drained and replaced, even the
// last one.
func TestHandlerModuleRollingStop(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	program := marketBinary(t)
	nodes := startGroups(t, program, []string{"gateway,order,registry,user", "market", "market"})
	ada := &apiClient{t: t, url: nodes[0].URL}
	ada.register("ada@example.com")
	var asked, failed atomic.Int64
	var first atomic.Value
	stop := make(chan struct{})
	var clients sync.WaitGroup
	for i := range 4 {
		clients.Go(func() {
			for n := 0; ; n++ {
				select {
				case <-stop:
					return
				default:
				}
				method, body := "GET", ""
				if (i+n)%2 == 0 {
					method, body = "PUT", fmt.Sprintf(`{"stock":%d}`, n)
				}
				path := fmt.Sprintf("/market/items/i%d", i)
				a, err := ada.send(method, path, body)
				if asked.Add(1); err != nil || a.code >= 500 {
					failed.Add(1)
					first.CompareAndSwap(nil, fmt.Sprint(method, " ", path, ": ", err, " ", a.code, " ", string(a.body)))
				}
			}
		})
	}
	gossip := nodes[0].GossipAddr()
	for i := 1; i <= 2; i++ {
		code, out := runMarketCommand(t, "drain", nodes[i].Name, "--exit", "--data-dir", nodes[i].Dir)
		require.Zero(t, code, out)
		nodes[i] = startBinary(t, program, nodes[i].Dir, "--name", nodes[i].Name, "-m", "market", "--join", gossip)
	}
	code, out := runMarketCommand(t, "drain", nodes[1].Name, "--exit", "--data-dir", nodes[1].Dir)
	require.Zero(t, code, out)
	// Now the only remaining node restarts.
	code, out = runMarketCommand(t, "drain", nodes[2].Name, "--exit", "--data-dir", nodes[2].Dir)
	require.Zero(t, code, out)
	startBinary(t, program, nodes[2].Dir, "--name", nodes[2].Name, "-m", "market", "--join", gossip)
	before := asked.Load()
	require.Eventually(t, func() bool { return asked.Load() > before+100 }, time.Minute, 10*time.Millisecond)
	close(stop)
	clients.Wait()
	t.Logf("%d requests, %d failed", asked.Load(), failed.Load())
	require.Zero(t, failed.Load(), "%v", first.Load())
}

// TestHandlerModuleUnhealthy checks that requests avoid an HTTP application that fails its health check, that commands show this, and
// that it can recover.
func TestHandlerModuleUnhealthy(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	nodes := startGroups(t, marketBinary(t), []string{"gateway,market,registry,user,order", "market"})
	ada := &apiClient{t: t, url: nodes[0].URL}
	ada.register("ada@example.com")
	put := func(stock int) {
		a, err := ada.send("PUT", "/market/items/nail", fmt.Sprintf(`{"stock":%d}`, stock))
		require.NoError(t, err)
		require.Equal(t, http.StatusCreated, a.code)
	}
	get := func() int {
		a, err := ada.send("GET", "/market/items/nail", "")
		require.NoError(t, err)
		return a.code
	}
	dir, one := nodes[0].Dir, nodes[0].Name
	put(1)
	a, err := ada.send("POST", "/market/ill?is=true", "")
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, a.code)
	require.Eventually(t, func() bool { return get() == http.StatusNotFound }, time.Minute, 20*time.Millisecond, "the other node has no nails")
	code, out := runMarketCommand(t, "health", "--node", one, "--data-dir", dir)
	require.Equal(t, exit.Failed, code)
	require.Contains(t, out, "market: GET /healthz returned status 503")
	_, out = runMarketCommand(t, "routes", "ls", "--node", one, "--data-dir", dir)
	require.Regexp(t, `market +all +all +/market/\{rest\.\.\.\} +any +this node 1\.4\.2 +closed, fails its checks or drains`, out)
	_, out = runMarketCommand(t, "apikey", "create", "--owner", "ada@example.com", "--name", "reader", "--scope", "module:registry", "--data-dir", dir)
	reader := &apiClient{t: t, url: ada.url, token: apiKeyPattern.FindString(out)}
	require.Eventually(t, func() bool {
		a, err := reader.send("GET", "/registry/services/market", "")
		return err == nil && strings.Contains(string(a.body), `"version":"1.4.2"`) && strings.Contains(string(a.body), `"health":{"status":"failing","since"`)
	}, time.Minute, 20*time.Millisecond)
	_, out = runMarketCommand(t, "services", "--node", one, "--data-dir", dir)
	require.Regexp(t, `market +1 +n1 +local +\S+ +failing`, out)
	_, out = runMarketCommand(t, "explain", "GET", "/market/items", "--node", one, "--data-dir", dir)
	require.Contains(t, out, "is taken by module market, which is a handler, /market/{rest...}")
	require.Contains(t, out, "last: it fails its checks or drains")

	nodes[1].Kill() // the gateway prefers an unhealthy instance to none
	require.Eventually(t, func() bool {
		a, err := ada.send("POST", "/market/ill?is=false", "")
		return err == nil && a.code == http.StatusOK && get() == http.StatusOK
	}, time.Minute, 20*time.Millisecond)
	require.Eventually(t, func() bool { return get() == http.StatusOK }, time.Minute, 20*time.Millisecond, "it is well again, and has its nail")
	require.Eventually(t, func() bool {
		code, _ := runMarketCommand(t, "health", "--node", one, "--data-dir", dir)
		return code == exit.OK
	}, time.Minute, 100*time.Millisecond)
}
