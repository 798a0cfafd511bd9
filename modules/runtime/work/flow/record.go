package flow

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"net/url"
	"slices"
	"strings"
	"time"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/tenancy"
	"holon/transport/status"
)

// stamp identifies the code that has recorded something. It is zero in what release 0.5 of holon has stored.
type stamp struct {
	// Version is the one that the flow declares. Release numbers the program's releases from 1, in the order of their first starts.
	Version int `json:"version,omitempty"`
	Release int `json:"release,omitempty"`
}

func (s stamp) isBefore(other stamp) bool {
	return cmp.Or(cmp.Compare(s.Version, other.Version), cmp.Compare(s.Release, other.Release)) < 0
}

// stepRecord is a Step as it is stored, so only add fields.
type stepRecord struct {
	Step
	// Failures counts the attempts that use up retries. Refusal is the status of a failed step's error, and Failure the rest of that error.
	Failures int             `json:"failures,omitempty"`
	Result   json.RawMessage `json:"result,omitempty"`
	Refusal  *status.Error   `json:"refusal,omitempty"`
	Failure  *failure        `json:"failure,omitempty"`
	Args     arguments       `json:"args,omitzero"`
	// Topic is that of the event which has ended an await for several topics.
	Topic string `json:"topic,omitempty"`
	// By has the version that has reached the step, and the release that has last attempted it.
	By stamp `json:"by,omitzero"`
	// Reached is the run's clock before the step. It is zero if that equals Began.
	Reached time.Time `json:"reached,omitzero"`
	// IsTentative is true until the run has entered the step. HasBug is true if the last attempt has shown a fault of the code.
	IsTentative bool `json:"tentative,omitempty"`
	HasBug      bool `json:"bug,omitempty"`
	// WasSpare is true if other code has taken the step over. It then keeps its recorded arguments, and its values may have unknown fields.
	WasSpare bool `json:"spare,omitempty"`

	// awaitedService is set if this job's attempt has met an outage.
	awaitedService string
}

// point is what the function sees of the clock and of the flow's version between two steps.
type point struct {
	time    time.Time
	version int
}

func (s *stepRecord) pointBefore() point { return point{cmp.Or(s.Reached, s.Began), s.By.Version} }

// beginAgain restarts the step's own times, and keeps the run's clock.
func (s *stepRecord) beginAgain(now time.Time) {
	s.Reached = s.pointBefore().time
	s.Began = now
	s.Due = time.Time{}
}

func (s *stepRecord) hasOutcome() bool { return s.Status == Done || s.Status == Failed }

// isIrreversible reports whether the step cannot be undone, and has had its effect or may have had it.
func (s *stepRecord) isIrreversible() bool {
	if s.Status == Failed {
		return s.IsFinal && s.Failure != nil && s.Failure.IsUnknownOutcome
	}
	return s.IsFinal && s.Status != Abandoned
}

// header has the stored fields of a run that are never inside a placeholder. Only add fields.
type header struct {
	Summary
	// Seed makes the idempotency keys differ from those of an earlier run with the same key. Values are the context values of the start,
	// with its actor.
	Seed     string          `json:"seed,omitempty"`
	Values   string          `json:"values,omitempty"`
	Input    json.RawMessage `json:"input,omitempty"`
	HasTimer bool            `json:"timer,omitempty"`
	// CausedAt is the Unix time of the event that has started the run, or 0. IsRestored is true from a run's release after a restore until
	// an operator is asked about undoing it.
	CausedAt   int64 `json:"caused_at,omitempty"`
	IsRestored bool  `json:"restored,omitempty"`
}

// progress has the other stored fields of a run. Only add fields.
type progress struct {
	// Steps includes the steps in pages only after those were loaded.
	Steps []*stepRecord `json:"steps,omitempty"`
	Paged pageIndex     `json:"paged,omitzero"`
	// Result is what the function has returned, and Refusal its error if that has a status.
	Result  json.RawMessage `json:"result,omitempty"`
	Refusal *status.Error   `json:"refusal,omitempty"`

	// StartedBy is the code that has recorded the input, and Latest the latest that has recorded anything. NeedsVersion is the lowest
	// version of the flow that may go on with the run.
	StartedBy    stamp `json:"started_by,omitzero"`
	Latest       stamp `json:"latest,omitzero"`
	NeedsVersion int   `json:"needs_version,omitempty"`

	// IsForced is true if an operator wants the next job to take the run over, whatever its code. WasTakenOver stays true after that.
	IsForced     bool       `json:"forced,omitempty"`
	WasTakenOver bool       `json:"taken_over,omitempty"`
	Spare        spareSteps `json:"spare,omitzero"`
	// MaySkipUndos is true once an operator has forced a cancellation.
	MaySkipUndos bool `json:"may_skip_undos,omitempty"`
	// AreSkippedSettled is true if the operator has done so after being told of the skipped steps.
	AreSkippedSettled bool `json:"skipped_settled,omitempty"`
	// TimeLimit is the time from the start to the first deadline. It is set once the deadline has moved.
	TimeLimit time.Duration `json:"time_limit,omitempty"`
}

