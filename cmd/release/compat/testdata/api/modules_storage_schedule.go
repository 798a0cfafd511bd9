package schedule

import "context"
import "log/slog"
import "holon/modules/storage"
import "time"

type Book = Scheduler

func New(db *storage.DB, schedules []Schedule, log *slog.Logger, now func() time.Time) (*Scheduler, error)

type Schedule struct {
	Name string
	Cron string
	Zone string
	Run  func(ctx context.Context) error
}

type Scheduler struct {
	_ [0]func() // no ==
}

func (*Scheduler) ClockChanged()
func (*Scheduler) Failed() (failed []State)
func (*Scheduler) Run(name string) bool
func (*Scheduler) Start(ctx context.Context) error
func (*Scheduler) States(ctx context.Context) ([]State, error)
func (*Scheduler) Stop()
func (*Scheduler) StoreUnder(storedName func(name string) string)

type State struct {
	Name  string
	Cron  string
	Zone  string
	Next  time.Time
	Began time.Time
	Ended time.Time
	Fault string
}
