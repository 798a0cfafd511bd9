package events

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"holon/transport/status"
)

// Tail returns events that were committed after a cursor, oldest first, and the cursor for the next call. With an empty
// cursor it returns the latest event of each log. When there are none it waits for one, for as long as wait and ctx
// allow.
//
// The wait also ends when an outbox stops. The cursor keeps its place in a log that is closed or missing, so it can be given to
// the office that has the module's next outbox.
func (a *Admin) Tail(ctx context.Context, cursor string, limit int, wait time.Duration) ([]Event, string, error) {
	after, err := parseCursor(cursor)
	if err != nil {
		return nil, "", err
	}
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for stopped := a.countStopped(); ; {
		// The signals are taken before looking, so that nothing is missed in between.
		signals := []reflect.SelectCase{receiveCase(waiting.Done())}
		for _, o := range a.outboxes {
			signals = append(signals, receiveCase(o.tell.Next()))
		}
		out, err := a.readAfter(ctx, after, limit)
		if err != nil || len(out) > 0 || a.countStopped() != stopped {
			return out, formatCursor(after), err
		}
		if chosen, _, _ := reflect.Select(signals); chosen == 0 {
			return nil, formatCursor(after), nil
		}
	}
}

func receiveCase(signal <-chan struct{}) reflect.SelectCase {
	return reflect.SelectCase{Dir: reflect.SelectRecv, Chan: reflect.ValueOf(signal)}
}

// countStopped counts the outboxes that have stopped.
func (a *Admin) countStopped() (n int) {
	for _, o := range a.outboxes {
		if o.stopped.Load() {
			n++
		}
	}
	return n
}

// readAfter reads what each log has after its place, and moves the places on.
func (a *Admin) readAfter(ctx context.Context, after map[string]string, limit int) ([]Event, error) {
	var out []Event
	for _, o := range a.outboxes {
		events, err := o.store.Tail(ctx, after[o.module], limit)
		switch {
		case err != nil && o.stopped.Load(): // its store is closed
		case err != nil:
			return nil, fmt.Errorf("follow events of %s: %w", o.module, err)
		case len(events) > 0:
			after[o.module] = events[len(events)-1].ID
		case after[o.module] == "":
			after[o.module] = emptyLogCursor
		}
		out = append(out, events...)
	}
	slices.SortStableFunc(out, func(a, b Event) int { return strings.Compare(a.ID, b.ID) })
	return out, nil
}

// emptyLogCursor stands in a cursor for a log that was empty: below every id.
const emptyLogCursor = "0"

// parseCursor reads where each log was left: "order=<event id>,user=<event id>".
func parseCursor(s string) (map[string]string, error) {
	out := make(map[string]string)
	if s == "" {
		return out, nil
	}
	for part := range strings.SplitSeq(s, ",") {
		module, id, ok := strings.Cut(part, "=")
		if !ok || module == "" || id == "" {
			return nil, status.New(status.Invalid, "", "not a cursor of this list: %.64q", s)
		}
		out[module] = id
	}
	return out, nil
}

func formatCursor(after map[string]string) string {
	parts := make([]string, 0, len(after))
	for module, id := range after {
		parts = append(parts, module+"="+id)
	}
	slices.Sort(parts)
	return strings.Join(parts, ",")
}
