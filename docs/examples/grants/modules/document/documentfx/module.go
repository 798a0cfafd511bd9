// Package documentfx implements the document module.
package documentfx

import (
	"embed"
	"net/http"
	"time"

	"holon/modules"
	"holon/modules/org"
	"holon/transport/status"
	"holon/transport/web"

	"grants/modules/document"
)

//go:embed migrations
var migrations embed.FS

// Module declares the module, for the program's list of modules.
func Module() modules.Module {
	return modules.New(document.Contract, newService, newBucket, modules.About("the files of applications"),
		modules.Settings(defaultSettings), modules.Database(migrations),
		modules.Serve(NewClient, Methods[*service]), modules.Routes(addRoutes),
		// The timeout limits only the bucket's silence. A slow client does not use it up.
		modules.Handler(modules.HTTP{Prefix: "/files/", Tenant: org.InPath(org.Anyone), Handler: newFileHandler,
			MaxBody: 100 << 20, Timeout: time.Minute}),
		modules.Run(func(b *bucket) modules.Runner { return b }),
		modules.Job(document.WasDiscarded, (*bucket).discard),
		modules.OnErase((*bucket).discardAll))
}

func addRoutes(a *web.API, s document.Service) {
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/orgs/{org}/applications/{id}/documents", Tenant: org.InPath(org.Anyone),
		ID: "list-documents", Summary: "List an application's documents", Codes: []status.Code{status.NotFound}}, s.List)
	web.Bind(a, web.Route{Method: http.MethodDelete, Path: "/orgs/{org}/documents/{id}", Tenant: org.InPath(org.Anyone),
		ID: "remove-document", Summary: "Remove a document from a draft",
		Status: http.StatusNoContent, Codes: []status.Code{status.NotFound, status.Conflict}}, s.Remove)
}
