package edge

import (
	"context"
	"errors"
	"fmt"

	"holon/configs"
	"holon/modules"
	"holon/modules/gateway/internal/routes"
)

// CheckPorts refuses routes to ports of the gateway's own node: they would go in a circle, or bring everybody to what is for
// operators and other nodes. Its error has a *modules.OwnPortError.
func (r *Routes) CheckPorts(ctx context.Context, ports *modules.Ports) error {
	return checkPorts(ctx, ports, r.door.Table())
}

func checkPorts(ctx context.Context, ports *modules.Ports, table *routes.Table) error {
	var errs []error
	own := 0
	for _, c := range table.Routes() {
		if c.Implicit {
			own++ // the configuration has them not
			continue
		}
		for _, t := range c.StaticTargets() {
			if err := ports.Check(ctx, t.URL.Host); err != nil {
				errs = append(errs, fmt.Errorf("gateway.%s.upstreams must not go there: %w. Name a port of the service, or a module with service: NAME",
					configs.Item("routes", c.Index-own), err))
			}
		}
	}
	return errors.Join(errs...)
}
