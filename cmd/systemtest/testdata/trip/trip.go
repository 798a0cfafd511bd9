// Package trip is a module whose flow has a run in every status that needs no operator.
package trip

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"time"

	"holon/modules"
	"holon/modules/storage"
	"holon/modules/storage/schedule"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/status"
)

type booking struct {
	Key      string `json:"trip"`
	Password string `json:"password"`
}

var flow = steps.Flow[booking]{
	Name: "trip.book", Key: func(b booking) string { return b.Key }, Deadline: 24 * time.Hour, Timeout: 10 * time.Minute, Retry: []time.Duration{time.Hour},
}

// Module has the flow trip.book. Its schedule trip.start starts the runs, whose keys say what happens to them.
func Module() modules.Module {
	return modules.New(contract.Contract{Module: "trip", Major: 1}, modules.Database(nil), modules.Flow(flow, bookAndConfirm),
		modules.Schedules(func(db *sql.DB, store *steps.Store) []schedule.Schedule {
			return []schedule.Schedule{{Name: "trip.start", Cron: "@every 876000h", Run: func(ctx context.Context) error {
				return storage.Transact(ctx, db, func(ctx context.Context) error {
					for _, key := range []string{"smooth", "slow", "asleep", "bank-down", "declined", "no-refund", "no-mail", "paid-twice"} {
						if _, err := flow.Start(ctx, store, booking{Key: key, Password: "hunter2"}); err != nil {
							return err
						}
					}
					return nil
				})
			}}}
		}))
}

func bookAndConfirm(r *steps.Run, b booking) (string, error) {
	return "confirmed", book(r, b)
}

// recordValues takes steps whose values need care when an operator looks at them.
func recordValues(r *steps.Run) error {
	echo := func(_ context.Context, _ contract.Once, text string) (string, error) { return text, nil }
	_, seatErr := steps.Call(r, "seat", echo, "<b>12A</b>\x1b[2J\u009b")
	_, codeErr := steps.Call(r, "door code", echo, "hunter2")
	_, termsErr := steps.Call(r, "terms", echo, strings.Repeat("x", 20_000))
	return errors.Join(seatErr, codeErr, termsErr)
}

func book(r *steps.Run, b booking) error {
	failFor := func(key string, err error) func(context.Context, contract.Once, string) error {
		return func(ctx context.Context, _ contract.Once, trip string) error {
			switch trip {
			case "slow":
				<-ctx.Done()
				return ctx.Err()
			case key:
				return err
			}
			return nil
		}
	}
	bankDown := errors.New("the bank does not answer")
	if err := steps.Exec(r, "pay", failFor("bank-down", bankDown), b.Key, steps.Undo(failFor("no-refund", bankDown))); err != nil {
		return err
	}
	switch b.Key {
	case "smooth":
		if err := recordValues(r); err != nil {
			return err
		}
	case "asleep":
		r.Sleep(time.Hour)
	case "declined", "no-refund":
		return status.New(status.Conflict, "sold_out", "no seat is left")
	case "paid-twice": // the repeated name parks the run
		return steps.Exec(r, "pay", failFor("", nil), b.Key)
	}
	if err := steps.Exec(r, "ticket", failFor("", nil), b.Key, steps.Final()); err != nil {
		return err
	}
	return steps.Exec(r, "mail", failFor("no-mail", status.New(status.Invalid, "", "no such address")), b.Key, steps.Final())
}
