package invoice_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"shop/modules/invoice"
	"shop/modules/invoice/invoicefx"
)

// TestInvoices runs in every way that a call can travel: in one process, and between several.
func TestInvoices(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, []modules.Module{gatewayfx.Module(), invoicefx.Module()}, func(t *testing.T, n *modulestest.Node) {
		require.JSONEq(t, `{"items":[]}`, string(n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/invoices"}).Body))
		made := n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/invoices", Body: `{"name":"first"}`}).
			OK(t, http.StatusCreated, "id", "name", "noticed", "reminded", "created_at", "version")
		require.Equal(t, "first", made["name"])

		n.Settled(t) // every event is handled
		list := n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/invoices"}).OK(t, http.StatusOK, "items")
		made["noticed"] = true
		require.Equal(t, []any{made}, list["items"])

		n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/invoices", Body: `{"name":" "}`}).
			Problem(t, http.StatusUnprocessableEntity, "invalid")
	})
}

// TestGenerated fails when the contract has changed since the last go generate.
func TestGenerated(t *testing.T) { modulestest.Generated(t) }

// TestPortable fails for a column that would go wrong in a file or on PostgreSQL.
func TestPortable(t *testing.T) { modulestest.Portable(t, invoicefx.Module()) }

// TestReminder has the event come at once that is due a day later.
func TestReminder(t *testing.T) {
	t.Parallel()
	n := modulestest.Start(t, modulestest.Modes()[0], []modules.Module{gatewayfx.Module(), invoicefx.Module()})
	n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/invoices", Body: `{"name":"first"}`})
	n.Settled(t)
	require.NoError(t, n.Events().MoveTimer(t.Context(), invoice.IsDue.Name, "1", time.Now()))
	require.Eventually(t, func() bool {
		list := n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/invoices"})
		return strings.Contains(string(list.Body), `"reminded":true`)
	}, 10*time.Second, time.Millisecond)
}
