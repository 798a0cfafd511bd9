package web_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"

	"github.com/prometheus/client_golang/prometheus"

	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

func ExampleAdd() {
	type greetIn struct {
		Name string `path:"name" maxLength:"20"`
	}
	type Greeting struct {
		Text string `json:"text"`
	}
	type greetOut struct{ Body Greeting }

	// The constructor in Module.Surface returns this.
	surface := httpapi.Surface{Module: "greeter", Routes: func(a *web.API) {
		web.Add(a, web.Route{Method: http.MethodGet, Path: "/greetings/{name}", ID: "greet", Summary: "Greet", Access: web.Public},
			func(_ context.Context, in *greetIn) (*greetOut, error) {
				return &greetOut{Greeting{"Hello, " + in.Name}}, nil
			})
	}}

	printGet(httpapi.Params{Surfaces: []httpapi.Surface{surface}}, "/greetings/Ada")
	// Output: 200 {"text":"Hello, Ada"}
}

func ExampleErrorsAs() {
	type Failure struct {
		Error string `json:"error"`
	}
	// A program puts this into gatewayfx.Options.Errors.
	format := web.ErrorsAs(func(_ *http.Request, p *web.Problem) Failure { return Failure{p.Code} })

	printGet(httpapi.Params{Errors: format}, "/nowhere")
	// Output: 404 {"error":"no_route"}
}

// printGet builds an API as the gateway does, and prints its response to a GET request.
func printGet(p httpapi.Params, path string) {
	p.Limits, p.Log, p.Metrics = httpapi.DefaultLimits(), slog.New(slog.DiscardHandler), prometheus.NewRegistry()
	api, err := httpapi.New(p)
	if err != nil {
		panic(err)
	}
	w := httptest.NewRecorder()
	api.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	fmt.Println(w.Code, w.Body)
}
