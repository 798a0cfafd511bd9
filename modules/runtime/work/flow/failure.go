package flow

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"

	"holon/transport/runtime/delivery/model"
	"holon/transport/status"
)

// A failure records up to maxCauses errors, each with a value of up to maxCauseBytes.
const (
	maxCauses     = 16
	maxCauseBytes = 4096
)

// failure lets errors.Is and errors.As examine a step's error after that error is gone. Its JSON is stored, so only add fields.
//
// The function goes on right after the step, so it asks most of its questions while the error still exists. The answers are recorded. A
// later question is answered from the types and texts of the error's causes, or else not at all.
type failure struct {
	// IsUnknownOutcome is false for a refusal.
	IsUnknownOutcome bool              `json:"unknown,omitempty"`
	Causes           []cause           `json:"causes"`
	Answers          map[string]answer `json:"answers,omitempty"`
	// IsOpaque is true if errors.Is may match more than Causes shows.
	IsOpaque bool `json:"opaque,omitempty"`

	// live is the error itself, until the failure is first saved. The failure changes only as long as it has that, and under mu.
	mu   sync.Mutex
	live error
}

// cause is one error in the tree that errors.Is walks through.
type cause struct {
	Type string `json:"type"`
	Text string `json:"text"`
	// Address tells an error that is a pointer from others with its text, but only within one process.
	Address string   `json:"address,omitempty"`
	Methods []string `json:"methods,omitempty"`
	// Value is the error as JSON, if it comes back whole from that. A *status.Error has Status instead.
	Value  json.RawMessage `json:"value,omitempty"`
	Status *status.Error   `json:"status,omitempty"`
}

// processID begins each cause.Address from this process.
var processID = rand.Text()[:8]

// storedTypeName returns the name under which runs record an error's type. That is the name which authors write, also for an alias.
func storedTypeName(t reflect.Type) string {
	if t.String() == "*httpapi.Problem" {
		return "*web.Problem"
	}
	return t.String()
}

func causeOf(err error) cause {
	c := cause{Type: storedTypeName(reflect.TypeOf(err)), Text: oneLine(fmt.Sprint(err))}
	if reflect.TypeOf(err).Kind() == reflect.Pointer {
		c.Address = fmt.Sprintf("%s%p", processID, err)
	}
	return c
}

func (c cause) looksLike(other cause) bool { return c.Type == other.Type && c.Text == other.Text }

// isTwinOf reports whether two errors look alike, and are known to be different ones.
func (c cause) isTwinOf(other cause) bool {
	return c.looksLike(other) && strings.HasPrefix(c.Address, processID) && c.Address != other.Address
}

// mayBe reports whether errors.As may find a t through the methods of the cause.
func (c cause) mayBe(t reflect.Type) bool {
	if slices.Contains(c.Methods, "As") {
		return true
	}
	isMissing := func(method string) bool { return !slices.Contains(c.Methods, method) }
	return t.Kind() == reflect.Interface && !slices.ContainsFunc(methodsOf(t), isMissing)
}

// methodsOf returns the names of a type's exported methods.
func methodsOf(t reflect.Type) (names []string) {
	for method := range t.Methods() {
		if method.IsExported() {
			names = append(names, method.Name)
		}
	}
	return names
}

// answer says whether an error matches a target.
type answer string

const (
	yes     answer = "yes"
	no      answer = "no"
	unknown answer = "unknown"
)

var (
	// The Is methods in standardPackages match only standardErrors.
	standardPackages = []string{"syscall", "net", "http", "os", "poll"}
	standardErrors   = []error{
		fs.ErrNotExist, fs.ErrExist, fs.ErrPermission, os.ErrDeadlineExceeded, errors.ErrUnsupported, context.Canceled, context.DeadlineExceeded,
	}
)

