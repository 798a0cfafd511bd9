package cmd

import (
	"fmt"
	"log/slog"
	"net/http"
	"reflect"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/node"
	"holon/cmd/internal/program"
	"holon/configs/runtime/redact"
	"holon/transport/contract"
)

// StartOptions configures the node of [Program.Start]. The zero value takes all settings from the HOLON_ variables and holon.yaml.
type StartOptions struct {
	// Settings sets values by their keys, in the syntax of the variables: {"database": url, "gateway.docs": "false"}. They override
	// the variables and the file.
	Settings map[string]string
	// Log receives the node's log, from the level of the setting log.level. If it is nil, the node logs to standard error.
	Log *slog.Logger
}

// Node is a running node inside your application. [Program.Start] returns it.
type Node struct {
	program program.Program
	running *node.Embedded
}

// ServeHTTP passes a request to the gateway, which serves the routes of all modules. Your HTTP server is responsible for TLS, and for
// the limits on connections and slow clients. Requests get 503 if the node runs no gateway, or has stopped.
func (n *Node) ServeHTTP(w http.ResponseWriter, r *http.Request) { n.running.Handler.ServeHTTP(w, r) }

// Stop stops the node, after the requests in flight, and returns the result of [Node.Wait]. Shut down your HTTP server first. Stop may
// be called more than once.
func (n *Node) Stop() error {
	n.running.Cancel()
	return n.Wait()
}

// Wait blocks until the node has stopped, and returns nil after a clean stop. An operator's command or a failure can stop the node too,
// so let your application end when Wait returns.
func (n *Node) Wait() error { return n.explain(n.running.Wait()) }

// ClientOf returns a client for one of the node's modules, or for a module on another node of its cluster. S is any interface of the
// module's contract. The module sees the gateway as the caller, as for a route. To call for a user, use contract.WithPrincipal.
func ClientOf[S any](n *Node) (client S, err error) {
	if !n.program.NewClient(n.running.Calls, contract.Gateway, &client) {
		err = fmt.Errorf("no module has a client that is a %v: pass cmd.ClientOf an interface from the contract of one of the program's modules", reflect.TypeFor[S]())
	}
	return client, err
}

// explain adds the advice to an error that a command would print with it.
func (n *Node) explain(err error) error {
	if err == nil {
		return nil
	}
	message, _ := cmdutil.ExplainError(n.program, err)
	return explainedError{redact.Secrets(n.program.ExplainFlags(message)), err}
}

type explainedError struct {
	message string
	cause   error
}

func (e explainedError) Error() string { return e.message }

func (e explainedError) Unwrap() error { return e.cause }
