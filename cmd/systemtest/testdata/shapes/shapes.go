// Package shapes is a program whose routes make calls in each shape that the meter must tell apart.
package shapes

import (
	"context"
	"errors"
	"net/http"
	"sync"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/web"
)

// Main runs the program.
func Main() int {
	return cmd.Program{Name: "shapes", Modules: []modules.Module{
		gatewayfx.Module(),
		modules.New(contract.Contract{Module: "front", Major: 1, Methods: []contract.Described{show}},
			modules.About("has the routes"),
			modules.Needs("back"),
			modules.Routes(addRoutes),
			modules.Serve(func(l rpc.Link) front { return rpc.Bind(l, show) }, frontMethods)),
		modules.New(contract.Contract{Module: "back", Major: 1, Methods: []contract.Described{get}},
			modules.About("is called by front"),
			modules.Needs("deep"),
			modules.Serve(func(l rpc.Link) back { return rpc.Bind(l, get) }, backMethods)),
		modules.New(contract.Contract{Module: "deep", Major: 1, Methods: []contract.Described{look}},
			modules.About("is called by back"),
			modules.Serve(func(l rpc.Link) deep { return rpc.Bind(l, look) }, deepMethods)),
	}}.Main()
}

// Shape is the name of a route, and every request and reply.
type Shape struct {
	Name string `json:"name"`
}

var (
	show = contract.Method[Shape, Shape]{Name: "front.show", Callers: []contract.Caller{contract.Gateway}}
	get  = contract.Method[Shape, Shape]{Name: "back.get", Callers: []contract.Caller{"front"}}
	look = contract.Method[Shape, Shape]{Name: "deep.look", Callers: []contract.Caller{"back"}}
)

type (
	front func(context.Context, Shape) (Shape, error)
	back  func(context.Context, Shape) (Shape, error)
	deep  func(context.Context, Shape) (Shape, error)
)

// Routes says for each route how many goroutines of front call back, and how often each of them does. For nested, back calls deep.
var Routes = map[string]struct{ Goroutines, Calls int }{
	"one": {1, 0}, "nested": {1, 1}, "loop": {1, 10}, "long": {1, 200}, "parallel": {4, 1}, "lanes": {2, 2},
}

func addRoutes(a *web.API, show front) {
	for name := range Routes {
		web.Add(a, web.Route{Method: http.MethodGet, Path: "/" + name, ID: name, Access: web.Public},
			func(ctx context.Context, _ *struct{}) (*struct{ Body Shape }, error) {
				s, err := show(ctx, Shape{name})
				return &struct{ Body Shape }{s}, err
			})
	}
}

func frontMethods(get back) []rpc.Handler {
	return []rpc.Handler{rpc.Handle(show, func(ctx context.Context, s Shape) (Shape, error) {
		route := Routes[s.Name]
		row := func() (err error) {
			for i := 0; i < route.Calls && err == nil; i++ {
				_, err = get(ctx, s)
			}
			return err
		}
		if route.Goroutines == 1 {
			return s, row()
		}
		var all sync.WaitGroup
		errs := make([]error, route.Goroutines)
		for i := range errs {
			all.Go(func() { errs[i] = row() })
		}
		all.Wait()
		return s, errors.Join(errs...)
	})}
}

func backMethods(look deep) []rpc.Handler {
	return []rpc.Handler{rpc.Handle(get, func(ctx context.Context, s Shape) (Shape, error) {
		if s.Name == "nested" {
			return look(ctx, s)
		}
		return s, nil
	})}
}

func deepMethods() []rpc.Handler {
	return []rpc.Handler{rpc.Handle(look, func(_ context.Context, s Shape) (Shape, error) { return s, nil })}
}
