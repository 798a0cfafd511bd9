// Command officeprogram runs the example office. Its provider is the server at OFFICE_PROVIDER.
package main

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"os"
	"strings"

	"holon/cmd"
	"holon/cmd/systemtest/testdata/checkoutflow/probe"
	"holon/docs/examples/office"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/transport/contract"
	"holon/transport/status"
)

func main() {
	module := office.Module(provide).With(probe.Routes("/office/", newHandler))
	os.Exit(cmd.Program{Name: "holon", Modules: []modules.Module{gatewayfx.Module(), module}}.Main())
}

func provide(_ context.Context, once contract.Once, request string) error {
	response, err := http.PostForm(os.Getenv("OFFICE_PROVIDER"), url.Values{"key": {once.Key}, "request": {request}})
	if err != nil {
		return err
	}
	_ = response.Body.Close() // it is empty
	switch response.StatusCode {
	case http.StatusOK:
		return nil
	case http.StatusPaymentRequired:
		return office.ErrDeclined
	case http.StatusServiceUnavailable:
		return status.New(status.Unavailable, "", "the provider is down")
	default:
		return errors.New(response.Status)
	}
}

func newHandler(s *office.Service) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /office/{verb}/{key}", probe.JSON(func(r *http.Request) (any, error) {
		ctx := r.Context()
		key := r.PathValue("key")
		switch r.PathValue("verb") {
		case "subscribe":
			return nil, office.Start(ctx, s, office.Subscribe, office.Customer{ID: key})
		case "approve":
			return nil, office.Start(ctx, s, office.Approve, office.Expense{ID: key})
		case "import":
			return nil, office.Start(ctx, s, office.Import, office.File{Name: key, Lines: strings.Split(r.FormValue("lines"), ",")})
		case "yes":
			return nil, s.Publish(ctx, office.WasApproved.Fact(office.Answer{Expense: key, By: "ada"}))
		case "no":
			return nil, s.Publish(ctx, office.WasRejected.Fact(office.Answer{Expense: key, By: "max"}))
		default:
			var skipped []string
			err := office.Import.Wait(ctx, s.Runs, key, &skipped)
			return skipped, err
		}
	}))
	return mux
}
