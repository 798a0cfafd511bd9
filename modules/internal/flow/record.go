package flow

import (
	"database/sql"
	"encoding/json"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"time"

	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/payload"
	"holon/transport/shape"
	"holon/transport/status"
)

// Status says where a run or a step stands.
type Status string

// Package steps describes the statuses. A row is unstarted if it only holds events that came before its run.
const (
	Running   Status = "running"
	Waiting   Status = "waiting"
	Undoing   Status = "undoing"
	Parked    Status = "parked"
	Done      Status = "done"
	Undone    Status = "undone"
	Dropped   Status = "dropped"
	Failed    Status = "failed"
	Abandoned Status = "abandoned"
	unstarted Status = "unstarted"
)

func (s Status) isActive() bool { return s == Running || s == Waiting || s == Undoing }

func (s Status) isOpen() bool { return s.isActive() || s == Parked }

// State describes a run, without its input and results. Package steps describes the fields.
type State struct {
	Flow    string    `json:"flow"`
	Key     string    `json:"key"`
	Status  Status    `json:"status"`
	Since   time.Time `json:"since"`
	Problem string    `json:"problem,omitempty"`
	Summary
	Steps []Step `json:"steps"`
}

// Summary has the fields of a State that are stored as JSON.
type Summary struct {
	Started  time.Time `json:"started"`
	Deadline time.Time `json:"deadline,omitzero"`
	Reason   string    `json:"reason,omitempty"`
	Error    string    `json:"error,omitempty"`
}

// Step describes a step that a run has reached. Package steps describes the fields.
type Step struct {
	Kind     string    `json:"kind"`
	Name     string    `json:"name,omitempty"`
	Status   Status    `json:"status"`
	IsFinal  bool      `json:"final,omitempty"`
	Attempts int       `json:"attempts,omitempty"`
	Error    string    `json:"error,omitempty"`
	Began    time.Time `json:"began"`
	Due      time.Time `json:"due,omitzero"`
}

const (
	kindDo    = "do"
	kindUndo  = "undo"
	kindSleep = "sleep"
	kindAwait = "await"
)

func (s Step) String() string { return strings.TrimSpace(s.Kind + " " + s.Name) }

// stepRecord is a Step as it is stored. Failures counts the attempts that use up retries, and Refusal is the error of a failed step.
type stepRecord struct {
	Step
	Failures int             `json:"failures,omitempty"`
	Result   json.RawMessage `json:"result,omitempty"`
	Refusal  *status.Error   `json:"refusal,omitempty"`
}

// record is the row of a run. Its JSON is the column data, so only add fields.
type record struct {
	Summary
	// Seed makes the idempotency keys differ from those of a deleted run with the same key. Values are the context values of the start.
	Seed   string          `json:"seed,omitempty"`
	Values string          `json:"values,omitempty"`
	Input  json.RawMessage `json:"input,omitempty"`
	Steps  []*stepRecord   `json:"steps,omitempty"`
	// Events holds the events that no step has taken yet, by topic.
	Events   map[string][]json.RawMessage `json:"events,omitempty"`
	HasTimer bool                         `json:"timer,omitempty"`
	// CausedAt is the Unix time of the event that has started the run, or 0. IsRestored is true from a run's release after a restore until
	// an operator is asked about undoing it.
	CausedAt   int64 `json:"caused_at,omitempty"`
	IsRestored bool  `json:"restored,omitempty"`

	// flow lacks the module's name, which may change. The times are in Unix microseconds, and expires is 0 while the run is open.
	flow, key, problem      string
	status                  Status
	version, since, expires int64
}

// setStatus changes the status. Unless the run is then open, its row expires after keep.
func (r *record) setStatus(s Status, now time.Time, keep time.Duration) {
	if s != r.status {
		r.status = s
		r.since = now.UnixMicro()
		r.expires = 0
		r.problem = ""
	}
	if !s.isOpen() {
		r.expires = now.Add(keep).UnixMicro()
	}
}

func (r *record) park(now time.Time, problem string) {
	r.setStatus(Parked, now, 0)
	r.problem = oneLine(problem)
}

