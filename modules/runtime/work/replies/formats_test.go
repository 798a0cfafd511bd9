package replies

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

func sampleHashes() Hashes {
	versions := []keyscope.Version{{Form: 6, Hash: math.MaxUint64}}
	return Hashes{HTTP: 1, Call: 2, FirstOfRoute: 3, Method: 5, Origin: 7, Called: 8, Contract: 9, Versions: versions}
}

func TestColumnFormat(t *testing.T) {
	t.Parallel()
	hashes := sampleHashes()
	hashes.Source = keyscope.Background
	const column = "\xac\x02" + "\x01\x02\x03\x00\x05\x07\x08\x09" + "\x02" + "\x01\x06\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"
	require.Equal(t, column, string(hashes.Column(300)))
	for _, addedLater := range []string{"", "\x07"} {
		read, ok := ReadColumn([]byte(column+addedLater), 300)
		require.True(t, ok)
		require.Equal(t, hashes, read)
	}
	_, ok := ReadColumn([]byte(column), 301)
	require.False(t, ok, "the column is of a replaced row")
	for size := range len(column) {
		_, ok := ReadColumn([]byte(column[:size]), 300)
		require.False(t, ok, size)
	}
}

func TestTrailerFormat(t *testing.T) {
	t.Parallel()
	requireRead := func(want Hashes, answer string) {
		read, ok := ReadTrailer([]byte(answer))
		require.True(t, ok)
		require.Equal(t, want, read)
	}
	hashes := sampleHashes()
	answer := strings.NewReplacer("0", " ", "1", "\t", "2", "\r").
		Replace("7\n1\n2\n10\n0\n12\n21\n22\n100\n20\n11112220022122120101211020120210210211220")
	require.Equal(t, answer, string(hashes.AppendTrailer([]byte("7"))))
	requireRead(hashes, answer)

	hashes.Source = keyscope.Background
	answer += "\n\n\r"
	require.Equal(t, answer, string(hashes.AppendTrailer([]byte("7"))))
	requireRead(hashes, answer+"\n\t") // a later release may add lines
	require.True(t, json.Valid([]byte(answer)), "the whole answer is decoded")

	read, ok := ReadTrailer([]byte("7"))
	require.False(t, ok)
	require.Zero(t, read)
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
