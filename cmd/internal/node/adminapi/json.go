package adminapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"holon/cmd/internal/terminal"
	"holon/transport/status"
	"holon/transport/web"
)

// maxBodyBytes limits the request body of an operator's command to the admin port.
const maxBodyBytes = 64 << 10

var errUnreadableBody = status.New(status.Malformed, "", "the body could not be read")

// readCommandBody returns the whole body of a command. It returns an error if the body exceeds maxBodyBytes.
func readCommandBody(r *http.Request) ([]byte, error) {
	body, err := io.ReadAll(io.LimitReader(r.Body, maxBodyBytes+1))
	if err != nil {
		return nil, errUnreadableBody
	}
	if len(body) > maxBodyBytes {
		return nil, status.New(status.TooLarge, "", "the admin port takes at most %d KiB in one command", maxBodyBytes>>10)
	}
	return body, nil
}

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

// filterCommand is like jsonCommand, for a request that selects what to change.
func filterCommand[Request, Reply any](do func(context.Context, Request) (Reply, error)) commandFunc {
	return func(ctx context.Context, body []byte) (any, error) {
		var request Request
		if err := decodeFilter(body, &request); err != nil {
			return nil, err
		}
		return do(ctx, request)
	}
}

// decodeFilter rejects unknown fields, because a misspelt filter would select too much, such as the work of all tenants.
func decodeFilter(body []byte, request any) error {
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	if err := d.Decode(request); err != nil {
		return status.New(status.Malformed, "", "the body is not a valid JSON filter: %v", err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return status.New(status.Malformed, "", "the body is not a valid JSON filter: there is text after the object")
	}
	return nil
}

// rewriteProgramNameInResponses replaces "holon" with the program's own name in the shell commands that responses suggest. The web console needs
// this, because it shows the texts unchanged. Only errors and status reports are changed, since other responses may hold user data.
func rewriteProgramNameInResponses(program string, explainFlags func(string) string, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.ServeHTTP(programNameRewriter{w, program, explainFlags, r.URL.Path == "/status" || r.URL.Path == "/cluster"}, r)
	})
}

// programNameRewriter replaces "holon" with the program's own name in a response. A handler must pass each JSON document to Write in one
// piece.
type programNameRewriter struct {
	http.ResponseWriter
	program        string
	explainFlags   func(string) string
	isStatusReport bool
}

func (w programNameRewriter) Write(p []byte) (int, error) {
	if !w.isStatusReport && w.Header().Get("Content-Type") != "application/problem+json" {
		return w.ResponseWriter.Write(p)
	}
	_, err := io.WriteString(w.ResponseWriter, terminal.AdaptAdvice(string(p), w.program, w.explainFlags))
	return len(p), err
}

// Unwrap lets http.ResponseController flush a stream and set its deadlines.
func (w programNameRewriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
