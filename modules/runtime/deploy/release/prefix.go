package release

import (
	"context"
	"fmt"

	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/delivery"
)

// checkPrefix refuses a module with a staged topic if events.PublishIn would put its events into the schema of another installation, as
// when staging shares the database of production. Where that schema does not exist, PublishIn fails by itself.
func checkPrefix(ctx context.Context, p *storePlan) error {
	if !p.db.Shared() || !stagesEvents(p.own.declared, p.Module()) {
		return nil
	}
	own := p.data.Address()
	target := delivery.PrefixOfPublishIn() + p.Module()
	if target == own {
		return nil
	}
	found, err := p.data.HasTableInSchema(ctx, target, eventlog.StagedTable)
	if err != nil {
		return fmt.Errorf("find the schema %s: %w", target, err)
	}
	if found {
		const remedy = "Set database_prefix through " + delivery.PrefixVariable + ", also in each other process that publishes. " +
			"Accept this if the program publishes only with events.DatabasePrefix."
		p.refuse(p.Module()+":prefix", remedy, "events.PublishIn would publish to the schema %s of another installation, and not to %s", target, own)
	}
	return nil
}
