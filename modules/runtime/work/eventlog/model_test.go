package eventlog_test

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// logModel is a simple in-memory version of what a log should contain.
type logModel struct {
	events     []modelEvent // ascending by id
	deliveries []model.Entry
	ids        []int64 // of the deliveries
	last       int64
}

type modelEvent struct {
	model.Event
	subscribers []string
	// droppedFor names the subscribers whose delivery an operator has dropped.
	droppedFor []string
}

// The subscribers' names are substrings of each other, to catch inexact matches.
var names = []string{"a.b", "a.bc", "za.b", "a.b_a.b"}

func TestLogAgainstModel(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	log := newModule(t, "order", dir)
	require.NoError(t, log.db.Open(ctx))
	defer func() { require.NoError(t, log.db.Close(ctx)) }()
	rapid.Check(t, func(r *rapid.T) {
		m := empty(r, ctx, log)
		r.Repeat(map[string]func(*rapid.T){
			"append": func(r *rapid.T) { m.append(r, ctx, log) },
			"save":   func(r *rapid.T) { m.saveOutcomes(r, ctx, log) },
			"retry":  func(r *rapid.T) { m.retry(r, ctx, log) },
			"drop":   func(r *rapid.T) { m.drop(r, ctx, log) },
			"replay": func(r *rapid.T) { m.replay(r, ctx, log) },
			"index":  func(r *rapid.T) { require.NoError(r, eventlog.UpdateKeyTable(ctx, log.Log)) },
			"forget": func(r *rapid.T) { m.forget(r, ctx, log) },
			"reopen": func(r *rapid.T) {
				if rapid.IntRange(0, 3).Draw(r, "really") != 0 {
					return // it takes long
				}
				require.NoError(r, log.db.Close(ctx))
				log = newModule(r, "order", dir)
				require.NoError(r, log.db.Open(ctx))
				m.last = 0
				if len(m.ids) > 0 {
					m.last = slices.Max(m.ids)
				}
			},
			"": func(r *rapid.T) { m.compare(r, ctx, log) },
		})
	})
}

// empty deletes the rows of an earlier run, and returns the model of the empty log. Opening a new database for each run would be slow.
func empty(r *rapid.T, ctx context.Context, log module) *logModel {
	committed := log.publish(r, ctx, order(created, 1), mailer)
	_, err := log.Drop(ctx, model.Filter{})
	require.NoError(r, err)
	require.NoError(r, log.exec(ctx, `DELETE FROM events`))
	return &logModel{last: committed[0].ID}
}

func (m *logModel) append(r *rapid.T, ctx context.Context, log module) {
	undone := rapid.IntRange(0, 3).Draw(r, "undone") == 0
	var made []modelEvent
	var committed []model.Delivery
	err := log.write(ctx, func(ctx context.Context) error {
		for range rapid.IntRange(1, 3).Draw(r, "events") {
			e := order(rapid.SampledFrom([]string{created, paid}).Draw(r, "topic"), rapid.IntRange(0, 2).Draw(r, "key"))
			e.Time = start.Add(time.Duration(rapid.IntRange(0, 9).Draw(r, "time")) * time.Second)
			to := slices.Sorted(maps.Keys(rapid.MapOfN(rapid.SampledFrom(names), rapid.Just(true), 0, 3).Draw(r, "subscribers")))
			if err := log.Append(ctx, e, to, func(ds []model.Delivery) { committed = append(committed, ds...) }); err != nil {
				return err
			}
			made = append(made, modelEvent{Event: *e, subscribers: to})
		}
		if undone {
			return errModule
		}
		return nil
	})
	if undone {
		require.ErrorIs(r, err, errModule)
		require.Empty(r, committed)
	} else {
		require.NoError(r, err)
	}
	want := []int64(nil)
	for _, e := range made {
		if n := len(m.events); n > 0 {
			require.Greater(r, e.ID, m.events[n-1].ID)
		}
		if !undone {
			m.events = append(m.events, e)
		}
		for _, s := range e.subscribers {
			m.last++ // a rolled-back write also uses an id
			if !undone {
				want = append(want, m.last)
				m.add(e.Event, s, "")
			}
		}
	}
	require.Equal(r, want, ids(committed))
}

