// Package trip is a module whose flow has a run in every status that needs no operator.
package trip

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"holon/modules"
	"holon/modules/storage"
	"holon/modules/storage/schedule"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/status"
)

type booking struct {
	Key string `json:"key"`
}

var flow = steps.Flow[booking]{
	Name: "trip.book", Key: func(b booking) string { return b.Key }, Deadline: 24 * time.Hour, Timeout: 10 * time.Minute, Retry: []time.Duration{time.Hour},
}

// Module has the flow trip.book. Its schedule trip.start starts the runs, whose keys say what happens to them.
func Module() modules.Module {
	return modules.New(contract.Contract{Module: "trip", Major: 1}, modules.Database(nil), modules.Flow(flow, book),
		modules.Schedules(func(db *sql.DB, store *steps.Store) []schedule.Schedule {
			return []schedule.Schedule{{Name: "trip.start", Cron: "@every 876000h", Run: func(ctx context.Context) error {
				return storage.Transact(ctx, db, func(ctx context.Context) error {
					for _, key := range []string{"smooth", "slow", "asleep", "bank-down", "declined", "no-refund", "no-mail", "paid-twice"} {
						if _, err := flow.Start(ctx, store, booking{key}); err != nil {
							return err
						}
					}
					return nil
				})
			}}}
		}))
}

func book(r *steps.Run, b booking) error {
	failFor := func(key string, err error) steps.Func {
		return func(ctx context.Context, _ contract.Once) error {
			switch b.Key {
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
	if err := r.Do("pay", failFor("bank-down", bankDown), failFor("no-refund", bankDown)); err != nil {
		return err
	}
	switch b.Key {
	case "asleep":
		r.Sleep(time.Hour)
	case "declined", "no-refund":
		return status.New(status.Conflict, "sold_out", "no seat is left")
	case "paid-twice": // the repeated name parks the run
		return r.Do("pay", failFor("", nil), steps.NothingToUndo)
	}
	if err := r.Do("ticket", failFor("", nil), nil); err != nil {
		return err
	}
	return r.Do("mail", failFor("no-mail", status.New(status.Invalid, "", "no such address")), nil)
}
