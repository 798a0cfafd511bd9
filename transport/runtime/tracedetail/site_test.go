package tracedetail

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// stackOf returns a text like that of debug.Stack after a panic. frames has each function followed by its file.
func stackOf(frames ...string) string {
	var text strings.Builder
	text.WriteString("goroutine 7 [running]:\nmain.recoverer()\n\t/shop/recover.go:1 +0x5e\npanic({0x1, 0x2})\n\t/go/src/runtime/panic.go:783 +0x132\n")
	for i := 0; i < len(frames); i += 2 {
		text.WriteString(frames[i] + "(0x0)\n\t" + frames[i+1] + " +0x1d\n")
	}
	return text.String()
}

func TestPanicSite(t *testing.T) {
	t.Parallel()
	foreign := []string{
		"net/http.HandlerFunc.ServeHTTP", "/go/src/net/http/server.go:1",
		"gorm.io/gorm.(*DB).First", "/go/pkg/mod/gorm.io/gorm@v1.25.0/finisher_api.go:2",
		"holon/modules/storage.Transact", "holon/modules/storage/sql.go:3",
		"example.com/shop/db.(*Queries).Get", "/src/shop/db/query.sql.go:4",
		"example.com/shop/notefx.(*generatedClient).Add", "/src/shop/notefx/calls.gen.go:5",
		"example.com/shop/notefx.Module.Flow[...].func1", modulesDir() + "/flow.go:71",
	}
	own := []string{"example.com/shop/notefx.(*service).Add", "/home/ada/src/shop/notefx/module.go:42"}
	require.Equal(t, "src/shop/notefx/module.go:42", PanicSite(stackOf(append(foreign, own...)...)))
	require.Empty(t, PanicSite(stackOf(append([]string{"holon/transport/runtime/calls/dispatch.(*boundCall[...]).invoke", "call.go:6"}, own...)...)), "that is the caller's code")
	require.Empty(t, PanicSite("an error without a stack"))
}