// add adds a delivery with the id last.
func (m *logModel) add(e model.Event, subscriber, replay string) {
	e.Data = nil
	m.ids = append(m.ids, m.last)
	m.deliveries = append(m.deliveries, model.Entry{Event: e, Subscriber: subscriber, Replay: replay, State: model.Waiting})
}

// remove removes deliveries.
func (m *logModel) remove(ids ...int64) {
	for _, id := range ids {
		if i := slices.Index(m.ids, id); i >= 0 {
			m.ids, m.deliveries = slices.Delete(m.ids, i, i+1), slices.Delete(m.deliveries, i, i+1)
		}
	}
}

func (m *logModel) saveOutcomes(r *rapid.T, ctx context.Context, log module) {
	states := []model.State{model.Delivered, model.Delivered, model.Retrying, model.Parked}
	chosen := rapid.SliceOfNDistinct(rapid.Int64Range(max(0, m.last-30), m.last+2), 0, 8, rapid.ID[int64]).Draw(r, "ids")
	var outcomes []model.Outcome
	for _, id := range chosen {
		o := model.Outcome{ID: id, State: rapid.SampledFrom(states).Draw(r, "state")}
		if o.State != model.Delivered {
			o.Attempts, o.Reason = rapid.IntRange(1, 6).Draw(r, "attempts"), "no"
		}
		if o.State == model.Retrying {
			o.Due = later
		}
		outcomes = append(outcomes, o)
		if i := slices.Index(m.ids, id); i >= 0 {
			d := &m.deliveries[i]
			d.State, d.Attempts, d.Due, d.Reason = o.State, o.Attempts, o.Due, o.Reason
			d.WasOvertaken = false
		}
		if o.State == model.Delivered {
			m.remove(id)
		}
	}
	require.NoError(r, log.SaveOutcomes(ctx, outcomes))
}

func (m *logModel) retry(r *rapid.T, ctx context.Context, log module) {
	f := m.filter(r)
	var want []int64
	for i := range m.deliveries {
		if d := &m.deliveries[i]; d.State != model.Waiting && matchesFilter(f, *d) {
			d.State, d.Attempts, d.Due, d.Reason = model.Waiting, 0, time.Time{}, ""
			d.WasOvertaken = false
			want = append(want, m.ids[i])
		}
	}
	revived, _, err := log.Retry(ctx, f, model.RetryRules{})
	require.NoError(r, err)
	require.Equal(r, want, ids(revived))
}

func (m *logModel) drop(r *rapid.T, ctx context.Context, log module) {
	f := m.filter(r)
	var want []int64
	for i, d := range m.deliveries {
		if matchesFilter(f, d) {
			want = append(want, m.ids[i])
			e := &m.events[slices.IndexFunc(m.events, func(e modelEvent) bool { return e.ID == d.Event.ID })]
			e.droppedFor = append(e.droppedFor, d.Subscriber)
		}
	}
	dropped, err := log.Drop(ctx, f)
	require.NoError(r, err)
	require.Equal(r, want, dropped)
	m.remove(want...)
}

func (m *logModel) replay(r *rapid.T, ctx context.Context, log module) {
	f := m.filter(r)
	subscriber := rapid.SampledFrom(append([]string{"later.on"}, names...)).Draw(r, "subscriber")
	topics := rapid.SampledFrom([][]string{{created}, {created, paid}, nil}).Draw(r, "topics")
	var want []int64
	for _, e := range m.events {
		only := f
		only.Subscriber, only.State = "", ""
		if slices.Contains(topics, e.Topic) && matchesFilter(only, model.Entry{Event: e.Event}) {
			m.last++
			want = append(want, m.last)
			m.add(e.Event, subscriber, "r")
		}
	}
	var committed []model.Delivery
	n, err := log.Replay(ctx, subscriber, "r", topics, f, func(ds []model.Delivery) { committed = append(committed, ds...) })
	require.NoError(r, err)
	require.Len(r, want, n)
	require.Equal(r, want, ids(committed))
}

