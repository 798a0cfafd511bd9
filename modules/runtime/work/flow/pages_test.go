package flow

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// storedRun is a run's row and pages.
type storedRun struct {
	row   []byte
	pages pageList
}

func (s *storedRun) read(t *testing.T, withPages bool) *record {
	r := new(record)
	require.NoError(t, decodeRow(s.row, r, time.Time{}))
	if withPages {
		s.pages.addTo(r)
	}
	return r
}

func (s *storedRun) save(t *testing.T, r *record, cutsPage bool) {
	if cutsPage {
		data, err := cutPage(r)
		require.NoError(t, err)
		if data != nil {
			s.pages.pages = append(s.pages.pages, new(page))
			require.NoError(t, json.Unmarshal(data, s.pages.pages[r.Paged.Count-1]))
		}
	}
	var err error
	s.row, err = encodeRow(r)
	require.NoError(t, err)
}

// The oracle is a run that is never saved. Signals change the stored run without its pages.
func TestRunIsTheSameInPages(t *testing.T) {
	t.Parallel()
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 0))
		want := &record{header: header{Input: []byte(`"input"`)}}
		stored := new(storedRun)
		stored.save(t, want, false)
		firstPageAt := random.IntN(20)
		for i := range 60 {
			now := time.Unix(int64(i), 0).UTC()
			topic := fmt.Sprint(random.IntN(3))
			choices := []Choice{{Topic: topic, Since: now.Add(-10 * time.Second)}, {Topic: "0"}}
			isSignal := random.IntN(2) == 0
			isFinal := random.IntN(20) == 0
			got := stored.read(t, !isSignal)
			for _, r := range []*record{want, got} {
				if isSignal {
					r.events.waiting = append(r.events.waiting, &event{Topic: topic, Arrived: now, Data: fmt.Append(nil, i)})
					continue
				}
				s := &stepRecord{Step: Step{Name: fmt.Sprint(i), Status: Done, IsFinal: isFinal}}
				if e := r.events.takeFirst(choices, acceptAll); e != nil {
					s.Result = e.Data
				}
				r.Steps = append(r.Steps, s)
			}
			stored.save(t, got, i >= firstPageAt)
			row := stored.read(t, false)
			require.Equal(t, want.finalStep(), row.finalStep(), "seed %d", seed)
			require.Equal(t, want.events.countInRow(topic), row.Paged.Waiting[topic]+row.events.countInRow(topic), "seed %d", seed)
		}
		got := stored.read(t, true)
		require.Equal(t, want.Steps, got.Steps, "seed %d", seed)
		require.Equal(t, want.Input, got.Input, "seed %d", seed)
	}
}

func TestAwaitTakesTheEventThatHasArrivedFirst(t *testing.T) {
	t.Parallel()
	m := mailbox{waiting: []*event{{Topic: "yes", Arrived: time.Unix(2, 0)}, {Topic: "no", Arrived: time.Unix(1, 0)}}}
	for _, want := range []string{"no", "yes"} {
		require.Equal(t, want, m.takeFirst([]Choice{{Topic: "yes"}, {Topic: "no"}}, acceptAll).Topic)
	}
}

func acceptAll(Choice, json.RawMessage) bool { return true }
