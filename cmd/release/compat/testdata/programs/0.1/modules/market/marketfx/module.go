// Package marketfx makes a module of the market.
package marketfx

import (
	"time"

	"holon/modules"
	"holon/modules/market"
	"holon/transport/web"
)

// Module is the market.
func Module() modules.Module {
	return modules.FromHTTP(modules.HTTP{
		Name: "market", About: "the market as it was before holon", Version: "1.4.2",
		Prefix: "/market/", Health: "/market/healthz", Access: web.SignedIn, ForwardToken: true,
		Timeout: 5 * time.Second, MaxBody: 1 << 10, Needs: []string{"review", "user"}, Handler: market.New,
	})
}
