package storedreply

import (
	"encoding/json"
	"math"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/calls/keyscope"
	"holon/transport/runtime/encoding/shape"
)

func TestTrailerFormat(t *testing.T) {
	t.Parallel()
	trailer := Trailer{HTTP: 1, Call: 2, FirstOfRoute: 3, Method: 5, Origin: 7, Called: 8, Contract: 9}
	trailer.Versions = []keyscope.Version{{Form: 6, Hash: math.MaxUint64}}
	answer := strings.NewReplacer("0", " ", "1", "\t", "2", "\r").
		Replace("7\n1\n2\n10\n0\n12\n21\n22\n100\n20\n11112220022122120101211020120210210211220")
	require.Equal(t, answer, string(trailer.AppendTo([]byte("7"))))
	require.Equal(t, trailer, TrailerOf([]byte(answer)))

	trailer.Source = keyscope.Background
	answer += "\n\n\r"
	require.Equal(t, answer, string(trailer.AppendTo([]byte("7"))))
	require.Equal(t, trailer, TrailerOf([]byte(answer+"\n\t")), "a later release may add lines")
	require.True(t, json.Valid([]byte(answer)), "release 0.4 decodes the whole answer")
	require.Zero(t, TrailerOf([]byte("7")))
}

var (
	deployTime = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	fee        = map[string]shape.Call{"fee.charge": {Request: shape.Fields{"": "object"}}}
	billing    = map[string]shape.Call{"billing.charge": {Request: shape.Fields{"": "object", ".currency": "string"}}}
)

// TestHistoryFormat reads a part of the table holon_release. Never change the file.
func TestHistoryFormat(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/history.json")
	require.NoError(t, err)
	var stored History
	require.NoError(t, json.Unmarshal(text, &stored))
	require.Equal(t, stored, History{}.AfterDeploy(fee, billing, map[string]string{"fee": "billing"}, deployTime))
}

func TestSignaturesLastAsLongAsReplies(t *testing.T) {
	t.Parallel()
	require.Zero(t, History{}.AfterDeploy(fee, fee, nil, deployTime))
	h := History{}.AfterDeploy(fee, billing, nil, deployTime)
	end := deployTime.Add(MaxAge)
	h = h.AfterDeploy(billing, billing, nil, end)
	require.Len(t, h.Signatures("billing.charge", end), 2)
	require.Len(t, h.Signatures("billing.charge", end.Add(time.Second)), 1)
	require.Zero(t, h.AfterDeploy(billing, billing, nil, end.Add(time.Second)))
}

func TestModuleKeepsItsFirstSubject(t *testing.T) {
	t.Parallel()
	var h History
	last := "desk"
	for _, next := range []string{"counter", "office", "counter", "desk"} {
		h = h.AfterDeploy(nil, nil, map[string]string{last: next}, deployTime)
		require.Equal(t, "module:desk", h.Subject(contract.ModulePrincipal(contract.Caller(next))))
		last = next
	}
	require.Equal(t, "counter", h.Subject(contract.Principal{Subject: "counter"}), "a user is not a module")
}

func TestMethodIsNewAsLongAsRepliesLast(t *testing.T) {
	t.Parallel()
	both := map[string]shape.Call{"fee.charge": fee["fee.charge"], "fee.send": {}}
	end := deployTime.Add(MaxAge)
	h := History{}.AfterDeploy(nil, fee, nil, deployTime).AfterDeploy(fee, both, nil, deployTime).AfterDeploy(both, both, nil, end)
	h.Running = both
	stored, err := json.Marshal(h)
	require.NoError(t, err)
	require.JSONEq(t, `{"added_at": {"send": 1798761600}}`, string(stored))
	require.False(t, h.IsNewOrGone(MethodHash("charge"), end))
	require.True(t, h.IsNewOrGone(MethodHash("refund"), end))
	require.True(t, h.IsNewOrGone(MethodHash("send"), end))
	require.False(t, h.IsNewOrGone(MethodHash("send"), end.Add(time.Second)))
	require.Zero(t, h.AfterDeploy(both, both, nil, end.Add(time.Second)))
}