func (m *logModel) forget(r *rapid.T, ctx context.Context, log module) {
	before := time.Now().Add(time.Duration(rapid.IntRange(-40, 10).Draw(r, "before")) * time.Millisecond)
	limit := rapid.IntRange(1, 5).Draw(r, "limit")
	var gone []string
	for _, e := range m.events {
		held := slices.ContainsFunc(m.deliveries, func(d model.Entry) bool { return d.Event.ID == e.ID })
		if e.ID < eventlog.MinIDAt(before) && !held {
			gone = append(gone, e.ID)
		}
	}
	if len(gone) > 0 {
		m.noteOvertaken(gone[len(gone)-1])
	}
	gone = gone[:min(limit, len(gone))]
	n, err := log.Forget(ctx, before, limit)
	require.NoError(r, err)
	require.Len(r, gone, n)
	m.events = slices.DeleteFunc(m.events, func(e modelEvent) bool { return slices.Contains(gone, e.ID) })
}

// noteOvertaken marks the parked deliveries of events below an id whose subscriber has handled a later event of their key.
func (m *logModel) noteOvertaken(belowEventID string) {
	for i, d := range m.deliveries {
		overtakes := func(e modelEvent) bool {
			return e.ID > d.Event.ID && e.Key == d.Event.Key && m.hasHandled(d.Subscriber, e)
		}
		if d.State == model.Parked && d.Event.ID < belowEventID && slices.ContainsFunc(m.events, overtakes) {
			m.deliveries[i].WasOvertaken = true
		}
	}
}

func (m *logModel) hasHandled(subscriber string, e modelEvent) bool {
	isOpen := slices.ContainsFunc(m.deliveries, func(d model.Entry) bool {
		return d.Event.ID == e.ID && d.Subscriber == subscriber && d.Replay == ""
	})
	return slices.Contains(e.subscribers, subscriber) && !isOpen && !slices.Contains(e.droppedFor, subscriber)
}

// filter draws a filter that often matches something.
func (m *logModel) filter(r *rapid.T) (f model.Filter) {
	at := func(name string) time.Time {
		return start.Add(time.Duration(rapid.IntRange(0, 10).Draw(r, name)) * time.Second)
	}
	for _, field := range rapid.SliceOfN(rapid.IntRange(0, 6), 0, 2).Draw(r, "fields") {
		switch field {
		case 0:
			f.Topic = rapid.SampledFrom([]string{created, paid}).Draw(r, "topic")
		case 1:
			f.Key = fmt.Sprint("order-", rapid.IntRange(0, 2).Draw(r, "key"))
		case 2:
			f.Subscriber = rapid.SampledFrom(append([]string{"later.on"}, names...)).Draw(r, "subscriber")
		case 3:
			f.State = rapid.SampledFrom(model.States()).Draw(r, "state")
		case 4:
			f.Since = at("since")
		case 5:
			f.Until = at("until")
		case 6:
			if len(m.events) > 0 {
				f.ID = rapid.SampledFrom(m.events).Draw(r, "id").ID
			}
		}
	}
	return f
}

// matchesFilter reports whether an entry matches a filter.
func matchesFilter(f model.Filter, e model.Entry) bool {
	v := e.Event
	return (f.ID == "" || f.ID == v.ID) && (f.Topic == "" || f.Topic == v.Topic) && (f.Key == "" || f.Key == v.Key) &&
		(f.Subscriber == "" || f.Subscriber == e.Subscriber) && (f.State == "" || f.State == e.State) &&
		(f.Since.IsZero() || !v.Time.Before(f.Since)) && (f.Until.IsZero() || v.Time.Before(f.Until))
}

