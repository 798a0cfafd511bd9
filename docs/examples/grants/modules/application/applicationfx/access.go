package applicationfx

import (
	"context"

	"holon/modules/org"
	"holon/transport/contract"
	"holon/transport/status"

	"grants/modules/application"
)

// maySee is the rule for single applications and for live updates. store.list has the same rule in SQL.
func maySee(ctx context.Context, e application.Event) bool {
	if e.Owner == contract.PrincipalOf(ctx).Subject {
		return true
	}
	return org.Current.IsMember(ctx) && e.Status != application.Draft
}

// requireVisible fails as if the application did not exist, unless the user may see it.
func requireVisible(ctx context.Context, a application.Application) error {
	if !maySee(ctx, eventOf(a)) {
		return notFound(a.ID)
	}
	return nil
}

// requireImpartial keeps the staff from judging their own applications.
func requireImpartial(ctx context.Context, a application.Application) error {
	if a.Owner == contract.PrincipalOf(ctx).Subject {
		return status.New(status.PermissionDenied, "own_application", "application %d is your own, so a colleague must judge it", a.ID)
	}
	return nil
}

func notFound(id int64) error {
	return status.New(status.NotFound, "application_not_found", "there is no application %d", id)
}
