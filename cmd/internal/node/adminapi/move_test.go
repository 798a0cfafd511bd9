package adminapi

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cmd/internal/admin"
)

// coordinateMove runs a move request in a cluster of the nodes a, b and c, where holder has the module. replies has the nodes' replies
// by node and path, such as "a/moves". The returned map has the posted bodies under the same keys.
func coordinateMove(t *testing.T, o admin.MoveRequest, holder string, replies map[string]any) (admin.MovePlan, map[string][]byte, error) {
	t.Helper()
	view, posted := &cluster.View{}, map[string][]byte{}
	for _, name := range []string{"a", "b", "c"} {
		n := cluster.Node{Name: name}
		if name == holder {
			n.Modules = []cluster.ModuleState{{Name: "order", State: cluster.Ready}}
		}
		view.Nodes = append(view.Nodes, n)
	}
	forward := func(_ context.Context, node string, r admin.ForwardedRequest) (admin.ForwardedReply, error) {
		if r.Method == http.MethodPost {
			posted[node+r.Path] = r.Body
		}
		body, err := json.Marshal(replies[node+r.Path])
		return admin.ForwardedReply{Status: http.StatusOK, Body: body}, err
	}
	o.Module = "order"
	plan, err := moveCoordinator{forward: &requestForwarder{node: "edge", peers: admin.PeerClient{ForwardRead: forward, ForwardCommand: forward}}, request: o, view: view}.run(t.Context())
	return plan, posted, err
}

// The source and the target may lack operator rights, so neither may be able to command the other through its reply.
func TestRepliesCannotChangeWhatMoves(t *testing.T) {
	t.Parallel()
	_, posted, err := coordinateMove(t, admin.MoveRequest{To: "b"}, "a", map[string]any{
		"a" + admin.MoveOfferPath:  admin.MoveOffer{Module: "user", From: "c"},
		"b" + admin.MoveExpectPath: admin.MovePlan{ID: "other", Module: "user", From: "c", To: "c", Kind: admin.MoveCopy},
	})
	require.NoError(t, err)
	var e admin.PrepareMoveRequest
	require.NoError(t, json.Unmarshal(posted["b"+admin.MoveExpectPath], &e))
	require.Equal(t, admin.MoveOffer{Module: "order", From: "a"}, e.Offer)
	var plan admin.MovePlan
	require.NoError(t, json.Unmarshal(posted["a"+admin.MoveBeginPath], &plan))
	require.Equal(t, admin.MovePlan{ID: e.ID, Module: "order", From: "a", To: "b", Kind: admin.MoveCopy}, plan)
}

func TestTargetThatOnlyWarns(t *testing.T) {
	t.Parallel()
	replies := map[string]any{"b" + admin.MoveExpectPath: admin.MovePlan{Warnings: []string{"Node b has no backup.to."}}}
	_, posted, err := coordinateMove(t, admin.MoveRequest{To: "b"}, "a", replies)
	require.ErrorContains(t, err, "Node b has no backup.to")
	require.NotContains(t, posted, "a"+admin.MoveBeginPath)

	_, posted, err = coordinateMove(t, admin.MoveRequest{To: "b", Accept: admin.AcceptedLosses{"warnings"}}, "a", replies)
	require.NoError(t, err)
	require.Contains(t, posted, "a"+admin.MoveBeginPath)
}

func TestForcedMove(t *testing.T) {
	t.Parallel()
	now := time.Now()
	open := func(from, to string, step admin.MoveStep, age time.Duration) []admin.Move {
		return []admin.Move{{ID: from + to, Module: "order", From: from, To: to, Kind: admin.MoveCopy, Step: step, StartedAt: now.Add(-age)}}
	}
	for name, c := range map[string]struct {
		holder string
		a, c   []admin.Move
		// want is "forced", "nothing", or a part of the refusal.
		want string
	}{
		"no move waits":                    {want: "forced"},
		"a second time":                    {holder: "a", want: "nothing"},
		"it has given the module just now": {holder: "a", a: open("a", "b", admin.MoveHandedOver, 0), want: "forced"},
		"another node has a part":          {c: open("b", "c", admin.MoveCopying, 0), want: "forced"},
		"another node has all":             {c: open("b", "c", admin.MoveCopyComplete, 0), want: "node c has a newer copy"},
		"another node has given it":        {c: open("c", "b", admin.MoveHandedOver, 0), want: "node c has a newer copy"},
		"its own move is older":            {a: open("a", "b", admin.MoveHandedOver, time.Hour), c: open("b", "c", admin.MoveCopyComplete, 0), want: "node c has a newer copy"},
		"its own move is newer":            {a: open("a", "b", admin.MoveHandedOver, 0), c: open("b", "c", admin.MoveCopyComplete, time.Hour), want: "forced"},
	} {
		plan, _, err := coordinateMove(t, admin.MoveRequest{To: "a", Force: true}, c.holder, map[string]any{
			"a" + admin.MovesPath: c.a, "c" + admin.MovesPath: c.c, "a" + admin.MoveAdoptPath: admin.MovePlan{Kind: admin.MoveForce},
		})
		if strings.HasPrefix(c.want, "node") {
			require.ErrorContains(t, err, c.want, name)
			continue
		}
		require.NoError(t, err, name)
		require.Equal(t, map[string]admin.MoveKind{"forced": admin.MoveForce, "nothing": admin.MoveNothing}[c.want], plan.Kind, name)
		require.Empty(t, plan.ID, name)
	}
}
