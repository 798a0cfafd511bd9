package inspect

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/modules/registry"
)

// The graph has a missing dependency several levels down, and a module that depends on itself.
func TestWhyNotReady(t *testing.T) {
	good := registry.Instance{ID: "1", Kind: registry.KindLease, State: "ready", Health: registry.Health{Status: registry.Passing}}
	bad := registry.Instance{ID: "2", Kind: registry.KindLease, State: "ready", Health: registry.Health{Status: registry.Failing, Reason: "connection refused"}}
	late := registry.Instance{ID: "n1~b", Node: "n1", Kind: registry.KindModule, State: "draining", Health: registry.Health{Status: registry.Passing}}
	l := admin.ServiceCatalogue{
		Services: []registry.Listing{
			{Name: "cart", Instances: []registry.Instance{good, bad}}, {Name: "order", Instances: []registry.Instance{late}},
			{Name: "stock", Instances: []registry.Instance{bad}},
		},
		Graph: []registry.Vertex{
			{Name: "cart", DependsOn: []string{"order", "price"}}, {Name: "order", DependsOn: []string{"order", "stock"}},
			{Name: "price", DependsOn: []string{"order"}}, {Name: "stock", DependsOn: []string{}},
		},
	}
	why := l.DependencyTree("cart")
	var out bytes.Buffer
	require.NoError(t, writeDependencyTree(why, &out, ""))
	require.Equal(t, `cart is ready, but not all that it needs: 1 of 2 instances work
  - 2 is failing: connection refused
  it needs order, price
  order is ready, but not all that it needs: 1 of 1 instance works
    - node n1 is draining
    it needs order, stock
    order is ready: see above
    stock is NOT READY: 0 of 1 instance works
      - 2 is failing: connection refused
  price is NOT READY: 0 of 0 instances work
    - no instance of it is running
    it needs order
    order is ready, but not all that it needs: see above
`, out.String())
	require.Equal(t, "stock", firstUnreadyDependency(why).Name)
	startAdvice := func(module string) string { return "run " + module }
	require.Equal(t, "check the logs of its instances", adviceForUnreadyDependency(firstUnreadyDependency(why), testProgram, startAdvice))
	require.Equal(t, "register an instance: PUT /registry/services/price/instances/ID on the gateway", adviceForUnreadyDependency(l.StatusWithoutDependencies("price"), testProgram, startAdvice))
	require.Equal(t, "run user", adviceForUnreadyDependency(l.StatusWithoutDependencies("user"), testProgram, startAdvice))
	require.Contains(t, l.StatusWithoutDependencies("stok").Problems[0], "did you mean stock?")
	require.True(t, admin.ServiceCatalogue{Services: l.Services}.DependencyTree("cart").Ready)
}

// The advice has real addresses, and names the node that has the module's data.
func TestStartAdvice(t *testing.T) {
	t.Parallel()
	c := newWhyNotReadyCommand(program.CommandEnvironment{Program: testProgram})
	require.Equal(t, "run it: why-not-ready run -m order", cmdutil.ModuleStartAdvice(c, admin.MemberList{}, "order", ""))
	near := admin.MemberList{ServedBy: "n1", Nodes: []admin.Member{testMember("n1", "ready", "user")}}
	require.Equal(t, "run it: why-not-ready run -m order --join 127.0.0.1:7946", cmdutil.ModuleStartAdvice(c, near, "order", ""))
	near.Homes = []admin.ModuleDataLocation{{Module: "order", Node: "n2"}}
	dir := t.TempDir()
	require.NoError(t, c.Flags().Set("data-dir", dir))
	const again = "start node n2 again, which has its data: why-not-ready run -m order --name n2 --join 127.0.0.1:7946 --data-dir "
	require.Equal(t, again+"DIR   # that of node n2; if it is lost, restore that node's backup into DIR first", cmdutil.ModuleStartAdvice(c, near, "order", dir))
	require.NoError(t, os.MkdirAll(filepath.Join(dir, admin.NodesDir, "n2"), 0o700))
	require.Equal(t, again+dir, cmdutil.ModuleStartAdvice(c, near, "order", dir))
	near.Homes, near.Nodes[0].Gossip = nil, "10.0.0.1:7946"
	require.Equal(t, "why-not-ready token create -m order --data-dir "+dir+"   (prints the command for the machine that will run it)",
		cmdutil.ModuleStartAdvice(c, near, "order", dir))
}

// A service that has not registered yet looks like a mistyped name, so the command reports on it and gives advice for both cases.
func TestWhyNotReadyReportsOnUnknownNames(t *testing.T) {
	t.Parallel()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(admin.ServiceCatalogue{Graph: []registry.Vertex{{Name: "price"}}})
	}))
	defer node.Close()
	for name, want := range map[string]string{
		"order": "order is not ready",
		"price": "price is not ready\n  → register an instance",
		"cart":  "no module or registered service \"cart\"\n  → check the name with holon registry ls, or register an instance",
	} {
		var out strings.Builder
		c := newWhyNotReadyCommand(program.CommandEnvironment{Program: testProgram, Out: &out, Err: &out})
		c.SetOut(&out)
		c.SetErr(&out)
		c.SetArgs([]string{name, "--admin", node.URL, "--config", "none", "--data-dir", t.TempDir()})
		message, code := cmdutil.ExplainError(testProgram, c.ExecuteContext(t.Context()))
		require.Equal(t, 1, code)
		require.Contains(t, message, want)
		require.Contains(t, out.String(), name+" is NOT READY")
	}
}
