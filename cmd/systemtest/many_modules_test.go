package systemtest

import (
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/modulestest/testenv"
	"holon/transport/web"
)

// many are modules whose names and versions a node's metadata has no room for.
func many() (all []modules.Module) {
	for i := range 100 {
		name := fmt.Sprintf("one-module-of-many-with-a-long-name-%03d", i)
		all = append(all, modules.FromHTTP(modules.HTTP{
			Name: name, Version: "1.4.2", Prefix: "/" + name + "/", Access: web.Public,
			Handler: func() http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, name) })
			},
		}))
	}
	return all
}

// TestManyModules runs 100 modules on a node of their own, and asks each through the gateway of another.
func TestManyModules(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	path, err := exec.LookPath("holon-of-many")
	require.NoError(t, err)
	nodes := startGroups(t, path, []string{"gateway,order,registry,user", strings.Join(modules.Names(many()), ",")})
	client := &person{t: t, url: nodes[0].URL}
	for _, name := range modules.Names(many()) {
		require.Eventually(t, func() bool {
			a, err := client.try("GET", "/"+name+"/", "")
			return err == nil && a.code == http.StatusOK && string(a.raw) == name
		}, 20*time.Second, 20*time.Millisecond, name)
	}
}
