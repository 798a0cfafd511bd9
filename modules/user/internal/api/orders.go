package api

import (
	"holon/modules/user"
	"holon/transport/web"
)

// baseProfile lets a local type that is also named profile embed the package's.
type baseProfile = profile

// AddRoutesWithOrders is like [AddRoutes], for a program with the example shop. Each account also has its order totals.
func AddRoutesWithOrders(a *web.API, c Clients) {
	// The type's name is that of its schema, which is the same in both kinds of program.
	type profile struct {
		baseProfile
		OrderCount  int64            `json:"order_count" doc:"The number of orders, except cancelled ones. It may lag briefly."`
		OrderTotals map[string]int64 `json:"order_totals" doc:"The totals of those orders by currency, in minor units such as cents."`
	}
	const aboutETag = "Use the ETag for If-Match, not for caching: it does not cover the order totals."
	addRoutes(a, c, aboutETag, func(u user.User) profile { return profile{toProfile(u), u.OrderCount, u.OrderTotals} })
}
