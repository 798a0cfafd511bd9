package adminapi

import (
	"context"
	"encoding/json"
	"net/http"

	"holon/transport/status"
	"holon/transport/web"
)

// maxOrder bounds the body of an operator's request, in bytes.
const maxOrder = 64 << 10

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

// typed is ordered for a function whose reply has a type.
func typed[Order, Reply any](do func(context.Context, Order) (Reply, error)) func(context.Context, []byte) (any, error) {
	return ordered(func(ctx context.Context, o Order) (any, error) { return do(ctx, o) })
}
