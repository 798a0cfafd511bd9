package flow

import "context"
import "time"

type Admin []*Upkeep

func (Admin) Change(ctx context.Context, verb string, flow string, key string) (changed int, err error)
func (Admin) List(ctx context.Context, flow string, key string, only Status, limit int) ([]State, error)
func (Admin) Parked() map[string]int

type State struct {
	Flow    string
	Key     string
	Status  Status
	Since   time.Time
	Problem string
	Summary
	Steps []Step
}

type Status string

type Step struct {
	Kind     string
	Name     string
	Status   Status
	IsFinal  bool
	Attempts int
	Error    string
	Began    time.Time
	Due      time.Time
}

func (Step) String() string

type Summary struct {
	Started  time.Time
	Deadline time.Time
	Reason   string
	Error    string
}

type Upkeep struct {
	_ [0]func() // no ==
}

func (*Upkeep) RunOnce(ctx context.Context)
func (*Upkeep) Start(ctx context.Context) error
func (*Upkeep) Stop()
