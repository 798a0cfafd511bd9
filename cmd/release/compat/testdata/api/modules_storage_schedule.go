package schedule

import "context"
import "log/slog"
import "holon/modules/storage"
import "time"

type Book struct {
	_ [0]func() // no ==
}

func (*Book) Run(name string) bool
func (*Book) Start(ctx context.Context) error
func (*Book) States(ctx context.Context) ([]State, error)
func (*Book) Stop()

func New(db *storage.DB, list []Schedule, log *slog.Logger, now func() time.Time) (*Book, error)

type Schedule struct {
	Name string
	Cron string
	Zone string
	Run  func(ctx context.Context) error
}

type State struct {
	Name  string
	Cron  string
	Zone  string
	Next  time.Time
	Began time.Time
	Ended time.Time
	Fault string
}