// newFailure returns nil for a refusal that is no more than its status.
func newFailure(err error, isUnknownOutcome bool) *failure {
	if inner := model.PermanentCauseOf(err); inner != nil {
		err = errors.Join(err, inner)
	}
	f := &failure{IsUnknownOutcome: isUnknownOutcome, Answers: make(map[string]answer), live: err}
	f.addTree(err)
	if !isUnknownOutcome && len(f.Causes) == 1 && f.Causes[0].Status != nil {
		return nil
	}
	for _, target := range standardErrors {
		if errors.Is(err, target) {
			f.Causes = append(f.Causes, causeOf(target))
		}
	}
	return f
}

//nolint:errorlint // this is the walk that package errors does
func (f *failure) addTree(err error) {
	if err == nil {
		return
	}
	if len(f.Causes) == maxCauses {
		f.IsOpaque = true
		return
	}
	c := causeOf(err)
	c.Methods = methodsOf(reflect.TypeOf(err))
	if value := reflect.ValueOf(err); value.Kind() == reflect.Pointer && value.IsNil() { // its methods would panic
		f.Causes = append(f.Causes, c)
		return
	}
	switch err := err.(type) {
	case *model.RefusedError: // it is an instruction for holon, which another step must not repeat
		return
	case *status.Error:
		c.Status = status.From(err).WithoutCause()
	case interface{ Is(error) bool }:
		pkg, _, _ := strings.Cut(strings.TrimPrefix(c.Type, "*"), ".")
		f.IsOpaque = f.IsOpaque || !slices.Contains(standardPackages, pkg)
	}
	if c.Status == nil {
		c.Value = wholeJSONOf(err)
	}
	f.Causes = append(f.Causes, c)
	f.addTree(errors.Unwrap(err))
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, inner := range joined.Unwrap() {
			f.addTree(inner)
		}
	}
}

// wholeJSONOf returns nil if decoding would not give an equal error.
func wholeJSONOf(original error) json.RawMessage {
	data, err := json.Marshal(original)
	if err != nil || len(data) > maxCauseBytes {
		return nil
	}
	decoded := reflect.New(reflect.TypeOf(original))
	if json.Unmarshal(data, decoded.Interface()) != nil || !reflect.DeepEqual(decoded.Elem().Interface(), original) {
		return nil
	}
	return data
}

// seal ends the recording of answers.
func (f *failure) seal() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.live = nil
}

// ask returns the recorded answer to a question, or else the one that the causes give. While the error exists, matches finds the answer.
func (f *failure) ask(question string, byCauses answer, matches func(live error) bool) answer {
	f.mu.Lock()
	defer f.mu.Unlock()
	recorded, isRecorded := f.Answers[question]
	switch {
	case f.live == nil && isRecorded:
		return recorded
	case f.live == nil:
		return byCauses
	}
	found := no
	if matches(f.live) {
		found = yes
	}
	if isRecorded && recorded != found { // two targets have the same type and text
		found = unknown
	}
	f.Answers[question] = found
	return found
}

// is answers errors.Is.
func (f *failure) is(target error) answer {
	want := causeOf(target)
	isMatch := func(c cause) bool {
		if c.Status != nil {
			return c.Status.Is(target)
		}
		return c.looksLike(want)
	}
	_, isStatus := target.(*status.Error) //nolint:errorlint // errors.Is does not unwrap its target
	isAlwaysRecorded := isStatus || slices.Contains(standardErrors, target)
	byCauses := no
	switch {
	case !isAlwaysRecorded && slices.ContainsFunc(f.Causes, func(c cause) bool { return c.isTwinOf(want) }): // another process would say yes
		byCauses = unknown
	case slices.ContainsFunc(f.Causes, isMatch):
		byCauses = yes
	case f.IsOpaque && !isAlwaysRecorded:
		byCauses = unknown
	}
	return f.ask("is "+want.Type+" "+want.Text, byCauses, func(live error) bool { return errors.Is(live, target) })
}

