package data

import (
	"errors"
	"net/url"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
)

// addOwnerFlags adds the flags that say whose timer or run a command means. what is "timer" or "run".
func addOwnerFlags(owner *admin.Owner, c *cobra.Command, p program.Program, what string) {
	c.Flags().Var(&filterFlag{value: &owner.Tenant}, "tenant", "only "+what+"s of the tenant with this ID; needed if several tenants have KEY")
	c.Flags().BoolVar(&owner.NoTenant, "no-tenant", false, "the "+what+" with KEY that belongs to no tenant")
	c.MarkFlagsMutuallyExclusive("tenant", "no-tenant")
	cmdutil.HideTenantFlags(c, p)
}

// queryWithTenant encodes a query. It leaves an empty tenant out.
func queryWithTenant(q url.Values, tenant string) string {
	return q.Encode() + cmdutil.TextIf(tenant != "", "&tenant="+url.QueryEscape(tenant))
}

// hasErrorCode reports whether err is a node's response with the code.
func hasErrorCode(err error, code string) bool {
	response, ok := errors.AsType[*admin.ResponseError](err)
	return ok && response.Code == code
}
