package inspect

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/terminal"
	"holon/transport/events"
)

func writeDescriptions(w io.Writer, list []description) error {
	for _, d := range list {
		here := ""
		if !d.Placed {
			here = "  (not placed)"
		}
		version := cmp.Or(d.Version, strconv.Itoa(d.Major))
		fmt.Fprintf(w, "%s v%s%s%s\n  %s\n", d.Name, version, here, moduleInWords(d.Now), d.About)
		if d.Now != nil {
			for _, why := range d.Now.Problems {
				fmt.Fprintf(w, "  !! %s\n", terminal.Printable(why))
			}
		}
		if d.Now != nil && d.Now.Store != nil {
			for _, problem := range d.Now.Store.Problems {
				fmt.Fprintf(w, "  warning: %s\n", terminal.Printable(problem))
			}
		}
		if len(d.Needs) > 0 {
			fmt.Fprintf(w, "  needs %s\n", strings.Join(d.Needs, ", "))
		}
		var table strings.Builder
		t := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
		for _, m := range d.Methods {
			fmt.Fprintf(t, "  method\t%s\tfor %s\t%s\n", m.Name, callersInWords(m), cmdutil.TextIf(m.Idempotent, "idempotent"))
		}
		for _, r := range d.Routes {
			fmt.Fprintf(t, "  route\t%s %s\t%s\t%s\n", r.Method, r.Path, access(r), cmdutil.TextIf(r.Keyed, "Idempotency-Key"))
		}
		for _, topic := range d.Topics {
			fmt.Fprintf(t, "  topic\t%s\tschema %d\t%s%s%s\n", topic.Name, topic.Schema, to(topic), cmdutil.TextIf(topic.Public, "  (public)"), cmdutil.TextIf(topic.Inbound, "  (inbound)"))
		}
		for _, s := range d.Subscribers {
			fmt.Fprintf(t, "  listens\t%s\t%s\tto %s\n", s.Name, replays(s.Replayable), strings.Join(s.Topics, ", "))
		}
		for _, topic := range d.Watches {
			fmt.Fprintf(t, "  watches\t%s\ton every instance\t\n", topic)
		}
		for _, topic := range d.SurfaceWatches {
			fmt.Fprintf(t, "  watches\t%s\ton every gateway\t\n", topic)
		}
		writeBrokers(t, d)
		if d.Now != nil {
			writeComing(t, d.Now)
		}
		if err := t.Flush(); err != nil {
			return err
		}
		for line := range strings.Lines(table.String()) {
			fmt.Fprintln(w, strings.TrimRight(line, " \n"))
		}
		fmt.Fprintln(w)
	}
	return nil
}

// writeBrokers lists the module's outlets and inlets, and the kinds of brokers that they can use.
func writeBrokers(w io.Writer, d description) {
	for _, o := range d.Outlets {
		fmt.Fprintf(w, "  outlet\t%s\t%s\tto %s\n", o.Name, o.Kind, terminal.Printable(o.To))
	}
	for _, in := range d.Inlets {
		fmt.Fprintf(w, "  inlet\t%s\t%s\tfrom %s into %s%s\n",
			in.Name, in.Kind, terminal.Printable(in.From), strings.Join(in.Topics, ", "), cmdutil.TextIf(in.State != "", ", "+in.State))
	}
	if len(d.BrokerKinds) > 0 {
		fmt.Fprintf(w, "  brokers\t%s\n", strings.Join(d.BrokerKinds, ", "))
	}
}

// writeComing tells what the module does at a time.
func writeComing(w io.Writer, m *admin.ModuleStatus) {
	for _, s := range m.Schedules {
		last := "never ran"
		if !s.Began.IsZero() {
			last = fmt.Sprintf("last %s: %s", cmdutil.TimeOrDash(s.Began), cmdutil.ScheduleOutcome(s))
		}
		fmt.Fprintf(w, "  schedule\t%s\t%s\tnext %s, %s\n", s.Name, strings.TrimSpace(s.Cron+" "+s.Zone), cmdutil.TimeOrDash(s.Next), terminal.Printable(last))
	}
	if l := m.Timers; l != nil {
		fmt.Fprintf(w, "  later\t%d%s\t\tnext %s\n", l.Waiting, plural(l), cmdutil.TimeOrDash(l.Next))
	}
}

// plural is what follows the number of events that come later.
func plural(l *admin.TimerStatus) string {
	switch l.Waiting {
	case 1:
		return " event"
	case events.MaxTimersCounted:
		return " events or more"
	default:
		return " events"
	}
}

// access says who may use a route.
func access(r routeDescription) string {
	switch {
	case r.Public && r.Knows:
		return "sign-in optional"
	case r.Public:
		return "public"
	case len(r.Roles) > 0:
		return "role " + strings.Join(r.Roles, " or ")
	default:
		return "signed in"
	}
}

// to says who gets the events of a topic.
func to(t topicDescription) string {
	var parts []string
	if len(t.Subscribers) > 0 {
		parts = append(parts, "to "+strings.Join(t.Subscribers, ", "))
	}
	if len(t.Watchers) > 0 {
		parts = append(parts, "watched by "+strings.Join(t.Watchers, ", "))
	}
	return cmp.Or(strings.Join(parts, "; "), "to nobody")
}

func replays(allowed bool) string {
	if allowed {
		return "replayable"
	}
	return "once only"
}
