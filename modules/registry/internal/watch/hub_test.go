package watch_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/registry"
	"holon/modules/registry/internal/watch"
	"holon/transport/status"
)

// TestOneEncodingForMany checks that watchers share one byte slice, and do not get copies.
func TestOneEncodingForMany(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeRegistry()
		h := watch.New(s, "h")
		var all []*reader
		for range 3 {
			all = append(all, join(t, h))
		}
		synctest.Wait()
		s.set(1, 1)
		synctest.Wait()
		for _, r := range all {
			require.Equal(t, map[string]string{"1": "1"}, r.instances(t))
			require.Len(t, r.pieces, 1)
			require.Same(t, &all[0].pieces[0][0], &r.pieces[0][0])
		}
		require.Equal(t, 1, s.inFlight(), "the registry is asked once for all of them")
		require.Equal(t, 3, h.Watchers())
		for _, r := range all {
			r.goAway()
		}
	})
}

// TestSlowWatchers checks that a watcher which stops reading blocks no other, and gets a snapshot when it reads again.
func TestSlowWatchers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeRegistry()
		h := watch.New(s, "h")
		slow, slower, quick := join(t, h), join(t, h), join(t, h)
		synctest.Wait()
		slow.stuck <- struct{}{}
		slower.stuck <- struct{}{}
		churn := func(from, to int) {
			for i := from; i <= to; i++ {
				s.set(i%7, i)
				advanceTime(time.Millisecond)
			}
		}
		churn(1, 900)
		<-slow.stuck
		synctest.Wait()
		churn(901, 1500)
		<-slower.stuck
		synctest.Wait()
		for i, r := range []*reader{quick, slow, slower} {
			require.Equal(t, quick.instances(t), r.instances(t))
			snapshots, _ := r.counts()
			require.Equal(t, []int{1, 1, 2}[i], snapshots, "900 behind is not too far, 1500 is")
			r.goAway()
		}
	})
}

func TestResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeRegistry()
		h := watch.New(s, "h")
		stays := join(t, h)
		comes := join(t, h)
		synctest.Wait()
		s.set(1, 1)
		synctest.Wait()
		comes.goAway()
		again := func(last string, snapshots int) *reader {
			r := newReader()
			if snapshots == 0 { // The client keeps its earlier state.
				r.known, r.seq = map[string]string{"1": "1"}, comes.seq
			}
			r.join(t, h, last)
			synctest.Wait()
			got, _ := r.counts()
			require.Equal(t, snapshots, got, last)
			require.Equal(t, stays.instances(t), r.instances(t))
			return r
		}
		s.set(2, 1)
		s.set(1, 0)
		synctest.Wait()
		again(comes.id, 0).goAway()
		for _, bad := range []string{"", "x", "h-1", "h.1-", "h.1--1", "h.2-1", "h.1-99", "h.1-0", "other.1-2"} {
			again(bad, 1).goAway()
		}
		for i := range 1100 {
			s.set(3, i+1)
			synctest.Wait()
		}
		again(comes.id, 1).goAway()
		stays.goAway()
	})
}

// TestANewFeed checks that the registry is not polled while there are no watchers, and that older event ids are invalid afterwards.
func TestANewFeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeRegistry()
		h := watch.New(s, "h")
		s.set(1, 1)
		first := join(t, h)
		synctest.Wait()
		s.set(2, 1)
		synctest.Wait()
		require.Equal(t, map[string]string{"1": "1", "2": "1"}, first.instances(t))
		first.goAway()
		require.Zero(t, s.inFlight())
		require.Zero(t, h.Watchers())
		calls := s.calls
		s.set(1, 0)
		advanceTime(time.Minute)
		require.Equal(t, calls, s.calls)

		other := join(t, h)
		synctest.Wait()
		for i := range 5 {
			s.set(3, i+1)
			synctest.Wait()
		}
		back := newReader().join(t, h, first.id)
		synctest.Wait()
		require.Equal(t, map[string]string{"2": "1", "3": "5"}, back.instances(t))
		snapshots, _ := back.counts()
		require.Equal(t, 1, snapshots, "%s is of another feed", first.id)
		other.goAway()
		back.goAway()
	})
}

// TestKeepAlive checks that an idle stream gets regular comments, and a busy one none.
func TestKeepAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeRegistry()
		r := join(t, watch.New(s, "h"))
		advanceTime(61 * time.Second)
		_, comments := r.counts()
		require.Equal(t, 4, comments)
		for i := range 60 {
			s.set(1, i+1)
			advanceTime(time.Second)
		}
		_, comments = r.counts()
		require.Equal(t, 4, comments)
		r.instances(t)
		r.goAway()
	})
}

func TestTooManyWatchers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := watch.New(newFakeRegistry(), "h")
		var all []*watch.Watcher
		for range 10_000 {
			w, err := h.Join()
			require.NoError(t, err)
			all = append(all, w)
		}
		_, err := h.Join()
		require.ErrorIs(t, err, status.New(status.Exhausted, "too_many_watchers", ""))
		all[0].Leave()
		all[0].Leave()
		w, err := h.Join()
		require.NoError(t, err)
		_, err = h.Join()
		require.Error(t, err, "who leaves twice leaves once")
		for _, w := range append(all, w) {
			w.Leave()
		}
		require.Zero(t, h.Watchers())
	})
}

// TestWatchersComeAndGo checks that a watcher gets a snapshot and every later change, whenever it joins.
func TestWatchersComeAndGo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeRegistry()
		h := watch.New(s, "h")
		want := make(map[string]string)
		var watching []*reader
		for i := range 800 {
			switch {
			case i%11 == 0 && len(watching) > i%3:
				watching[0].goAway()
				watching[0].instances(t)
				watching = watching[1:]
			case i%5 == 0:
				watching = append(watching, join(t, h))
			default:
				id, version := i%13, i%4*i
				s.set(id, version)
				delete(want, fmt.Sprint(id))
				if version > 0 {
					want[fmt.Sprint(id)] = fmt.Sprint(version)
				}
			}
			if i%17 == 0 {
				advanceTime(time.Millisecond)
			}
		}
		synctest.Wait()
		require.NotEmpty(t, watching)
		for _, r := range watching {
			require.Equal(t, want, r.instances(t))
			r.goAway()
		}
		require.Zero(t, s.inFlight())
	})
}

// TestReasons checks that all watchers get each change, and that only authorized ones get its reason.
func TestReasons(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeRegistry()
		h := watch.New(s, "h")
		all, shop, bank := newReader(), newReader(), newReader()
		for r, seesReasons := range map[*reader]func(string) bool{all: nil, shop: func(name string) bool { return name == "shop" }, bank: func(name string) bool { return name == "bank" }} {
			r.shown = seesReasons
			r.join(t, h, "")
		}
		synctest.Wait()
		for i := range 3 {
			s.catalog.Set("shop", "1", &registry.Instance{ID: "1", Health: registry.Health{Status: registry.Failing, Reason: fmt.Sprint("reason ", i)}})
			synctest.Wait()
		}
		for r, want := range map[*reader]int{all: 0, shop: 3, bank: 0} {
			r.instances(t)
			require.Len(t, r.pieces, 3)
			require.Equal(t, want, strings.Count(string(bytes.Join(r.pieces, nil)), "reason "))
			r.goAway()
		}
	})
}