// reactivate ends a run's parking, and gives its open step all retries again.
func (r *record) reactivate(now time.Time) {
	if r.status == Parked {
		r.CausedAt = 0 // or a restore would park it twice
	}
	r.setStatus(r.activeStatus(Running), now, 0)
	for _, s := range r.Steps {
		if s.Attempts > 0 {
			s.Failures = 0
			s.Due = time.Time{}
		}
	}
}

// releaseAfterRestore starts the deadline and the timeout of an await anew, so that the run can catch up with what has happened since.
func (r *record) releaseAfterRestore(now time.Time) {
	hasBegunUndos := slices.ContainsFunc(r.Steps, func(s *stepRecord) bool { return s.Kind == kindUndo })
	r.IsRestored = !hasBegunUndos
	if !r.Deadline.IsZero() {
		r.Deadline = now.Add(r.Deadline.Sub(r.Started))
	}
	for _, s := range r.Steps {
		if s.Kind == kindAwait && s.Status == Waiting {
			s.Began = now
			s.Due = time.Time{}
		}
	}
}

func (r *record) errNotOpen() error {
	if r.status == unstarted {
		return sql.ErrNoRows
	}
	return status.New(status.Conflict, "too_late", "the run %q is already %s", r.key, r.status)
}

// activeStatus returns Undoing if the run has failed, and otherwise s.
func (r *record) activeStatus(s Status) Status {
	if r.Reason != "" {
		return Undoing
	}
	return s
}

// fail records why the run is to be undone, unless it has a reason already.
func (r *record) fail(err error) {
	if r.Reason == "" {
		r.Reason = status.From(err).Name()
		r.Error = oneLine(err.Error())
	}
}

// finalStep returns the first step without an undo that has had its effect, or may have had it. It returns nil if there is none.
func (r *record) finalStep() *stepRecord {
	for _, s := range r.Steps {
		mayHaveEffect := s.Status != Failed && s.Status != Abandoned
		if s.IsFinal && mayHaveEffect {
			return s
		}
	}
	return nil
}

// checkValues refuses context values that contradict the run's, such as another tenant.
func (r *record) checkValues(encoded string) error {
	own, _ := url.ParseQuery(r.Values) // package contract has written both
	other, _ := url.ParseQuery(encoded)
	for name, entries := range own {
		mustAgree := len(entries) == 1 && len(other[name]) == 1 // a second entry stands for MayDiffer
		if mustAgree && entries[0] != other.Get(name) {
			return status.New(status.Conflict, "run_key_reused", "the run %q belongs to another %s: make that value a part of the flow's key", r.key, name)
		}
	}
	return nil
}

func (r *record) state(module string) State {
	s := State{
		Flow: module + "." + r.flow, Key: r.key, Status: r.status, Since: time.UnixMicro(r.since).UTC(),
		Problem: r.problem, Summary: r.Summary, Steps: []Step{},
	}
	for _, step := range r.Steps {
		s.Steps = append(s.Steps, step.Step)
	}
	return s
}

// oneLine returns the beginning of an error's text, in a form that PostgreSQL can store.
func oneLine(text string) string {
	text = text[:min(len(text), 1000)]
	text = strings.ReplaceAll(text, "\x00", "")
	text = strings.ReplaceAll(text, "\n", "; ")
	return strings.ToValidUTF8(text, "")
}

// CheckType returns an error if a T would not come back whole from a run's row. name describes the value.
func CheckType[T any](name string) error {
	if err := contract.ValidatePlain(name, reflect.TypeFor[T]()); err != nil {
		return err
	}
	return shape.Losses(contract.Contract{Topics: []contract.AnyTopic{contract.Topic[T]{Name: name}}})
}

func encode(value any) (json.RawMessage, error) {
	data, err := payload.Marshal(value)
	if len(data) > events.MaxPayload {
		return nil, status.New(status.TooLarge, "", "a flow cannot record a value of %d bytes, which is over 256 KiB: record only its ID", len(data))
	}
	return data, err
}
