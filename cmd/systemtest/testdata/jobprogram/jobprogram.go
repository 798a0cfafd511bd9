// Package jobprogram has programs whose jobs call a provider, and end as its response says. The tests of releases compile it with earlier
// releases too, so it may use only what the latest release exports.
//
// POST /tasks/mail and /tasks/bill publish an event for each word in the body. With the query ?later, they set timers.
package jobprogram

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing/fstest"
	"time"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
	"holon/transport/web"
)

// ProviderVariable is the environment variable with the provider's URL.
const ProviderVariable = "PROVIDER_URL"

type task struct {
	Key string `json:"key"`
}

var (
	mail = topic("mail")
	bill = topic("bill")
	// tenant is set to the event's key, so that an effect shows whether it has the values of its own event.
	tenant = contract.ContextValue[string]{Name: "tenant"}
)

func topic(name string) contract.Topic[task] {
	return contract.Topic[task]{Name: "work." + name, Schema: 1, Key: func(t task) string { return t.Key }}
}

// OneModule returns a program in which the module work publishes the events, and runs their jobs.
func OneModule() cmd.Program {
	work := publisher().With(modules.Job(mail, runJob), modules.OnParked(mail, reportParked), modules.Job(bill, runJob))
	return cmd.Program{Name: "holon", Modules: []modules.Module{gatewayfx.Module(), work}}
}

// TwoModules returns a program in which the module worker runs the jobs of mail. GET /effects/ has a line "KEY TENANT" for each job whose
// handler has committed.
func TwoModules(version string) cmd.Program {
	migrations := fstest.MapFS{"00001_effects.sql": {Data: []byte("-- +goose Up\nCREATE TABLE effects (line text NOT NULL);\n")}}
	worker := modules.New(contract.Contract{Module: "worker", Major: 1}, modules.Database(migrations),
		modules.Handler(modules.HTTP{Prefix: "/effects/", Access: web.Public, Handler: newEffectsHandler}),
		modules.Subscribe(contract.Subscriber{Name: "worker.mail"},
			modules.Job(mail, runJob), modules.On(mail, recordEffect), modules.OnParked(mail, reportParked)))
	return cmd.Program{Name: "holon", Version: version, Modules: []modules.Module{gatewayfx.Module(), publisher(), worker}}
}

func publisher() modules.Module {
	return modules.New(contract.Contract{Module: "work", Major: 1, Topics: []contract.AnyTopic{mail, bill}}, modules.Database(nil),
		modules.Handler(modules.HTTP{Prefix: "/tasks/", Access: web.Public, Handler: newTasksHandler}))
}

func newTasksHandler(db *sql.DB, outbox *events.Outbox) http.Handler {
	publish := func(ctx context.Context, r *http.Request, key string) error {
		ctx, err := tenant.With(ctx, key)
		if err != nil {
			return err
		}
		fact := topic(strings.TrimPrefix(r.URL.Path, "/tasks/")).Fact(task{key})
		if r.URL.Query().Has("later") {
			return outbox.PublishAt(ctx, time.Now().Add(time.Hour), fact)
		}
		return outbox.Publish(ctx, fact)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		err := storage.Transact(r.Context(), db, func(ctx context.Context) (err error) {
			for key := range strings.FieldsSeq(string(body)) {
				err = errors.Join(err, publish(ctx, r, key))
			}
			return err
		})
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
}

// runJob calls the provider at KEY/ATTEMPT.
func runJob(ctx context.Context, t task) error {
	result, err := callProvider(ctx, fmt.Sprint(t.Key, "/", events.AttemptOf(ctx).Number))
	if err != nil {
		return err
	}
	switch result {
	case "crash":
		go func() { panic("a bug in a goroutine") }()
		<-ctx.Done()
	case "down":
		return status.New(status.Unavailable, "", "the provider is down")
	case "permanent":
		return events.Permanent(errors.New("no such address"))
	case "snooze":
		return events.RetryAfter(nil, time.Hour)
	case "canceled":
		return fmt.Errorf("fetch: %w", context.Canceled)
	}
	return nil
}

func reportParked(ctx context.Context, t task) error {
	_, err := callProvider(ctx, "parked/"+t.Key)
	return err
}

func callProvider(ctx context.Context, path string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, os.Getenv(ProviderVariable)+"/"+path, nil)
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

func recordEffect(ctx context.Context, t task, db *sql.DB) error {
	name, err := tenant.Of(ctx)
	if err != nil {
		return err
	}
	_, err = db.ExecContext(ctx, `INSERT INTO effects VALUES ($1)`, t.Key+" "+name)
	return err
}

func newEffectsHandler(db *sql.DB) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var lines string
		err := db.QueryRowContext(r.Context(), `SELECT coalesce(string_agg(line, $1), '') FROM effects`, "\n").Scan(&lines)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		fmt.Fprint(w, lines)
	})
}
