package inspect

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
)

// testMember returns a member with one module, which has the same state as the node.
func testMember(name, state, module string) admin.Member {
	return admin.Member{
		Node: name, Boot: "b1", State: state, Address: "127.0.0.1:7947", Gossip: "127.0.0.1:7946", Version: "1.0",
		Started: time.Unix(1000, 0).UTC(), Modules: []admin.MemberModule{{Name: module, Major: 1, State: state}},
	}
}

func TestMembersAsATable(t *testing.T) {
	t.Parallel()
	slow := testMember("n2", "ready", "user")
	slow.Modules[0].State = "starting"
	l := admin.MemberList{
		ServedBy: "n1", Cluster: "c1", Nodes: []admin.Member{testMember("n1", "ready", "order"), slow, testMember("n3", "lost", "gate\x1bway")},
		Homes: []admin.ModuleDataLocation{{Module: "order", Store: "01a208f4-0000-7000-8000-00000badcafe", Node: "n1", NodePresent: true, Starting: false}, {Module: "user", Store: "s", Node: "n9", NodePresent: false, Starting: false}},
		Seeds: []string{"10.0.0.1:7946"}, JoinFault: "connection refused",
	}
	var out strings.Builder
	require.NoError(t, writeMembers(l, &out, time.Unix(1090, 0)))
	require.Equal(t, `cluster c1 as node n1 sees it

NODE  STATE  MODULES          ADDRESS         GOSSIP          VERSION  UP
n1    ready  order            127.0.0.1:7947  127.0.0.1:7946  1.0      1m30s
n2    ready  user (starting)  127.0.0.1:7947  127.0.0.1:7946  1.0      1m30s
n3    lost   gate way         127.0.0.1:7947  127.0.0.1:7946  1.0      1m30s

HOME OF  STORE      NODE
order    …0badcafe  n1
user     …s         n9 (not running)

!! joining 10.0.0.1:7946 has not worked yet; the node keeps trying: connection refused
`, out.String())
}

func TestServicesAsATable(t *testing.T) {
	t.Parallel()
	newer := testMember("n2", "draining", "order")
	newer.Modules[0] = admin.MemberModule{Name: "order", Major: 2, State: "ready"}
	l := admin.MemberList{ServedBy: "n1", Nodes: []admin.Member{testMember("n1", "ready", "order"), newer}}
	var out strings.Builder
	require.NoError(t, groupByModule(l, []string{"order", "user"}).writeTo(&out))
	require.Equal(t, `as node n1 sees it

SERVICE  MAJOR  NODE    PLACE   ADDRESS         STATE
order    1      n1      local   127.0.0.1:7947  ready
order    2      n2      remote  127.0.0.1:7947  draining
user     -      nobody  -       -               -
`, out.String())
}

func TestDiffMembers(t *testing.T) {
	t.Parallel()
	other := func(change func(*admin.Member)) admin.Member {
		n := testMember("n2", "ready", "user")
		n.Modules = append([]admin.MemberModule{}, n.Modules...)
		change(&n)
		return n
	}
	same := func(*admin.Member) {}
	for name, row := range map[string]struct {
		before, after []admin.Member
		want          []string
	}{
		"nothing": {[]admin.Member{other(same)}, []admin.Member{other(same)}, nil},
		"joined":  {nil, []admin.Member{other(same)}, []string{"n2 joined, ready: user on 127.0.0.1:7947"}},
		"a crash": {[]admin.Member{other(same)}, nil, []string{"n2 gone (was ready)"}},
		"a stop":  {[]admin.Member{other(func(n *admin.Member) { n.State = "draining" })}, nil, []string{"n2 left"}},
		"a restart": {[]admin.Member{other(same)}, []admin.Member{other(func(n *admin.Member) { n.Boot = "b2" })},
			[]string{"n2 started again, ready: user on 127.0.0.1:7947"}},
		"a state": {[]admin.Member{other(same)}, []admin.Member{other(func(n *admin.Member) { n.State = "draining" })},
			[]string{"n2 draining (was ready)"}},
		"a module's state": {[]admin.Member{other(func(n *admin.Member) { n.Modules[0].State = "starting" })}, []admin.Member{other(same)},
			[]string{"n2 runs user (was user (starting))"}},
		"an address": {[]admin.Member{other(same)}, []admin.Member{other(func(n *admin.Member) { n.Address = "127.0.0.1:1" })},
			[]string{"n2 takes calls on 127.0.0.1:1 (was 127.0.0.1:7947)"}},
	} {
		var got []string
		for _, change := range diffMembers((admin.MemberList{Nodes: row.before}), admin.MemberList{Nodes: row.after}) {
			got = append(got, change.Node+" "+change.Description)
		}
		require.Equal(t, row.want, got, name)
	}
	before := admin.MemberList{ServedBy: "n1", Homes: []admin.ModuleDataLocation{{Module: "user", Node: "n1"}}}
	after := admin.MemberList{ServedBy: "n2", Homes: []admin.ModuleDataLocation{{Module: "user", Node: "n2"}, {Module: "order", Node: "n2"}}}
	require.Equal(t, []admin.MemberChange{
		{Node: "n2", Description: "is polled now, instead of n1"}, {Node: "n2", Description: "is the home of user (was n1)"},
	}, diffMembers(before, after))
}
