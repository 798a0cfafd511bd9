// Package probe lets a test watch the program, and pause it at chosen points.
package probe

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"regexp"

	"holon/modules"
	"holon/transport/web"
)

// Reach tells the test's server at CHECKOUT_PROBE that an order or a move has reached a point, and waits for the response.
func Reach(subject, point string) {
	response, err := http.Post(os.Getenv("CHECKOUT_PROBE")+"/"+subject+"/"+point, "", nil)
	if err != nil {
		panic(err)
	}
	_ = response.Body.Close() // it is empty
}

// Around runs an effect between the points "before VERB" and "after VERB". Like a bank, it goes on after the caller has given up.
func Around(ctx context.Context, order, verb string, effect func(context.Context) error) error {
	Reach(order, "before "+verb)
	defer Reach(order, "after "+verb)
	return effect(context.WithoutCancel(ctx))
}

var moveStep = regexp.MustCompile(` move .*\bstep=([a-z-]+)`)

// Log writes to standard error. Each logged step of a move is a point of the subject "move".
type Log struct{}

func (Log) Write(line []byte) (int, error) {
	if step := moveStep.FindSubmatch(line); step != nil {
		defer Reach("move", string(step[1]))
	}
	return os.Stderr.Write(line)
}

// Routes gives a module a public handler.
func Routes(prefix string, newHandler any) modules.Option {
	return modules.Handler(modules.HTTP{Version: "1.0.0", Prefix: prefix, Access: web.Public, Handler: newHandler})
}

// JSON is a handler that responds with its result.
type JSON func(*http.Request) (any, error)

func (f JSON) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if result, err := f(r); err != nil {
		web.WriteProblem(w, r, err)
	} else {
		_ = json.NewEncoder(w).Encode(result) // the test notices a broken response
	}
}
