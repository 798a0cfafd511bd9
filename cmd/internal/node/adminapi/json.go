package adminapi

import (
	"context"
	"encoding/json"
	"net/http"

	"holon/transport/status"
	"holon/transport/web"
)

// maxBodyBytes limits the body of a command.
const maxBodyBytes = 64 << 10

var errUnreadableBody = status.New(status.Malformed, "", "the body could not be read")

func writeJSON(w http.ResponseWriter, code int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	_ = e.Encode(v) // an error means that the client has disconnected
}

// jsonHandler adapts a function to an HTTP handler. The handler writes the function's result as JSON, or its error as
// application/problem+json.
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

// jsonCommand returns a commandFunc that decodes the body as JSON and passes it to do.
func jsonCommand[Request, Reply any](do func(context.Context, Request) (Reply, error)) commandFunc {
	return func(ctx context.Context, body []byte) (any, error) {
		var request Request
		if err := json.Unmarshal(body, &request); err != nil {
			return nil, status.New(status.Malformed, "", "the body is not JSON: %v", err)
		}
		return do(ctx, request)
	}
}
