package systemtest

import (
	"encoding/json"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/program"
	"holon/cmd/systemtest/testdata/reminder"
)

// withReminder is the tested program with a module that has timers and a schedule.
func withReminder() program.Program {
	p := tested
	p.Modules = append(four(), reminder.Module())
	return p
}

// reminderBinary is the binary of withReminder.
func reminderBinary(t *testing.T) string {
	t.Helper()
	path, err := exec.LookPath("holon-reminder")
	require.NoError(t, err)
	return path
}

// remind sets a timer.
func (p *person) remind(text string, at time.Time) {
	p.t.Helper()
	body, err := json.Marshal(reminder.Reminder{Text: text, At: at})
	require.NoError(p.t, err)
	p.ask(200, "POST", "/reminders/", string(body))
}

// requireReminded waits until these timers and runs of the schedule have taken effect, and no others.
func (p *person) requireReminded(want ...string) {
	p.t.Helper()
	var texts []string
	require.Eventually(p.t, func() bool {
		texts = strings.Fields(string(p.ask(200, "GET", "/reminders/", "").raw))
		return len(texts) >= len(want)
	}, 30*time.Second, 20*time.Millisecond, "want %v, got %v", want, &texts)
	require.ElementsMatch(p.t, want, texts)
}

// planned is what a node says of its timers and schedules.
type planned struct {
	Timers    admin.TimerList    `json:"timers"`
	Schedules admin.ScheduleList `json:"schedules"`
}

func (p *process) planned() (now planned) {
	p.t.Helper()
	node := admin.Client{AdminAddr: p.Admin}
	require.NoError(p.t, node.Get(p.t.Context(), "/events/due", &now.Timers))
	require.NoError(p.t, node.Get(p.t.Context(), "/schedules", &now.Schedules))
	for i := range now.Timers.Items {
		now.Timers.Items[i].Due = now.Timers.Items[i].Due.UTC()
	}
	for i := range now.Schedules.Items {
		s := &now.Schedules.Items[i]
		s.Next, s.Began, s.Ended = s.Next.UTC(), s.Began.UTC(), s.Ended.UTC()
	}
	return now
}

// plan leaves a timer that has fired, one that waits for a century, and a schedule that has run once.
func plan(t *testing.T, client *person, node *process) planned {
	t.Helper()
	client.remind("fired", time.Now())
	client.remind("waiting", time.Now().AddDate(100, 0, 0))
	node.Run("schedules", "run", reminder.Sweep)
	client.requireReminded("fired", reminder.Sweep)
	require.Eventually(t, func() bool { return !node.planned().Schedules.Items[0].Ended.IsZero() }, 10*time.Second, 10*time.Millisecond)
	return node.planned()
}

// requireKept requires that a node has what plan left, and can go on with it. Due are the timers that were set after plan.
func (was planned) requireKept(t *testing.T, client *person, node *process, due ...string) {
	t.Helper()
	due = append(due, "fired", reminder.Sweep)
	client.requireReminded(due...)
	require.Equal(t, was, node.planned())
	node.Run("events", "due", reminder.IsDue.Name, "waiting", "--now")
	node.Run("schedules", "run", reminder.Sweep)
	client.requireReminded(append(due, "waiting", reminder.Sweep)...)
}
