// Package flowprogram has a flow whose input lists its steps. Each step and undo calls a provider, and ends as the response says. The tests
// of releases compile this package with earlier releases too, so outside step.go it may use only what 0.5 exports.
package flowprogram

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
	"holon/transport/web"
)

// ProviderVariable is the environment variable with the provider's URL.
const ProviderVariable = "PROVIDER_URL"

// Input describes a run. Each word of Script names a step. The word "await" waits for a signal, which then names the step. The step "final"
// and all later steps have no undo. No step reads Note.
type Input struct {
	Key    string `json:"key"`
	Script string `json:"script"`
	Note   string `json:"note,omitempty"`
}

type signal struct {
	Key  string `json:"key"`
	Step string `json:"step"`
}

// Flow has enough time and retries for a step that hangs or fails throughout a test.
var Flow = steps.Flow[Input]{
	Name:     "work.script",
	Key:      func(in Input) string { return in.Key },
	Deadline: time.Hour,
	Timeout:  10 * time.Minute,
	Retry:    slices.Repeat([]time.Duration{500 * time.Millisecond}, 1000),
}

var (
	wasSignaled = contract.Topic[signal]{Name: "work.signaled", Schema: 1, Key: func(s signal) string { return s.Key }}
	errRefused  = status.New(status.Conflict, "refused", "the provider has refused the step")
)

// Program returns the program with Flow and RunScript.
func Program(version string) cmd.Program { return ProgramWith(version, Flow, RunScript) }

// ProgramWith returns the program with a changed flow.
func ProgramWith[In any](version string, flow steps.Flow[In], function func(*steps.Run, In) error) cmd.Program {
	work := modules.New(contract.Contract{Module: "work", Major: 1, Topics: []contract.AnyTopic{wasSignaled}},
		modules.Database(nil),
		modules.Flow(flow, function, modules.Signal(wasSignaled, wasSignaled.Key)),
		modules.Handler(modules.HTTP{Prefix: "/runs/", Access: web.Public, Handler: newHandler}))
	return cmd.Program{Name: "holon", Version: version, Modules: []modules.Module{gatewayfx.Module(), work}}
}

// RunScript takes the step "open", and then the steps of the script. It goes on if the step "optional" is refused.
func RunScript(r *steps.Run, in Input) error {
	isFinal := false
	for name := range strings.FieldsSeq("open " + in.Script) {
		if name == "await" {
			received, err := steps.Await(r, wasSignaled, 0)
			if err != nil {
				return err
			}
			name = received.Step
		}
		isFinal = isFinal || name == "final"
		err := takeStep(r, in.Key, name, isFinal)
		if name == "optional" && errors.Is(err, errRefused) {
			continue
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func providerCall(key, name string) steps.Func {
	return func(ctx context.Context, once contract.Once) error {
		query := url.Values{"run": {key}, "call": {name}, "once": {once.Key}}
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, os.Getenv(ProviderVariable)+"?"+query.Encode(), nil)
		if err != nil {
			return err
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		switch response.StatusCode {
		case http.StatusOK:
			return nil
		case http.StatusConflict:
			return errRefused
		case http.StatusServiceUnavailable:
			return status.New(status.Unavailable, "", "the provider is down")
		default:
			return errors.New("the provider has failed")
		}
	}
}

// newHandler shows a run at GET /runs/KEY, and changes it at POST /runs/KEY/VERB.
func newHandler(db *sql.DB, runs *steps.Store, outbox *events.Outbox) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /runs/{key}", func(w http.ResponseWriter, r *http.Request) {
		state, err := Flow.State(r.Context(), runs, r.PathValue("key"))
		if err != nil {
			web.WriteProblem(w, r, err)
			return
		}
		_ = json.NewEncoder(w).Encode(state) // the test notices a broken response
	})
	handle := func(verb string, change func(ctx context.Context, key, body string) error) {
		mux.HandleFunc("POST /runs/{key}/"+verb, func(w http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			if err == nil {
				err = storage.Transact(r.Context(), db, func(ctx context.Context) error { return change(ctx, r.PathValue("key"), string(body)) })
			}
			if err != nil {
				web.WriteProblem(w, r, err)
			}
		})
	}
	handle("start", func(ctx context.Context, key, body string) error {
		script, note, _ := strings.Cut(body, "#")
		_, err := Flow.Start(ctx, runs, Input{Key: key, Script: script, Note: note})
		return err
	})
	handle("signal", func(ctx context.Context, key, step string) error {
		return outbox.Publish(ctx, wasSignaled.Fact(signal{Key: key, Step: step}))
	})
	handle("cancel", func(ctx context.Context, key, _ string) error { return Flow.Cancel(ctx, runs, key) })
	handle("resume", func(ctx context.Context, key, _ string) error { return Flow.Resume(ctx, runs, key) })
	return mux
}
