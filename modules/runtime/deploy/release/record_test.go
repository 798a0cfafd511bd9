package release

import (
	"bytes"
	"encoding/json"
	"os"
	"reflect"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
)

// TestRecordFormat reads a row of the table holon_release. Never change the file. If the same program gave other declarations, an upgrade
// of holon alone would look like a change of the program.
func TestRecordFormat(t *testing.T) {
	t.Parallel()
	type charged struct {
		Loan  int       `json:"loan"`
		Due   time.Time `json:"due"`
		Notes []string  `json:"notes,omitempty"`
		Paid  *struct{ InCash bool }
		Photo []byte
	}
	topic := contract.Topic[charged]{Name: "billing.charged", Key: func(c charged) string { return strconv.Itoa(c.Loan) }}
	program := Declare([]Module{{
		Name: "billing",
		Contract: contract.Contract{Module: "billing", Major: 2, Topics: []contract.AnyTopic{topic},
			Methods: []contract.Described{contract.Method[charged, bool]{Name: "billing.charge"}}},
		Subscribers: []contract.Subscriber{{Name: "billing.jobs", Topics: []contract.AnyTopic{topic}}},
		Heritage: Heritage{RenamedFrom: "fee", Tables: map[string][]string{"till": {"receipts"}},
			Handlers: []Predecessor{{Topic: topic.Name, From: "till.events", To: "billing"}}},
	}})

	text, err := os.ReadFile("testdata/record.json")
	require.NoError(t, err)
	var row struct {
		History  record        `json:"history"`
		Declared *Declarations `json:"declared"`
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	require.NoError(t, decoder.Decode(&row))
	require.Empty(t, Compare(row.Declared, program))
	row.Declared = program
	written, err := json.Marshal(row)
	require.NoError(t, err)
	require.JSONEq(t, string(text), string(written))
}

type renumbered struct{ ID string }

func (renumbered) ConvertFromV1(old struct{ Number string }) renumbered {
	return renumbered{old.Number}
}

// TestFormatOfDetails is like TestRecordFormat, for the fields that release 0.5 lacks. Never change the file.
func TestFormatOfDetails(t *testing.T) {
	t.Parallel()
	paid := contract.Topic[string]{Name: "billing.paid"}
	program := Declare([]Module{{
		Name:        "billing",
		Subscribers: []contract.Subscriber{{Name: "billing.events", Topics: []contract.AnyTopic{paid}}},
		Handlers:    []Handler{{Topic: paid.Name, Subscriber: "billing.events", Function: strconv.Itoa}},
		Flows:       []Flow{{Input: contract.Topic[renumbered]{Name: "billing.collect", Key: func(r renumbered) string { return r.ID }}}},
		Values:      []contract.ContextValueInfo{{Name: "tenant", Type: reflect.TypeFor[string]()}},
	}})

	text, err := os.ReadFile("testdata/record_details.json")
	require.NoError(t, err)
	var row struct {
		History record  `json:"history"`
		Details details `json:"details"`
	}
	require.NoError(t, json.Unmarshal(text, &row))
	require.Equal(t, row.Details, program.details)
	written, err := json.Marshal(row)
	require.NoError(t, err)
	require.JSONEq(t, string(text), string(written))
}

// TestFormatOfConversions has the JSON that a record holds for them. Never change it.
func TestFormatOfConversions(t *testing.T) {
	t.Parallel()
	for stored, m := range map[string]testModule{
		`{"conversions":{"loan.made":{".ConvertFromV1":"usable"}}}`:      loanWith[withNote](nil),
		`{"conversions":{"loan.made":{".ConvertFromV1":"ambiguous"}}}`:   loanWith[inCents](nil),
		`{"conversions":{"loan.made":{"[].ConvertFromV1":"misplaced"}}}`: loanWith[[]inCents](nil),
	} {
		var d Declarations
		require.NoError(t, json.Unmarshal([]byte(stored), &d))
		require.Equal(t, d.Conversions, declare(m).Conversions)
	}
}

// TestGoingBackParksNothing removes a topic in a rolling deploy that never ends, so its events are still to be parked.
func TestGoingBackParksNothing(t *testing.T) {
	t.Parallel()
	r := &record{declared: new(Declarations)}
	deploy := func(topics ...contract.AnyTopic) {
		next := declare(testModule{name: "loan", topics: topics})
		r = r.successor(binary{module: "loan", declared: next, id: next.digest}, Compare(r.declared, next), nil)
	}
	made := contract.Topic[string]{Name: "loan.made"}
	deploy(made)
	deploy()
	require.Len(t, r.Park, 1)
	deploy(made)
	require.Empty(t, r.Park)
}

func TestReleasesKeepTheirNumbers(t *testing.T) {
	t.Parallel()
	r := &record{declared: new(Declarations)}
	start := func(release int) int {
		r = r.successor(binary{id: strconv.Itoa(release), declared: new(Declarations)}, nil, nil)
		return r.number()
	}
	for release := 1; release < maxReleases+10; release++ {
		require.Equal(t, release, start(release))
	}
	require.Equal(t, maxReleases, start(maxReleases), "after going back")
}
