package flow

import (
	"strings"
	"time"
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
	Skipped   Status = "skipped"
	unstarted Status = "unstarted"
)

func (s Status) isActive() bool { return s == Running || s == Waiting || s == Undoing }

func (s Status) isOpen() bool { return s.isActive() || s == Parked }

// State describes a run, without its input and results. Package steps describes the fields.
type State struct {
	Flow    string    `json:"flow"`
	Key     string    `json:"key"`
	Tenant  string    `json:"tenant,omitempty"`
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
	IsPaused bool      `json:"paused,omitempty"`
}

const (
	kindDo    = "do"
	kindUndo  = "undo"
	kindSleep = "sleep"
	kindAwait = "await"
)

func (s Step) String() string { return strings.TrimSpace(s.Kind + " " + s.Name) }
