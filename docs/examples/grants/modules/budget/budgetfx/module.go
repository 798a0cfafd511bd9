// Package budgetfx implements the budget module.
package budgetfx

import (
	"context"
	"embed"
	"fmt"
	"net/http"
	"time"

	"holon/modules"
	"holon/modules/org"
	"holon/transport/status"
	"holon/transport/web"

	"grants/modules/budget"
)

//go:embed migrations
var migrations embed.FS

// Module declares the module, for the program's list of modules.
func Module() modules.Module {
	return modules.New(budget.Contract, newService, modules.About("funds and payouts"),
		modules.Database(migrations), modules.Serve(NewClient, Methods[*service]), modules.Routes(addRoutes))
}

func addRoutes(a *web.API, s budget.Service) {
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/orgs/{org}/funds", Tenant: org.InPath(org.Anyone),
		ID: "list-funds", Summary: "List the funds"}, s.ListFunds)
	web.Bind(a, web.Route{Method: http.MethodPost, Path: "/orgs/{org}/funds", Tenant: org.InPath(org.Admin),
		ID: "add-fund", Summary: "Add a fund", Status: http.StatusCreated, Codes: []status.Code{status.Conflict}}, s.AddFund)

	type csvFile struct {
		Body []byte `contentType:"text/csv"`
	}
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/orgs/{org}/funds/{id}/payouts.csv", Tenant: org.InPath(org.Admin),
		ID: "export-payouts", Summary: "Export a fund's payouts", Codes: []status.Code{status.NotFound}},
		func(ctx context.Context, in *budget.FundRequest) (*csvFile, error) {
			payouts, err := s.ListPayouts(ctx, *in)
			if err != nil {
				return nil, err
			}
			csv := []byte("application,cents,paid_on\n")
			for _, p := range payouts.Items {
				csv = fmt.Appendf(csv, "%d,%d,%s\n", p.ApplicationID, p.Cents, p.PaidAt.Format(time.DateOnly))
			}
			return &csvFile{csv}, nil
		})
}
