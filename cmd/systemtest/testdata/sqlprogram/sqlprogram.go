// Package sqlprogram is a program whose modules run the SQL that they are sent. The tests of releases compile it with release 0.6 too, so
// it may use only what both have.
package sqlprogram

import (
	"database/sql"
	"io"
	"net/http"
	"os"
	"path"
	"path/filepath"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/transport/contract"
	"holon/transport/web"
)

// MigrationsVariable names a folder, in which each subfolder has the migrations of the module with its name.
const MigrationsVariable = "SQLPROGRAM_MIGRATIONS"

// TenantsVariable gives the program tenants, if it is set.
const TenantsVariable = "SQLPROGRAM_TENANTS"

var tenant = contract.ContextValue[string]{Name: "tenant"}

// Main runs the program. POST /MODULE/TENANT takes a statement with one text as its result. The tenant may be empty.
func Main(version string) int {
	all := []modules.Module{gatewayfx.Module()}
	root := os.Getenv(MigrationsVariable)
	folders, _ := os.ReadDir(root) // the program then has no module to test
	for _, folder := range folders {
		all = append(all, modules.New(contract.Contract{Module: folder.Name(), Major: 1},
			modules.Database(os.DirFS(filepath.Join(root, folder.Name()))),
			modules.Handler(modules.HTTP{Prefix: "/" + folder.Name() + "/", Access: web.Public, Handler: newHandler})))
	}
	if os.Getenv(TenantsVariable) != "" {
		all[0] = all[0].With(modules.Tenant(tenant))
	}
	return cmd.Program{Name: "sqlprogram", Version: version, Modules: all}.Main()
}

func newHandler(db *sql.DB) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var result []byte
		statement, err := io.ReadAll(r.Body)
		ctx := r.Context()
		if _, id := path.Split(r.URL.Path); err == nil && id != "" {
			ctx, err = tenant.With(ctx, id)
		}
		if err == nil {
			err = db.QueryRowContext(ctx, string(statement)).Scan(&result)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
			return
		}
		_, _ = w.Write(result) // the client is gone
	})
}
