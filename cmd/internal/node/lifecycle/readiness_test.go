package lifecycle

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/modules/gateway/runtime/gatewaystatus"
	"holon/modules/runtime/kernel"
)

func TestWhatANodeWaitsFor(t *testing.T) {
	t.Parallel()
	routes := fx.Options()
	shop := []kernel.Module{
		{Name: "gateway", Routes: routes, Needs: []string{"user"}}, {Name: "registry", Routes: routes},
		{Name: "order", Routes: routes, Needs: []string{"user"}}, {Name: "user", Routes: routes},
	}
	fixed, leased := []gatewaystatus.RouteState{{}}, []gatewaystatus.RouteState{{Service: "billing"}}
	for name, c := range map[string]struct {
		// peers are lists of modules; one that ends in "?" is starting.
		placed, peers string
		at            dependencyCheck
		want          string
	}{
		"all modules":                  {placed: "gateway,order,registry,user", at: dependencyCheck{joining: true, justStarted: true}},
		"a gateway alone":              {placed: "gateway,registry", want: "a node with order or user"},
		"gateways among themselves":    {placed: "gateway,registry", peers: "gateway,registry", want: "a node with order or user"},
		"a gateway, order needs user":  {placed: "gateway", peers: "order", want: "a node with user"},
		"a gateway without keys":       {placed: "gateway", peers: "user order", want: "the keys of access tokens, from module user"},
		"a gateway with keys":          {placed: "gateway", peers: "user order", at: dependencyCheck{hasTokenKeys: true, justStarted: true}},
		"order is deployed nowhere":    {placed: "gateway", peers: "user", at: dependencyCheck{hasTokenKeys: true, justStarted: true}},
		"order is starting":            {placed: "gateway", peers: "user order?", at: dependencyCheck{hasTokenKeys: true, justStarted: true}, want: "order to start"},
		"order is stuck":               {placed: "gateway", peers: "user order?", at: dependencyCheck{hasTokenKeys: true}},
		"a gateway with user":          {placed: "gateway,user"},
		"the same, at its start":       {placed: "gateway,user", at: dependencyCheck{joining: true, justStarted: true}, want: "a response from its seeds"},
		"a route to outside":           {placed: "gateway", at: dependencyCheck{routes: fixed}},
		"a route to a module":          {placed: "gateway", at: dependencyCheck{routes: []gatewaystatus.RouteState{{Module: "order"}}}, want: "a node with order or user"},
		"a leased route, no registry":  {placed: "gateway", at: dependencyCheck{routes: leased}, want: "a node with order or user"},
		"a leased route":               {placed: "gateway,registry", at: dependencyCheck{routes: leased}},
		"a program of gateway and all": {placed: "gateway", at: dependencyCheck{programModules: shop[:2]}},
		"order without user":           {placed: "order", peers: "gateway", want: "a node with user"},
		"order":                        {placed: "order", peers: "user"},
		"user among its replicas":      {placed: "user", peers: "user", want: "a node with other modules, such as a gateway"},
		"user at a cold start":         {placed: "user", peers: "gateway?", at: dependencyCheck{justStarted: true}},
		"a program without a gateway":  {placed: "user", at: dependencyCheck{programModules: shop[2:]}},
	} {
		t.Run(name, func(t *testing.T) {
			check := c.at
			if check.localModules, check.view = strings.Split(c.placed, ","), new(cluster.View); check.programModules == nil {
				check.programModules = shop
			}
			for _, list := range append(strings.Fields(c.peers), c.placed) {
				n := cluster.Node{State: cluster.Ready}
				list, starting := strings.CutSuffix(list, "?")
				if starting {
					n.State = cluster.Starting
				}
				for _, m := range slices.Sorted(strings.SplitSeq(list+","+admin.NodeContract.Module, ",")) {
					n.Modules = append(n.Modules, cluster.ModuleState{Name: m, State: n.State})
				}
				check.view.Nodes = append(check.view.Nodes, n)
			}
			require.Equal(t, c.want, check.describeUnmetRequirement())
		})
	}
}
