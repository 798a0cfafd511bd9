package adminapi

import (
	"context"
	"encoding/json"
	"net/http"

	"holon/transport/status"
	"holon/transport/web"
)

// maxBodyBytes bounds the body of an operator's request, in bytes.
const maxBodyBytes = 64 << 10

var errUnreadableBody = status.New(status.Malformed, "", "the body could not be read")

func writeJSON(w http.ResponseWriter, code int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	_ = e.Encode(v) // the client hung up: nobody is left to tell
}

// jsonHandler answers with what look finds, as JSON or as a problem.
func jsonHandler(handle func(*http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		reply, err := handle(r)
		if err != nil {
			web.WriteProblem(w, r, err)
			return
		}
		writeJSON(w, http.StatusOK, reply)
	}
}

// commandFunc runs a command, given the body of its request, and returns the reply.
type commandFunc func(ctx context.Context, body []byte) (any, error)

// jsonCommand is a verb whose order is JSON.
func jsonCommand[Request, Reply any](do func(context.Context, Request) (Reply, error)) commandFunc {
	return func(ctx context.Context, body []byte) (any, error) {
		var request Request
		if err := json.Unmarshal(body, &request); err != nil {
			return nil, status.New(status.Malformed, "", "the body is not JSON: %v", err)
		}
		return do(ctx, request)
	}
}