// record is a run in memory.
type record struct {
	header
	progress
	events mailbox

	// flow lacks the module's name, which may change. key includes the tenant. The times are in Unix microseconds, and expires is 0 while the
	// run is open.
	flow, key, problem      string
	status                  Status
	version, since, expires int64
	// server identifies the PostgreSQL process from which the row was read without a lock. Otherwise it is empty.
	server string

	// pagedSteps is how many of the first Steps are in pages. frontier is the point after the last step, once the function has seen it.
	pagedSteps int
	frontier   *point
	// wasLeftActive is true if the row has a placeholder, and the run was active when that was written.
	wasLeftActive bool
}

// plainKey returns the key by which the module's code knows the run.
func (r *record) plainKey() string { return tenancy.PlainKey(r.key) }

// logAttrs returns the log attributes that identify a run of the flow, followed by more.
func (r *record) logAttrs(flow string, more ...any) []any {
	return append(tenancy.LogAttrs(r.key, "flow", flow, "key", r.plainKey()), more...)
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

func (r *record) isParkedByRestore() bool { return strings.HasPrefix(r.problem, restoredPrefix) }

func (r *record) unpark(now time.Time) { r.setStatus(r.activeStatus(Running), now, 0) }

// reactivate ends a run's parking, and gives its open step all retries again.
func (r *record) reactivate(now time.Time) {
	if r.status == Parked {
		r.CausedAt = 0 // or a restore would park it twice
	}
	r.unpark(now)
	if s := r.lastStep(); s != nil && s.Attempts > 0 {
		s.Failures = 0
		s.HasBug = false
		s.Due = time.Time{}
	}
}

// releaseAfterRestore starts the deadline and the timeout of an await anew, so that the run can catch up with what has happened since.
func (r *record) releaseAfterRestore(now time.Time) {
	hasBegunUndos := slices.ContainsFunc(r.Steps, func(s *stepRecord) bool { return s.Kind == kindUndo })
	r.IsRestored = !hasBegunUndos
	r.renewDeadline(now)
	if s := r.lastStep(); s != nil && s.Kind == kindAwait && s.Status == Waiting {
		s.beginAgain(now)
	}
}

// timeLimit returns 0 for a run without a deadline.
func (r *record) timeLimit() time.Duration {
	if r.Deadline.IsZero() {
		return 0
	}
	return cmp.Or(r.TimeLimit, r.Deadline.Sub(r.Started))
}

func (r *record) renewDeadline(now time.Time) {
	r.TimeLimit = r.timeLimit()
	if r.TimeLimit != 0 {
		r.Deadline = now.Add(r.TimeLimit)
	}
}

// takeOver lets the given code go on with a loaded run, whichever code has recorded it. All steps become spare ones.
func (r *record) takeOver(by stamp) {
	r.dropTentativeStep()
	r.Spare = spareSteps{Steps: slices.Concat(r.Steps, r.Spare.Steps)}
	r.Steps = nil
	r.Paged = pageIndex{}
	r.pagedSteps = 0
	r.events.forgetPages()
	r.Latest = by
	r.NeedsVersion = min(r.NeedsVersion, by.Version)
	r.WasTakenOver = true
	r.IsForced = false
}

// reset turns an ended run into an unstarted one, whose steps get other idempotency keys.
func (r *record) reset() {
	seed := contract.Once{Key: r.Seed}.For("restart").Key
	*r = record{header: header{Seed: seed}, flow: r.flow, key: r.key, status: unstarted, version: r.version}
}

// lastStep returns the only step that can be open, or nil.
func (r *record) lastStep() *stepRecord {
	if len(r.Steps) == 0 {
		return nil
	}
	return r.Steps[len(r.Steps)-1]
}

func (r *record) hasTentativeStep() bool { return len(r.Steps) > 0 && r.lastStep().IsTentative }

func (r *record) dropTentativeStep() {
	if r.hasTentativeStep() {
		r.Steps = r.Steps[:len(r.Steps)-1]
	}
}

// pointBefore returns the point before the step at a position. After the last step, that is the first value of present that it was given.
func (r *record) pointBefore(position int, present point) point {
	if position < len(r.Steps) {
		return r.Steps[position].pointBefore()
	}
	if r.frontier == nil {
		r.frontier = new(r.Spare.nextPoint(present))
	}
	return *r.frontier
}

// addStep appends a step that the given code has reached, or the spare one that stands for it.
func (r *record) addStep(want wantedStep, by stamp, now time.Time) *stepRecord {
	before := r.pointBefore(len(r.Steps), point{now, by.Version})
	s := r.Spare.take(want)
	if s == nil {
		s = &stepRecord{Step: want.Step, Args: want.args, By: by, IsTentative: want.Kind != kindUndo}
		s.Status = Waiting
		s.Began = now
		if want.Kind == kindSleep { // so that a run can sleep until a time of its clock
			s.Began = before.time
		}
	}
	s.By.Version = before.version
	s.Reached = time.Time{}
	if !s.Began.Equal(before.time) {
		s.Reached = before.time
	}
	r.Steps = append(r.Steps, s)
	r.frontier = nil
	r.noteWriter(by)
	return s
}

func (r *record) noteWriter(by stamp) {
	if r.Latest.isBefore(by) {
		r.Latest = by
	}
}

func (r *record) errNotOpen() error {
	if r.status == unstarted {
		return sql.ErrNoRows
	}
	return status.New(status.Conflict, "too_late", "the run %q is already %s", r.plainKey(), r.status)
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
	r.dropTentativeStep()
	if r.Reason == "" {
		r.Reason = status.From(err).Name()
		r.Error = oneLine(err.Error())
	}
}

// finalStep returns an irreversible step, if possible one that is done. It returns nil if there is none.
func (r *record) finalStep() *Step {
	return finalStepOf(finalStepOf(r.Paged.Final, r.Steps), r.Spare.Steps)
}

// finalStepOf is like record.finalStep, for steps that follow others whose result was found.
func finalStepOf(found *Step, steps []*stepRecord) *Step {
	for _, s := range steps {
		mayReplace := found == nil || found.Status != Done
		if mayReplace && s.isIrreversible() {
			found = &Step{Kind: s.Kind, Name: s.Name, Status: s.Status, Began: s.Began}
		}
	}
	return found
}

// checkValues refuses context values that contradict the run's, such as another tenant.
func (r *record) checkValues(encoded string) error {
	own, _ := url.ParseQuery(tenancy.ToCompare(r.contextValues())) // package contract has written both
	other, _ := url.ParseQuery(tenancy.ToCompare(encoded))
	for name, entries := range own {
		mustAgree := len(entries) == 1 && len(other[name]) == 1 // a second entry stands for MayDiffer
		if mustAgree && entries[0] != other.Get(name) {
			return status.New(status.Conflict, "run_key_reused", "the run %q belongs to another %s: "+
				"if that is the tenant, declare it with modules.Tenant; otherwise give new runs unique keys, and let the existing runs keep theirs", r.plainKey(), name)
		}
	}
	return nil
}

// withValues returns a context with the run's context values and actor.
func (r *record) withValues(ctx context.Context) context.Context {
	values, actor := callctx.CutActor(r.Values)
	return callctx.WithValuesAndActor(ctx, tenancy.FromStore(values), actor)
}

// contextValues returns the run's context values without its actor.
func (h *header) contextValues() string {
	values, _ := callctx.CutActor(h.Values)
	return values
}

// listedSteps returns the steps in the order of State.Steps.
func (r *record) listedSteps() []*stepRecord { return slices.Concat(r.Spare.Steps, r.Steps) }

func (r *record) state(module string) State {
	key, owner := tenancy.Split(r.key)
	s := State{
		Flow: module + "." + r.flow, Key: key, Tenant: owner.ID, Status: r.status, Since: time.UnixMicro(r.since).UTC(),
		Problem: r.problem, Summary: r.Summary, Steps: []Step{},
	}
	for _, step := range r.listedSteps() {
		s.Steps = append(s.Steps, step.Step)
	}
	for i := range r.Spare.Steps {
		s.Steps[i].Status = Skipped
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
