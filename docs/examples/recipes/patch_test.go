package main

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/web"
)

// This file has the manual's PATCH.

type Task struct {
	Title string     `json:"title"`
	Due   *time.Time `json:"due" format:"date"`
}

type ChangeRequest struct {
	ID    int64                         `json:"id" path:"id"`
	Title contract.Optional[string]     `json:"title,omitzero" minLength:"1"`
	Due   contract.Optional[*time.Time] `json:"due,omitzero" format:"date"`
}

func (r ChangeRequest) Apply(t *Task) {
	if r.Title.IsSet {
		t.Title = r.Title.Value
	}
	if r.Due.IsSet {
		t.Due = r.Due.Value // nil if the client has sent null
	}
}

// TaskClient stands for the client that holon generates.
type TaskClient struct {
	Change func(context.Context, ChangeRequest) (Task, error)
}

func TestPatchInEveryPlacement(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	change := contract.Method[ChangeRequest, Task]{Name: "task.change", Callers: []contract.Caller{contract.Gateway}}
	changeTask := func(_ context.Context, r ChangeRequest) (Task, error) {
		task := Task{Title: "Plan", Due: new(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))}
		r.Apply(&task)
		return task, nil
	}
	tasks := modules.New(contract.Contract{Module: "task", Major: 1, Methods: []contract.Described{change}},
		modules.Serve(func(l rpc.Link) TaskClient { return TaskClient{rpc.Bind(l, change)} },
			func() []rpc.Handler { return []rpc.Handler{rpc.Handle(change, changeTask)} }),
		modules.Routes(func(a *web.API, c TaskClient) {
			web.Bind(a, web.Route{Method: http.MethodPatch, Path: "/tasks/{id}", ID: "change-task", Access: web.Public}, c.Change)
		}))
	modulestest.Each(t, []modules.Module{gatewayfx.Module(), tasks}, func(t *testing.T, n *modulestest.Node) {
		patch := func(body string) modulestest.Reply {
			return n.Do(t, modulestest.Request{Method: http.MethodPatch, Path: "/tasks/1", Body: body})
		}
		require.JSONEq(t, `{"title":"Plan","due":"2027-01-01"}`, string(patch(`{}`).Body))
		require.JSONEq(t, `{"title":"Plan","due":null}`, string(patch(`{"due":null}`).Body))
		require.JSONEq(t, `{"title":"Ship","due":"2027-03-01"}`, string(patch(`{"title":"Ship","due":"2027-03-01"}`).Body))
		patch(`{"title":null}`).Problem(t, http.StatusUnprocessableEntity, "invalid")
	})
}
