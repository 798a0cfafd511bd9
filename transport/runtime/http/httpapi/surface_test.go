package httpapi_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

// TestKeyIgnoredByHandlerFailsTheRequest protects the promise of a Keyed route to do nothing twice.
func TestKeyIgnoredByHandlerFailsTheRequest(t *testing.T) {
	t.Parallel()
	e := newTestAPI(t, func(a *web.API) {
		r := public("POST", "/books")
		r.Keyed = true
		web.Add(a, r, ok)
	})
	require.Equal(t, 204, e.do(t, "POST", "/books", nil).Code, "without a key there is nothing to leave")
	e.refused(t, 500, "POST", "/books", nil, "Idempotency-Key", "k")
}

// TestTypesOfOneName checks that two modules may use the same type name.
func TestTypesOfOneName(t *testing.T) {
	t.Parallel()
	films := func() httpapi.Surface {
		type pageOut struct {
			Body struct{ Films []string }
		}
		return httpapi.Surface{Module: "films", Routes: func(a *web.API) {
			web.Add(a, public("GET", "/films"), func(context.Context, *struct{}) (*pageOut, error) { return &pageOut{}, nil })
		}}
	}
	books := func() httpapi.Surface {
		type pageOut struct {
			Body struct{ Books []int }
		}
		return httpapi.Surface{Module: "books", Routes: func(a *web.API) {
			web.Add(a, public("GET", "/books"), func(context.Context, *struct{}) (*pageOut, error) { return &pageOut{}, nil })
		}}
	}
	api, err := mountSurfaces(films(), books())
	require.NoError(t, err)
	require.Contains(t, string(api.Document()), `"FilmsPageOutBody"`)
	require.Contains(t, string(api.Document()), `"BooksPageOutBody"`)
}
