package delivery

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
	"holon/transport/status"
)

// ReasonOvertaken is the reason of the error with which a retry or a replay refuses overtaken events.
const ReasonOvertaken = "event_overtaken"

// maxNamedOvertaken limits how many events that error names.
const maxNamedOvertaken = 10

// retryRefusal returns the error of a retry that has left overtaken deliveries parked, or nil if it has left none.
func retryRefusal(overtaken []model.Overtaken, retried int) error {
	if len(overtaken) == 0 {
		return nil
	}
	text := describeOvertaken(overtaken)
	if retried > 0 {
		text += fmt.Sprintf("; other deliveries that are due at once: %d", retried)
	}
	hint := fmt.Sprintf("discard such an event with `holon events drop`, or deliver it out of order by naming it, its subscriber or all in --accept: "+
		"holon events retry %[1]s --subscriber %[2]s --accept %[1]s", overtaken[0].EventID, overtaken[0].Subscriber)
	return status.New(status.Conflict, ReasonOvertaken, "not retried, because that could undo a later event: %s", text).With(status.DetailHint, hint)
}

// replayRefusal returns the error of a replay that has overtaken events, or nil if it has none.
func replayRefusal(overtaken []model.Overtaken) error {
	if len(overtaken) == 0 {
		return nil
	}
	return status.New(status.Conflict, ReasonOvertaken, "not replayed, because that could undo a later event: %s", describeOvertaken(overtaken)).
		With(status.DetailHint, "choose other events; or, if the receivers compare the attribute keyversion, repeat the replay with --accept "+
			overtaken[0].Subscriber)
}

// describeOvertaken sorts deliveries by their events, and names the first few.
func describeOvertaken(overtaken []model.Overtaken) string {
	slices.SortFunc(overtaken, func(a, b model.Overtaken) int {
		return cmp.Or(strings.Compare(a.EventID, b.EventID), strings.Compare(a.Subscriber, b.Subscriber))
	})
	var names []string
	for _, d := range overtaken[:min(len(overtaken), maxNamedOvertaken)] {
		by := "is overtaken by event " + d.By
		if d.By == model.ExpiredEvent {
			by = "may be overtaken by an event that has expired"
		}
		names = append(names, fmt.Sprintf("event %s (key %s, for %s) %s", d.EventID, tenancy.Quote(d.Key), d.Subscriber, by))
	}
	if more := len(overtaken) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, "; ")
}
