package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/user"
	"syscall"
	"time"

	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/status"
	"holon/transport/web"
)

// Limits of a [Client].
//   - RequestTimeout is for reads and quick commands.
//   - commandTimeout is for other commands.
//   - BackupTimeout is long, because a backup may copy and verify hundreds of gigabytes.
//   - maxReplyBytes limits how much of a response is read.
const (
	RequestTimeout = 10 * time.Second
	commandTimeout = 10 * time.Minute
	BackupTimeout  = 24 * time.Hour
	maxReplyBytes  = 16 << 20
)

// Client sends requests to the admin port of one node.
type Client struct {
	Name, AdminAddr, Token string
	// PID is the process ID that the node recorded in its folder, or 0 if unknown.
	PID int
	// UserAgent identifies the sender in the node's audit log.
	UserAgent string
	// nodeDir is the node's folder, if the node was found in a data dir.
	nodeDir string
}

// Get sends a GET request and decodes the JSON response into out. It omits the secret admin token, because the node may have stopped
// and another process may now own its port.
func (c Client) Get(ctx context.Context, path string, out any) error {
	_, err := c.Do(ctx, RequestTimeout, http.MethodGet, path, nil, out, "")
	return err
}

// Post sends a command with the node's token, and decodes the JSON response into out.
func (c Client) Post(ctx context.Context, path string, in, out any) error {
	return c.PostWithTimeout(ctx, commandTimeout, path, in, out)
}

// PostWithTimeout sends an authenticated command, and decodes the JSON response into out. It gives up after timeout.
func (c Client) PostWithTimeout(ctx context.Context, timeout time.Duration, path string, in, out any) error {
	code, err := c.Do(ctx, timeout, http.MethodPost, path, in, out, c.Token)
	if err == nil && code != http.StatusOK {
		return exit.Errorf("", "node %s answered %d: is %s the admin port of a node?", c.Name, code, c.AdminAddr)
	}
	return err
}

// CallMethod calls a module's method through the node. The request and the reply are already encoded. Errors are those of package
// status, as for any call of a module.
func (c Client) CallMethod(ctx context.Context, method string, request []byte) ([]byte, error) {
	if len(request) > MaxCallBytes {
		return nil, status.New(status.TooLarge, "", "the request of %s has %d bytes, and the limit is %d", method, len(request), MaxCallBytes).
			With(status.DetailHint, "send the data in several calls")
	}
	var out CallReply
	err := c.Post(ctx, "/call", CallRequest{Method: method, Request: request, Values: callctx.EncodedValuesOf(ctx)}, &out)
	failure, explained := errors.AsType[*exit.Error](err)
	switch {
	case err != nil && ctx.Err() != nil:
		return nil, ctx.Err()
	case explained:
		return nil, status.New(status.Unavailable, "node_unavailable", "%s", failure.Text).With(status.DetailHint, failure.Next)
	case err != nil:
		return nil, status.New(status.Unavailable, "node_unavailable", "%v", err)
	case out.Error != nil:
		return nil, out.Error
	}
	return out.Reply, nil
}

// Do sends one HTTP request with a JSON body, and returns the HTTP status. It decodes the response into the argument out. An error
// response, or a response that is not JSON, becomes a [ResponseError].
func (c Client) Do(
	ctx context.Context, timeout time.Duration, method, path string, in, out any, token string,
) (code int, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var body bytes.Buffer
	if in != nil {
		if err := json.NewEncoder(&body).Encode(in); err != nil {
			return 0, err
		}
		if hasInvalidUTF8(in) {
			return 0, &exit.Error{Code: exit.Usage, Text: "the arguments are not valid UTF-8", Next: "use a terminal or a script that uses UTF-8"}
		}
	}
	client, host := c.httpClient()
	r, err := http.NewRequestWithContext(ctx, method, "http://"+host+path, &body)
	if err != nil {
		return 0, exit.Errorf("give its host and port, such as --admin 127.0.0.1:7948", "%q is not the address of a node: %v", c.AdminAddr, err)
	}
	r.Header.Set("User-Agent", c.UserAgent)
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := client.Do(r)
	if err != nil {
		return 0, c.explainNoResponse(err, timeout)
	}
	defer func() { _ = resp.Body.Close() }() // nothing more is needed from the body
	raw, err := io.ReadAll(io.LimitReader(resp.Body, maxReplyBytes))
	if err != nil {
		return 0, c.explainNoResponse(err, timeout)
	}
	if resp.Header.Get("Content-Type") == "application/problem+json" {
		var p web.Problem
		if err := json.Unmarshal(raw, &p); err != nil {
			return 0, fmt.Errorf("node %s sent an error that is not valid JSON: %w", c.Name, err)
		}
		exitErr := &exit.Error{Code: exit.Failed, Text: fmt.Sprintf("node %s: %s", c.Name, p.Detail), Next: p.Hint}
		if p.Code == CodeDataCorrupt {
			exitErr.Code = exit.Corrupt
		}
		return 0, &ResponseError{Status: resp.StatusCode, Code: p.Code, Err: exitErr}
	}
	if err := json.Unmarshal(raw, out); err != nil {
		exitErr := exit.Errorf("", "node %s answered %s without JSON: is %s the admin port of a node?", c.Name, resp.Status, c.AdminAddr)
		return 0, &ResponseError{Status: resp.StatusCode, Err: exitErr}
	}
	return resp.StatusCode, nil
}

// httpClient returns a client that uses no proxy and follows no redirect, so that requests reach only the admin port. It also returns
// the host for the URL, which is "localhost" for a Unix socket.
func (c Client) httpClient() (client *http.Client, host string) {
	transport := &http.Transport{Proxy: nil, DisableKeepAlives: true}
	client = &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	if !terminal.IsSocketPath(c.AdminAddr) {
		return client, c.AdminAddr
	}
	transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", c.AdminAddr)
	}
	return client, "localhost"
}

// hasInvalidUTF8 reports whether a value that encoding/json can encode holds text that is not valid UTF-8. That package silently
// replaces the invalid bytes.
func hasInvalidUTF8(v any) bool {
	return jsonv2.MarshalWrite(io.Discard, v, json.DefaultOptionsV1(), jsontext.AllowInvalidUTF8(false)) != nil
}

// explainNoResponse turns a network error into a message and a hint for the operator.
func (c Client) explainNoResponse(err error, timeout time.Duration) error {
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return exit.Errorf("check its log, and try again", "node %s did not answer within %s; it may still be working", c.Name, timeout)
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET):
		return exit.Errorf("check its log for the reason", "node %s stopped before it answered", c.Name)
	default:
		return exit.Errorf("start it with: holon run   (or name another node, such as --admin 127.0.0.1:7948)", "node %s does not answer: %v", c.Name, err)
	}
}

// ResponseError is an error response from a node. Commands use its fields to distinguish kinds of errors.
type ResponseError struct {
	Status int
	// Code is the error code in the node's JSON error response. It is empty if the response was not JSON.
	Code string
	Err  error
}

func (r *ResponseError) Error() string { return r.Err.Error() }

func (r *ResponseError) Unwrap() error { return r.Err }

// UserAgent returns the User-Agent header of a command: the program, its version and the operating system user.
func UserAgent(p program.Program) string {
	agent := p.Name + "/" + p.Version
	if name := UserName(); name != "" {
		agent += " (" + name + ")"
	}
	return agent
}

// UserName returns the name of the operating system user who runs this process, or "" if the lookup fails.
func UserName() string {
	u, err := user.Current()
	if err != nil {
		return ""
	}
	return u.Username
}
