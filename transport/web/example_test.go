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

	// A module passes this function to modules.Routes.
	addRoutes := func(a *web.API) {
		web.Add(a, web.Route{Method: http.MethodGet, Path: "/greetings/{name}", ID: "greet", Summary: "Greet", Access: web.Public},
			func(_ context.Context, in *greetIn) (*greetOut, error) {
				return &greetOut{Greeting{"Hello, " + in.Name}}, nil
			})
	}

	printGet(addRoutes, web.ErrorFormat{}, "/greetings/Ada")
	// Output: 200 {"text":"Hello, Ada"}
}

func ExampleErrorsAs() {
	type Failure struct {
		Error string `json:"error"`
	}
	// A program puts this into gatewayfx.Options.Errors.
	format := web.ErrorsAs(func(_ *http.Request, p *web.Problem) Failure { return Failure{p.Code} })

	printGet(nil, format, "/nowhere")
	// Output: 404 {"error":"no_route"}
}

// printGet builds an API as the gateway does, and prints its response to a GET request.
func printGet(addRoutes func(*web.API), format web.ErrorFormat, path string) {
	api, err := httpapi.New(httpapi.Params{
		Surfaces: []httpapi.Surface{{Module: "greeter", Routes: addRoutes}}, Errors: format,
		Limits: httpapi.DefaultLimits(), Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry(),
	})
	if err != nil {
		panic(err)
	}
	w := httptest.NewRecorder()
	api.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	fmt.Println(w.Code, w.Body)
}
