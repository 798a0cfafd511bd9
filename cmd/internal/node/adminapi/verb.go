package adminapi

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"path/filepath"
	"unicode/utf8"

	"holon/cmd/internal/node/telemetry"
	"holon/transport/status"
	"holon/transport/web"
)

func writeJSON(w http.ResponseWriter, code int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	_ = e.Encode(v) // the client hung up: nobody is left to tell
}

// told answers with what look finds, as JSON or as a problem.
func told(look func(*http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		reply, err := look(r)
		if err != nil {
			web.WriteProblem(w, r, err)
			return
		}
		writeJSON(w, http.StatusOK, reply)
	}
}

// maxOrder bounds the body of an operator's request, in bytes.
const maxOrder = 64 << 10

// absent refuses what a module would do that the program does not have.
func absent(module string) error {
	return status.New(status.NotFound, "no_such_module", "this program has no module %s", module)
}

// ordered is a verb whose order is JSON.
func ordered[Order any](do func(context.Context, Order) (any, error)) func(context.Context, []byte) (any, error) {
	return func(ctx context.Context, body []byte) (any, error) {
		var o Order
		if err := json.Unmarshal(body, &o); err != nil {
			return nil, status.New(status.Malformed, "", "the body is not JSON: %v", err)
		}
		return do(ctx, o)
	}
}

// maxLogged is how much of an order goes into the log, in bytes. None holds a secret.
const maxLogged = 512

func brief(order []byte) string {
	order = bytes.TrimSpace(order)
	return string(order[:min(len(order), maxLogged)])
}

// absolute is a folder as it can be named from everywhere on the machine.
func absolute(dir string) string {
	if abs, err := filepath.Abs(dir); err == nil {
		return abs
	}
	return dir
}

// verb puts a verb on the admin port, for whoever can read the node's token and for their consoles, and writes down that it was used,
// and by whom as they say themselves.
func (a *Auth) verb(name string, do func(context.Context, []byte) (any, error)) http.HandlerFunc {
	return a.verbSaying(brief, name, do)
}

// admit returns who sent a verb. If the request lacks the token, it refuses it and writes that to the audit log.
func (a *Auth) admit(w http.ResponseWriter, r *http.Request, name string) (by string, ok bool) {
	if by, ok = a.trusted(r); !ok {
		a.log.Warn("operator's command refused: wrong token", telemetry.AuditKey, "refusal", "verb", name, "by", by)
		web.WriteProblem(w, r, a.untrusted(r))
	}
	return by, ok
}

// verbSaying is verb for an order that must not stand in the log as it is; say tells what may.
func (a *Auth) verbSaying(say func(order []byte) string, name string, do func(context.Context, []byte) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		by, ok := a.admit(w, r, name)
		if !ok {
			return
		}
		body, err := io.ReadAll(io.LimitReader(r.Body, maxOrder))
		if err != nil {
			web.WriteProblem(w, r, status.New(status.Malformed, "", "the body could not be read"))
			return
		}
		if !utf8.Valid(body) {
			web.WriteProblem(w, r, status.New(status.Malformed, "not_utf8", "the body is not valid UTF-8")) // else other text would be kept
			return
		}
		reply, err := do(r.Context(), body)
		if err != nil {
			web.WriteProblem(w, r, err)
			return
		}
		a.log.Info("operator's command done", telemetry.AuditKey, "verb", "verb", name, "order", say(body), "by", by)
		writeJSON(w, http.StatusOK, reply)
	}
}
