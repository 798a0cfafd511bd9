package scheduler

import (
	"encoding/json"
	"strings"
	"time"

	"holon/transport/runtime/delivery/jobs"
	"holon/transport/runtime/wake"
)

// outageBackoff spaces the attempts of a run that needs something which is unavailable.
var outageBackoff = wake.Backoff{Min: time.Second, Max: time.Minute}

// Retry says how a run goes on after an error. Its JSON is stored, so only add fields.
type Retry struct {
	// At is the time of the next attempt. It is zero during an attempt, and if none is left.
	At time.Time `json:"at,omitzero"`
	// Failures counts the attempts that use up retries. Outages counts the latest attempts in a row that have met an outage.
	Failures int `json:"failures,omitempty"`
	Outages  int `json:"outages,omitempty"`
	// IsPaused is true if the run has chosen At, with events.RetryAfter.
	IsPaused bool `json:"paused,omitempty"`
}

// after returns what follows an attempt that has ended with err at the time now. The rule is that of jobs.
func (r Retry) after(err error, now time.Time, delays []time.Duration) Retry {
	decision := jobs.Decide(jobs.FailureFor(err), r.Failures, delays)
	next := Retry{Failures: decision.FailedAttempts, IsPaused: decision.Fate == jobs.Pause}
	switch decision.Fate {
	case jobs.Park:
	case jobs.Retry, jobs.Pause:
		next.At = now.Add(decision.Delay)
	case jobs.Postpone, jobs.AwaitUpgrade, jobs.Poll:
		next.At = now.Add(outageBackoff.Delay(r.Outages))
		next.Outages = r.Outages + 1
	}
	return next
}

// Due returns the time of the next attempt, or the zero time if there is none. A scheduled time replaces a later retry, because one run
// makes up for all earlier ones. But it waits for the end of a pause.
func (s State) Due() time.Time {
	retriesFirst := s.Retry.IsPaused || s.Next.IsZero() || s.Retry.At.Before(s.Next)
	if retriesFirst && !s.Retry.At.IsZero() {
		return s.Retry.At
	}
	return s.Next
}

// retryPrefix begins the last line of the column outcome, if that has a Retry. Release 0.6 takes the line for a part of the error.
const retryPrefix = "\nretry: "

func encodeOutcome(fault string, r Retry) string {
	if fault == "" && r == (Retry{}) {
		return ""
	}
	text, _ := json.Marshal(r) // only a year above 9999 fails
	return fault + retryPrefix + string(text)
}

func decodeOutcome(outcome string) (fault string, r Retry) {
	fault, text, found := strings.CutLast(outcome, retryPrefix)
	if !found || json.Unmarshal([]byte(text), &r) != nil {
		return outcome, Retry{}
	}
	return fault, r
}