// as answers errors.As, and sets the value that target points to.
func (f *failure) as(target any) answer {
	t := reflect.TypeOf(target).Elem()
	i := slices.IndexFunc(f.Causes, func(c cause) bool { return c.Type == storedTypeName(t) })
	byCauses := no
	if i >= 0 {
		byCauses = yes
	} else if len(f.Causes) >= maxCauses || slices.ContainsFunc(f.Causes, func(c cause) bool { return c.mayBe(t) }) {
		byCauses = unknown
	}
	found := f.ask("as "+storedTypeName(t), byCauses, func(live error) bool { return errors.As(live, reflect.New(t).Interface()) })
	if found != yes {
		return found
	}
	value := reflect.New(t)
	if i < 0 || json.Unmarshal(f.Causes[i].Value, value.Interface()) != nil {
		return unknown
	}
	reflect.ValueOf(target).Elem().Set(value.Elem())
	return yes
}

// stepError is what the function gets for a recorded failure. For a refusal, it is the cause of a *status.Error, and has no text.
type stepError struct {
	step, text string
	failure    *failure
	// status is the first *status.Error among the causes, or nil.
	status *status.Error
	// sentinels has the first target of errors.Is for each text, among those from errors.New.
	sentinels sync.Map
	// reportProblem has the run parked.
	reportProblem func(problem string)
}

// errorOf returns the error of a failed step.
func errorOf(s *stepRecord, reportProblem func(string)) error {
	refusal := s.Refusal.WithoutCause() // a copy
	if s.Failure == nil {
		return refusal
	}
	e := &stepError{step: s.Name, failure: s.Failure, reportProblem: reportProblem}
	if !s.Failure.IsUnknownOutcome {
		return refusal.WithCause(e)
	}
	e.text = s.Error
	if i := slices.IndexFunc(s.Failure.Causes, func(c cause) bool { return c.Status != nil }); i >= 0 {
		e.status = s.Failure.Causes[i].Status.WithoutCause()
	}
	return e
}

func (e *stepError) Error() string { return e.text }

// Is serves errors.Is.
func (e *stepError) Is(target error) bool {
	found := e.failure.is(target)
	if e.hasAskedForTwin(causeOf(target)) {
		found = unknown
	}
	if found == unknown {
		e.reportQuestion(fmt.Sprintf("errors.Is for %q", target))
	}
	return found == yes
}

// hasAskedForTwin reports whether a cause looks like the target, and also like another one that the function has asked for.
func (e *stepError) hasAskedForTwin(target cause) bool {
	if target.Type != "*errors.errorString" || !slices.ContainsFunc(e.failure.Causes, target.looksLike) {
		return false
	}
	first, _ := e.sentinels.LoadOrStore(target.Text, target)
	return target.isTwinOf(first.(cause))
}

// As serves errors.As.
func (e *stepError) As(target any) bool {
	if to, ok := target.(**status.Error); ok {
		if e.status != nil {
			*to = e.status
		}
		return e.status != nil
	}
	found := e.failure.as(target)
	if found == unknown {
		e.reportQuestion(fmt.Sprint("errors.As for ", reflect.TypeOf(target).Elem()))
	}
	return found == yes
}

func (e *stepError) reportQuestion(question string) {
	e.reportProblem(fmt.Sprintf("the recorded error of the step %q cannot answer %s: examine the error inside the step, "+
		"and return a status.Error with a reason", e.step, question))
}

// reasonStepFailed is the reason of a run that is undone because a step has used up its attempts.
const reasonStepFailed = "step_failed"

func errStepFailed(step, text string) error {
	return status.New(status.Internal, reasonStepFailed, "the step %q has failed for the last time: %s", step, text)
}

// reasonToUndo returns what to record for a function's error. refusal is nil unless the function or a step has chosen a status.
func reasonToUndo(err error) (refusal *status.Error, reason error) {
	own, hasStatus := errors.AsType[*status.Error](err)
	last, isFromStep := errors.AsType[*stepError](err)
	switch {
	case isFromStep && last.failure.IsUnknownOutcome && own == last.status:
		return nil, errStepFailed(last.step, last.text)
	case hasStatus:
		return status.From(err).WithoutCause(), err
	default:
		return nil, err
	}
}