// entries returns all entries, newest event first.
func (m *logModel) entries() (all []model.Entry) {
	for _, e := range slices.Backward(m.events) {
		var first, replays []model.Entry
		for _, d := range m.deliveries {
			if d.Event.ID == e.ID && d.Replay == "" {
				first = append(first, d)
			} else if d.Event.ID == e.ID {
				replays = append(replays, d)
			}
		}
		for _, s := range e.subscribers {
			if !slices.ContainsFunc(first, func(d model.Entry) bool { return d.Subscriber == s }) {
				first = append(first, model.Entry{Event: e.Event, Subscriber: s, State: model.Delivered})
			}
		}
		if len(e.subscribers) == 0 {
			first = append(first, model.Entry{Event: e.Event, State: model.Delivered})
		}
		slices.SortFunc(first, func(a, b model.Entry) int { return cmp.Compare(a.Subscriber, b.Subscriber) })
		all = append(all, append(first, replays...)...)
	}
	for i := range all {
		all[i].Event.Data = nil
	}
	return all
}

func (m *logModel) compare(r *rapid.T, ctx context.Context, log module) {
	m.compareOpen(r, ctx, log)
	f := m.filter(r)
	want := slices.DeleteFunc(m.entries(), func(e model.Entry) bool { return !matchesFilter(f, e) })
	got := log.list(r, ctx, f)
	require.Equal(r, summarizeEntries(want), summarizeEntries(got), "%+v", f)
	require.Equal(r, append([]model.Entry{}, want...), append([]model.Entry{}, got...))

	var paged []model.Entry
	for f.Limit = rapid.IntRange(1, 5).Draw(r, "limit"); ; f.Before = paged[len(paged)-1].Event.ID {
		page := log.list(r, ctx, f)
		if len(page) == 0 {
			break
		}
		last := page[len(page)-1].Event.ID
		if over := len(page) - f.Limit; over > 0 {
			require.Equal(r, last, page[f.Limit-1].Event.ID, "only an event's entries go over the limit")
		}
		paged = append(paged, page...)
	}
	require.Equal(r, summarizeEntries(want), summarizeEntries(paged))
}

func (m *logModel) compareOpen(r *rapid.T, ctx context.Context, log module) {
	var open []string
	backlog := map[string]model.Backlog{}
	for i, d := range m.deliveries {
		b := backlog[d.Subscriber]
		b.Subscriber = d.Subscriber
		if d.State == model.Parked {
			b.Parked++
		} else {
			b.Open++
			if d.Replay != "" {
				b.Replays++
			}
			b.Retrying += min(d.Attempts, 1)
			open = append(open, strings.Join([]string{fmt.Sprint(m.ids[i]), d.Event.ID, d.Subscriber, d.Replay, d.Event.Key, fmt.Sprint(d.Attempts), d.Due.String()}, " "))
		}
		backlog[d.Subscriber] = b
	}
	var got []string
	for _, d := range log.open(r, ctx) {
		got = append(got, strings.Join([]string{fmt.Sprint(d.ID), d.EventID, d.Subscriber, d.Replay, d.Key, fmt.Sprint(d.Attempts), d.Due.String()}, " "))
	}
	require.Equal(r, open, got)

	// The oldest event is the one with the lowest id, which does not always have the earliest time here.
	for name, b := range backlog {
		for _, e := range m.events {
			if slices.ContainsFunc(m.deliveries, func(d model.Entry) bool {
				return d.Event.ID == e.ID && d.Subscriber == name && d.State != model.Parked && d.Replay == ""
			}) {
				b.Oldest = e.Time
				backlog[name] = b
				break
			}
		}
	}
	counted, err := log.Backlog(ctx)
	require.NoError(r, err)
	require.Len(r, counted, len(backlog))
	for _, b := range counted {
		require.Equal(r, backlog[b.Subscriber], b)
	}
}
